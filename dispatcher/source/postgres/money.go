package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/internal/base/advice"
)

// A money value is a count of minor units, and the setting lc_monetary says how many of its digits are decimals. Weir prints it with
// two, so that every agent produces the same text. That text is right only for a currency that has two: 1,000 yen print as $10.00.
//
// A PostgreSQL sink parses the text back into the same count, which is the same amount if its currency has the source's decimals. Other
// sinks keep the text. A table is refused wherever the amount would change: by the check of a request, when its reader starts, and
// at each barrier that gives it a definition.

// moneyTypesQuery returns those of the types $1 that have money among their parts.
const moneyTypesQuery = `WITH RECURSIVE part (root, id) AS (
	SELECT id, id FROM unnest($1::oid[]) AS id
	UNION SELECT root, inner_id FROM part JOIN pg_type t ON t.oid = part.id, LATERAL (
		VALUES (t.typbasetype), (t.typelem)
		UNION ALL SELECT rngsubtype FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid)
		UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0
	) AS parts (inner_id)
) SELECT root FROM part WHERE id = 'money'::regtype`

// mayHoldMoney is true for money, and for a type whose structure is a hash, or is unknown.
func (c *column) mayHoldMoney() bool {
	isOpaque := c.Structure == "" || strings.HasPrefix(c.Structure, "custom ")
	return pgtype.IsMoney(c.declared()) || (c.TypeOID >= firstUserOID && isOpaque)
}

// moneyCandidates returns the oids of the tables' types that may hold money.
func moneyCandidates(tables []*table) (types []string) {
	for _, t := range tables {
		for i := range t.Columns {
			if c := &t.Columns[i]; c.mayHoldMoney() {
				types = append(types, strconv.FormatUint(uint64(c.TypeOID), 10))
			}
		}
	}
	slices.Sort(types)
	return slices.Compact(types)
}

// checkMoney returns the problem of each table whose amounts of money would change at the sink. conn must not be in a transaction.
func checkMoney(ctx context.Context, conn *pgconn.PgConn, sink dispatcher.MoneyScaler, tables ...*table) (map[*table]*changelog.Problem, error) {
	problems, candidates := map[*table]*changelog.Problem{}, moneyCandidates(tables)
	if len(candidates) == 0 {
		return problems, nil
	}
	types, err := queryParams(ctx, conn, moneyTypesQuery, "{"+strings.Join(candidates, ",")+"}")
	if err != nil || len(types) == 0 {
		return problems, err
	}
	atSource, atSink, err := moneyScales(ctx, conn, sink)
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		for i := range t.Columns {
			c, stored := &t.Columns[i], atSink
			if !pgtype.IsMoney(c.declared()) && atSink == atSource { // a composite type or a range becomes text
				stored = dispatcher.PrintedMoneyScale
			}
			holdsMoney := slices.ContainsFunc(types, func(r textRow) bool { return r.at(0) == strconv.FormatUint(uint64(c.TypeOID), 10) })
			if holdsMoney && stored != atSource {
				problems[t] = t.reject(advice.Sayf("has money in column %s, whose amounts would change: "+
					"the source's currency has %d decimals, and the sink would give them %d", c.Name, atSource, stored).
					Next("replace the type money with numeric, or use a PostgreSQL sink with the source's lc_monetary"))
			}
		}
	}
	return problems, nil
}

func moneyScales(ctx context.Context, conn *pgconn.PgConn, sink dispatcher.MoneyScaler) (atSource, atSink int, err error) {
	row, err := singleRow(queryParams(ctx, conn, libpq.MoneyScale))
	if err != nil {
		return 0, 0, err
	}
	atSource, err = strconv.Atoi(row.at(0))
	if err != nil || sink == nil {
		return atSource, dispatcher.PrintedMoneyScale, err
	}
	atSink, err = sink.SinkMoneyScale(ctx)
	if err != nil {
		return 0, 0, &transientError{advice.Sayf("a table has money, and the sink's currency is unknown: %v", err), err}
	}
	return atSource, atSink, nil
}

