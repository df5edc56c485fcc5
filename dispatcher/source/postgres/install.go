package postgres

import (
	"context"
	_ "embed" // the scripts
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
)

var (
	//go:embed ddl.sql
	ddlScript string
	//go:embed catalog.sql
	catalogScript string
)

// The triggers are dropped first, so that they do not report the script's own table. The schema is not named weir, which
// would be in the search path of a user of that name.
const scriptHead = `-- Weir's event triggers, which write schema changes to the WAL. Run this as an administrator in the replicated database.
-- Running it again replaces them, and weir source uninstall removes them.
BEGIN;
SET LOCAL client_min_messages = warning;
DROP EVENT TRIGGER IF EXISTS weir_ddl, weir_drop, weir_tables, weir_tables_drop, weir_tables_rewrite;
CREATE SCHEMA IF NOT EXISTS weir_source;

`

// InstallScript returns the SQL that installs the event triggers, for use with psql.
func InstallScript() string {
	return scriptHead + strings.Replace(catalogScript, "-- table.sql\n", definitionQuery, 1) + "\n" + ddlScript + "COMMIT;\n"
}

// Install creates or replaces the event triggers that write schema changes to the WAL. It requires administrator privileges.
func Install(ctx context.Context, uri string) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	return loc.withSlowConn(ctx, "install the event trigger", func(conn *pgconn.PgConn) error {
		_, err := querySimple(ctx, conn, InstallScript())
		if hasCode(err, codeNoPrivilege) {
			return &dispatcher.StopError{Reason: ReasonNoRight, Text: loc.describe() + ": " + err.Error() +
				"; only administrators may install an event trigger: connect as one, or give one the script: weir source install --print"}
		}
		return err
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
		if _, err = querySimple(ctx, conn, strings.Join(script, "; ")); hasCode(err, codeNoPrivilege) {
			return &dispatcher.StopError{Reason: ReasonNoRight, Text: loc.describe() + ": " + err.Error() + "; connect as an administrator"}
		}
		return err
	})
}

// triggers says which of Weir's event triggers are enabled.
type triggers struct {
	statements bool // for wal2json
	catalog    bool // for pgoutput
}

func readTriggers(ctx context.Context, conn *pgconn.PgConn) (triggers, error) {
	row, err := singleRow(queryParams(ctx, conn, `SELECT count(*) FILTER (WHERE evtname IN ('weir_ddl', 'weir_drop')) = 2,
		count(*) FILTER (WHERE evtname IN ('weir_tables', 'weir_tables_drop', 'weir_tables_rewrite')) = 3
		FROM pg_event_trigger WHERE evtenabled <> 'D'`))
	if err != nil {
		return triggers{}, err
	}
	return triggers{statements: row.at(0) == "t", catalog: row.at(1) == "t"}, nil
}

// checkTrigger rejects a database without the plug-in's event triggers, unless the URI allows that.
func (l *location) checkTrigger(ctx context.Context, conn *pgconn.PgConn, plugin string) error {
	if l.ddl != ddlTriggers {
		return nil
	}
	have, err := readTriggers(ctx, conn)
	if err != nil {
		return l.translateError("look for the event trigger", err)
	}
	if (plugin == pgoutput && have.catalog) || (plugin == wal2json && have.statements) {
		return nil
	}
	return &dispatcher.StopError{Reason: ReasonNoEventTrigger, MayHeal: true, Text: l.describe() +
		" does not log schema changes because the event trigger is missing, outdated or disabled: " +
		"install it as an administrator with weir source install, or add ddl=recopy to the URI to copy altered tables again, " +
		"or ddl=false to apply schema changes to the sink manually"}
}
