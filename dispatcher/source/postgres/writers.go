package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Writer is a changefeed, of any cluster, that uses a database as its sink.
type Writer struct {
	Cluster, Changefeed string
	Tables              []dispatcher.TableName
}

// metadataSchemasQuery finds the schemas that have a sink's metadata tables, which may be any. It accepts only ordinary
// tables, because reading a view could run code of the view's owner.
const metadataSchemasQuery = `SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE relname IN ('weir_fence', 'weir_tables') AND relkind = 'r' AND relpersistence = 'p'
		AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid)
	GROUP BY nspname HAVING count(*) = 2`

// Writers lists the changefeeds that have claimed tables in a source database, as far as its user may read their metadata. A
// removed changefeed stays in the list until its sink is cleaned.
func Writers(ctx context.Context, uri string) (writers []Writer, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withSlowConn(ctx, "look for changefeeds that write to it", func(conn *pgconn.PgConn) error {
		schemas, err := queryParams(ctx, conn, metadataSchemasQuery)
		if err != nil {
			return err
		}
		for _, schema := range schemas {
			found, err := writersIn(ctx, conn, schema.at(0))
			if err != nil {
				return err
			}
			writers = append(writers, found...)
		}
		return nil
	})
	return writers, err
}

// writersIn reads the metadata in one schema. It joins and filters the rows in Go: any role may have created these tables,
// and an SQL operator or cast on a column of that role's own type would run its code.
func writersIn(ctx context.Context, conn *pgconn.PgConn, schema string) (writers []Writer, err error) {
	from := func(table string) string {
		return " FROM ONLY " + quoteTable(fsm.TableRef{Schema: schema, Name: table})
	}
	replicas, err := queryParams(ctx, conn, "SELECT name, source_schema, source_table"+from("weir_tables"))
	if err != nil {
		return nil, err
	}
	tables := map[string]dispatcher.TableName{}
	for _, r := range replicas {
		tables[r.at(0)] = dispatcher.TableName{Schema: r.at(1), Name: r.at(2)}
	}
	claims, err := queryParams(ctx, conn, "SELECT cluster, changefeed, table_name, released"+from("weir_fence"))
	for _, r := range claims {
		if r.at(3) != "0" {
			continue
		}
		i := slices.IndexFunc(writers, func(w Writer) bool { return w.Cluster == r.at(0) && w.Changefeed == r.at(1) })
		if i < 0 {
			i = len(writers)
			writers = append(writers, Writer{Cluster: r.at(0), Changefeed: r.at(1)})
		}
		if table, ok := tables[r.at(2)]; ok {
			writers[i].Tables = append(writers[i].Tables, table)
		}
	}
	return writers, err
}
