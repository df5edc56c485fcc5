package postgres

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/base/advice"
)

// KeyColumn is a column of a primary key.
type KeyColumn struct{ Name, Type string }

// TableSurvey describes one table of the source database.
type TableSurvey struct {
	Table dispatcher.TableName
	Key   []KeyColumn
	// Rows is the server's estimate; -1 if it has none.
	Rows int64
	// Trouble is why the table cannot be replicated, or empty if it can.
	Trouble string
	// Reason is the reason code of Trouble. With [ReasonRowSecurity] the table can be streamed but not copied.
	Reason string
	// Columns are the names of all columns.
	Columns []string
	// Partitioned marks a table that has no rows of its own. Children are the tables that inherit from any other, at any depth.
	Partitioned bool
	Children    []dispatcher.TableName
}

// Types returns the declared types of the key columns, in key order.
func (t *TableSurvey) Types() []string {
	types := make([]string, len(t.Key))
	for i, c := range t.Key {
		types[i] = c.Type
	}
	return types
}

const surveyQuery = `SELECT n.nspname, c.relname, c.reltuples::bigint, c.relhassubclass AND c.relkind = 'r'
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema', 'pg_toast', 'weir_source')
	ORDER BY 1, 2`

// Survey lists the tables of the database.
func Survey(ctx context.Context, uri string) (tables []TableSurvey, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withSlowConn(ctx, "list the tables", func(conn *pgconn.PgConn) error {
		rows, err := queryParams(ctx, conn, surveyQuery)
		for _, r := range rows {
			s := TableSurvey{Table: dispatcher.TableName{Schema: r.at(0), Name: r.at(1)}}
			s.Rows, err = strconv.ParseInt(r.at(2), 10, 64)
			if err != nil {
				return fmt.Errorf("size of table %v: %w", s.Table, err)
			}
			t, err := readTable(ctx, conn, s.Table.Ref())
			if err != nil {
				return err
			}
			if t == nil {
				continue // dropped concurrently
			}
			if r.at(3) == "t" {
				if err := s.findChildren(ctx, conn, t.OID); err != nil {
					return err
				}
			}
			s.fill(t)
			tables = append(tables, s)
		}
		return err
	})
	return tables, err
}

func (t *TableSurvey) fill(from *table) {
	for _, c := range from.key() {
		t.Key = append(t.Key, KeyColumn{c.Name, c.shortType()})
	}
	for _, c := range from.Columns {
		t.Columns = append(t.Columns, c.Name)
	}
	t.Partitioned = from.Kind == "p"
	if p := from.checkCopy(); p != nil {
		t.Reason, t.Trouble = p.Reason, advice.With(p.Text, p.NextStep).String()
	}
}

const childrenQuery = `WITH RECURSIVE tree (id) AS (
		SELECT inhrelid FROM pg_inherits WHERE inhparent = $1::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id
	) SELECT nspname, relname FROM tree JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace ORDER BY 1, 2`

func (t *TableSurvey) findChildren(ctx context.Context, conn *pgconn.PgConn, oid uint32) error {
	rows, err := queryParams(ctx, conn, childrenQuery, strconv.FormatUint(uint64(oid), 10))
	for _, r := range rows {
		t.Children = append(t.Children, dispatcher.TableName{Schema: r.at(0), Name: r.at(1)})
	}
	return err
}

// blockersQuery lists the oldest transactions that have written anything. PostgreSQL hides the start time of another user's
// transaction, so that part of the text is optional.
const blockersQuery = `SELECT text FROM (
		SELECT age(backend_xid), format('backend %s of user %s in database %s', pid, usename, datname) ||
			coalesce(', in a transaction for ' || date_trunc('second', clock_timestamp() - xact_start), '')
			FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND pid <> pg_backend_pid()
		UNION ALL SELECT age(transaction), format('prepared transaction %L in database %s', gid, database) FROM pg_prepared_xacts
	) AS open (age, text) ORDER BY age DESC LIMIT 10`

// Blockers describes the transactions that the creation of a slot would wait for, oldest first.
func Blockers(ctx context.Context, uri string) (list []string, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withConn(ctx, "list open transactions", func(conn *pgconn.PgConn) error {
		rows, err := queryParams(ctx, conn, blockersQuery)
		for _, r := range rows {
			list = append(list, r.at(0))
		}
		return err
	})
	return list, err
}
