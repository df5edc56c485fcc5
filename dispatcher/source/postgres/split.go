package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
)

// sampleRows is the approximate number of rows sampled for a split.
const sampleRows = 32 << 10

// SplitKeys samples a table and returns k-1 sorted keys that split it into k spans with similar row counts. It fails if the
// sample has fewer than k keys.
func SplitKeys(ctx context.Context, uri string, name dispatcher.TableName, k int) ([]string, error) {
	if k < 1 || k > changelog.MaxSplit {
		return nil, &dispatcher.StopError{
			Reason:   ReasonTooFewKeys,
			Text:     fmt.Sprintf("cannot split %s into %d spans", name, k),
			NextStep: fmt.Sprintf("choose 1 to %d", changelog.MaxSplit),
		}
	}
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	sample := changelog.NewSample()
	err = loc.withSlowConn(ctx, fmt.Sprintf("sample table %v", name), func(conn *pgconn.PgConn) error {
		return loc.sample(ctx, conn, name, sample)
	})
	if err != nil {
		return nil, err
	}
	if sample.Len() < k {
		return nil, &dispatcher.StopError{
			Reason:   ReasonTooFewKeys,
			Text:     fmt.Sprintf("table %s has %d rows, too few for %d spans", name, sample.Len(), k),
			NextStep: "use fewer spans",
		}
	}
	return sample.Quantiles(k), nil
}

func (l *location) sample(ctx context.Context, conn *pgconn.PgConn, name dispatcher.TableName, into *changelog.Sample) error {
	t, err := readTable(ctx, conn, name.Ref())
	if err != nil {
		return err
	}
	if t == nil {
		return &dispatcher.StopError{
			Reason:   ReasonUnknownTable,
			Text:     fmt.Sprintf("%s has no table %s", l.describe(), name),
			NextStep: "give the name as SCHEMA.NAME",
		}
	}
	if p := cmp.Or(t.checkKey(), t.checkRowSecurity()); p != nil {
		return l.stopAt(p)
	}
	percent, err := singleRow(queryParams(ctx, conn, samplePercentQuery, quoteTable(t.ref()), strconv.Itoa(sampleRows)))
	if err != nil {
		return err
	}
	t.Columns = t.key()
	c := tableCopy{upstream: &upstream{loc: *l}, spec: &dispatcher.SourceSpec{Table: name}, table: t}
	c.rows = conn.ExecParams(ctx, "SELECT "+selectList(t.Columns)+" FROM ONLY "+quoteTable(t.ref())+" TABLESAMPLE SYSTEM ("+percent.at(0)+")",
		nil, nil, nil, nil)
	for {
		changes, err := c.next()
		if err != nil || len(changes) == 0 {
			return err
		}
		for i := range changes {
			into.Add(changes[i].Key)
		}
	}
}

// samplePercentQuery computes the percentage of a table that holds about $2 rows. Sampling by block avoids a full scan. A
// table without statistics is assumed to have short rows.
const samplePercentQuery = `SELECT least(100, 100.0 * $2::int / greatest(1, CASE WHEN reltuples > 0 THEN reltuples ELSE pg_relation_size(oid) / 40 END))::numeric(10, 6)
	FROM pg_class WHERE oid = $1::regclass`
