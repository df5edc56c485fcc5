package postgres

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/pgkey"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
)

// Logical decoding does not deliver DDL. The script in sql/ therefore installs event triggers, which write each schema
// change to the WAL as a transactional message. The message commits or rolls back with the change, and arrives in order
// with the rows.
//
// For pgoutput, a message has a table's catalog entry before and after a command, and migration.go derives the change from
// the difference. Parsing the statement instead, as is done for wal2json, cannot tell what dynamic SQL, CASCADE or a USING
// expression has done.
//
// The triggers run inside the application's transactions with an administrator's privileges. They must therefore neither
// make a migration fail or deadlock, nor call code that another role can replace. The script's parts are, in order:
//
//	begin.sql       drops the old triggers, and checks who owns the schema weir_source
//	changes.sql     the table that records each message's position and each table's last definition
//	catalog.sql     the messages for pgoutput, with the prefix "weir"
//	partitions.sql  which partitions a command on a partitioned table has changed
//	ddl.sql         the messages for wal2json, with the prefix "ddl"
//	agent.sql       the functions that agents call, so that the source's user need not own the tables
//	end.sql         privileges, the checksum of the functions, and the triggers themselves
//
// The other files in sql/ are queries that both the script and the agents use. The text of the functions, comments
// included, is stored at the source and covered by the checksum.

//go:embed sql
var scripts embed.FS

// codeForeignSchema is the SQLSTATE with which the script rejects objects in weir_source that another role owns.
const codeForeignSchema = "WR001"

// InstallScript returns the SQL that installs the event triggers, for use with psql.
func InstallScript() string {
	var parts []string
	for _, name := range []string{"begin", "changes", "catalog", "partitions", "ddl", "agent", "end"} {
		text, _ := scripts.ReadFile("sql/" + name + ".sql") // the file is embedded
		parts = append(parts, string(text))
	}
	include := strings.NewReplacer("-- table.sql\n", tableQuery, "-- spelling.sql\n", spellingQuery, "-- parents.sql\n", parentsQuery,
		"-- structure.sql\n", pgtype.StructureQuery("type_oid", "type_mod"), "-- checksum.sql\n", checksumQuery,
		"-- index.sql\n", pgkey.IndexQuery("table_oid"))
	return include.Replace(strings.Join(parts, "\n"))
}

// Install creates or replaces the event triggers that write schema changes to the WAL. It requires administrator privileges.
func Install(ctx context.Context, uri string) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	return loc.withSlowConn(ctx, "install the event trigger", func(conn *pgconn.PgConn) error {
		err := retryLocks(ctx, conn, func() error {
			_, err := querySimple(ctx, conn, InstallScript())
			return err
		})
		pg, _ := errors.AsType[*pgconn.PgError](err)
		switch {
		case hasCode(err, codeForeignSchema):
			return &dispatcher.StopError{
				Reason:   ReasonForeignSchema,
				Text:     fmt.Sprintf("%s: %s", loc.describe(), pg.Message),
				NextStep: pg.Hint,
			}
		case hasCode(err, codeNoPrivilege):
			return &dispatcher.StopError{Reason: ReasonNoRight, Text: loc.describe() + ": " + err.Error() +
				"; only administrators may install an event trigger: connect as one, or give one the script: weir source install --print"}
		default:
			return err
		}
	})
}

// Uninstall removes the event triggers and Weir's publications. It is rejected while Weir has a slot in the database.
func Uninstall(ctx context.Context, uri string) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	slots, err := Slots(ctx, uri)
	if err != nil {
		return err
	}
	if len(slots) > 0 {
		return &dispatcher.StopError{
			Reason:   ReasonSlotInUse,
			Text:     fmt.Sprintf("%s still has replication slot %s", loc.describe(), slots[0].Name),
			NextStep: "remove its changefeed, or drop the slot with weir source slots",
		}
	}
	return loc.withSlowConn(ctx, "remove the event triggers", func(conn *pgconn.PgConn) error {
		// The triggers unpublish a table that loses its key. Without them, a leftover publication would make PostgreSQL
		// reject the application's updates of such a table.
		left, err := queryParams(ctx, conn, `SELECT pubname FROM pg_publication WHERE obj_description(oid, 'pg_publication') LIKE '{"weir":%'`)
		if err != nil {
			return err
		}
		script := []string{"DROP SCHEMA IF EXISTS weir_source CASCADE"}
		for _, row := range left {
			script = append(script, "DROP PUBLICATION "+quote(row.at(0)))
		}
		_, err = querySimple(ctx, conn, strings.Join(script, "; "))
		if hasCode(err, codeNoPrivilege) {
			return &dispatcher.StopError{
				Reason:   ReasonNoRight,
				Text:     fmt.Sprintf("%s: %s", loc.describe(), err.Error()),
				NextStep: "connect as an administrator",
			}
		}
		return err
	})
}
