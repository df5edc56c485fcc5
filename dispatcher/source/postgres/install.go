package postgres

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/connector/pgtype"
)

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
		"-- structure.sql\n", pgtype.StructureQuery("type_oid", "type_mod"), "-- checksum.sql\n", checksumQuery)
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
			return &dispatcher.StopError{Reason: ReasonForeignSchema, Text: loc.describe() + ": " + pg.Message + "; " + pg.Hint}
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
		return &dispatcher.StopError{Reason: ReasonSlotInUse, Text: fmt.Sprintf(
			"%s still has replication slot %s; remove its changefeed, or drop the slot with weir source slots", loc.describe(), slots[0].Name)}
	}
	return loc.withSlowConn(ctx, "remove the event triggers", func(conn *pgconn.PgConn) error {
		// Without the triggers, a leftover publication could break the application's updates.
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
			return &dispatcher.StopError{Reason: ReasonNoRight, Text: loc.describe() + ": " + err.Error() + "; connect as an administrator"}
		}
		return err
	})
}
