package postgres

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// FormerName is a name that a table had before it was renamed or moved to another schema.
type FormerName struct {
	Name, Current dispatcher.TableName
	// Until is the position of the statement with which the table gave up the name.
	Until fsm.Position
}

// formerNamesQuery selects the recorded names that differ from their table's current one. Each record holds until the table's next.
const formerNamesQuery = `WITH logged AS (
		SELECT table_id, definition->>'schema' AS old_schema, definition->>'name' AS old_name,
			lead(lsn) OVER (PARTITION BY table_id ORDER BY lsn) AS replaced_at
		FROM weir_source.changes WHERE table_id IS NOT NULL AND origin = (SELECT weir_source.origin())
	) SELECT old_schema, old_name, nspname, relname, max(replaced_at - '0/0')
	FROM logged JOIN pg_class c ON c.oid = table_id JOIN pg_namespace n ON n.oid = relnamespace
	WHERE replaced_at IS NOT NULL AND (old_schema <> nspname::text OR old_name <> relname::text) GROUP BY 1, 2, 3, 4`

// FormerNames returns the earlier names of the existing tables, as far as the records of the event triggers show them. Once no slot
// needs a table's records, only the newest two are kept, so a rename is certain to be found only if it is the table's last change.
func FormerNames(ctx context.Context, uri string) ([]FormerName, error) {
	rows, err := queryRecords(ctx, uri, "list the renamed tables", formerNamesQuery)
	if err != nil {
		return nil, err
	}
	names := make([]FormerName, len(rows))
	for i, r := range rows {
		until, err := strconv.ParseUint(r.at(4), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("read the position of a rename: %w", err)
		}
		names[i] = FormerName{
			Name:    dispatcher.TableName{Schema: r.at(0), Name: r.at(1)},
			Current: dispatcher.TableName{Schema: r.at(2), Name: r.at(3)},
			Until:   fsm.At(until),
		}
	}
	return names, nil
}

// queryRecords runs a query on weir_source.changes. It returns no rows if the event triggers keep no records there.
func queryRecords(ctx context.Context, uri, purpose, query string, args ...string) (rows []textRow, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withSlowConn(ctx, purpose, func(conn *pgconn.PgConn) error {
		installed, err := readInstallation(ctx, conn)
		if err != nil || !installed.recordsMessages || installed.broken {
			return err
		}
		rows, err = queryParams(ctx, conn, query, args...)
		return err
	})
	return rows, err
}