// refuseMoney makes a starting reader skip its span if checkMoney rejects the table.
func (r *trackedReader) refuseMoney(ctx context.Context, conn *pgconn.PgConn) error {
	if !r.wantsRows || r.table == nil {
		return nil
	}
	problems, err := checkMoney(ctx, conn, r.spec.Money, r.table)
	if p := problems[r.table]; p != nil {
		r.copy, r.mustSendDefinition, r.err = nil, false, skipAt(p)
	}
	return err
}

// refuseMoneyAtBarrier finds the tables of the open transaction that the trigger's barrier has to skip. That comes before any row,
// because the sink itself fills a new column.
func (r *trackedReader) refuseMoneyAtBarrier(ctx context.Context, xid uint32) error {
	var tables []*table
	for _, n := range r.migration.order {
		if n.after != nil {
			tables = append(tables, n.after)
		}
	}
	if len(moneyCandidates(tables)) == 0 {
		return nil
	}
	if err := r.upstream.loc.awaitVisible(ctx, xid); err != nil { // the transaction may have created the types
		return err
	}
	return r.upstream.loc.query(ctx, "look for money", func(conn *pgconn.PgConn) error {
		problems, err := checkMoney(ctx, conn, r.spec.Money, tables...)
		for _, n := range r.migration.order {
			n.refusal = problems[n.after]
		}
		return err
	})
}

// refuse makes a step skip its table, if refuseMoneyAtBarrier has found that necessary.
func (n *netChange) refuse(step *schema.Step) {
	if p := n.refusal; p != nil && step.Reason == "" {
		step.Reason, step.Detail = p.Reason, advice.With(p.Text, p.NextStep).String()
	}
}

// checkMoney is the check of a request's tables. It reads only the columns that may hold money, in one query for all tables.
func (c *checker) checkMoney(ctx context.Context) error {
	if len(c.needs.Tables) == 0 {
		return nil
	}
	rows, err := queryParams(ctx, c.conn, fmt.Sprintf(`SELECT nspname, relname, attname, atttypid, format_type(atttypid, NULL),
		CASE WHEN atttypid >= %d THEN (%s) END FROM pg_attribute a JOIN pg_class c ON c.oid = attrelid
		JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND attnum > 0
		AND (atttypid >= %[1]d OR atttypid IN ('money'::regtype, 'money[]'::regtype))`, firstUserOID, pgtype.StructureQuery("a.atttypid", "-1")))
	if err != nil {
		return err
	}
	byName := make(map[dispatcher.TableName]*table, len(c.needs.Tables))
	tables := make([]*table, len(c.needs.Tables))
	for i, name := range c.needs.Tables {
		tables[i] = &table{Schema: name.Schema, Name: name.Name}
		byName[name] = tables[i]
	}
	for _, r := range rows {
		oid, err := strconv.ParseUint(r.at(3), 10, 32)
		if err != nil {
			return err
		}
		if t := byName[dispatcher.TableName{Schema: r.at(0), Name: r.at(1)}]; t != nil {
			t.Columns = append(t.Columns, column{Name: r.at(2), TypeOID: uint32(oid), Type: r.at(4), Structure: r.at(5)})
		}
	}
	problems, err := checkMoney(ctx, c.conn, c.needs.Money, tables...)
	if _, ofSink := errors.AsType[*transientError](err); ofSink {
		return nil // the sink's own check says why it does not respond, and readers repeat this one
	}
	for i, t := range tables {
		if p := problems[t]; p != nil {
			c.found.Tables = append(c.found.Tables, preflight.FromStop(p.Stop()).Of(c.needs.Tables[i]))
		}
	}
	return err
}

// checkWal2jsonMoney stops a wal2json changefeed, which cannot skip a table.
func (l *location) checkWal2jsonMoney(ctx context.Context, conn *pgconn.PgConn, t *table, sink dispatcher.MoneyScaler) error {
	problems, err := checkMoney(ctx, conn, sink, t)
	if p := problems[t]; p != nil {
		return l.stopAt(p)
	}
	return err
}
