package postgres

import (
	"context"
	_ "embed" // the script

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
)

//go:embed ddl.sql
var ddlScript string

// InstallScript returns the SQL that installs the event trigger, for use with psql.
func InstallScript() string { return ddlScript }

// Install creates or replaces the event trigger that writes schema changes to the WAL. It requires administrator privileges.
func Install(ctx context.Context, uri string) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	return loc.withConn(ctx, "install the event trigger", func(conn *pgconn.PgConn) error {
		_, err := querySimple(ctx, conn, ddlScript)
		if hasCode(err, codeNoPrivilege) {
			return &dispatcher.StopError{Reason: ReasonNoRight, Text: loc.describe() + ": " + err.Error() +
				"; only administrators may install an event trigger: connect as one, or give one the script: weir source install --print"}
		}
		return err
	})
}

func triggerInstalled(ctx context.Context, conn *pgconn.PgConn) (bool, error) {
	row, err := singleRow(queryParams(ctx, conn,
		"SELECT count(*) = 2 FROM pg_event_trigger WHERE evtname IN ('weir_ddl', 'weir_drop') AND evtenabled <> 'D'"))
	return err == nil && row.at(0) == "t", err
}
