package postgres

import (
	"context"
	_ "embed" // the query
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
)

// checksumQuery returns a hash of the functions in weir_source. The script stores it in the schema's comment.
//
//go:embed sql/checksum.sql
var checksumQuery string

// triggers says which of Weir's event triggers are enabled.
type triggers struct {
	statements bool // for wal2json
	catalog    bool // for pgoutput
}

// installation describes the objects that weir source install has created in a database. They may be those of release
// 0.1.0 or 0.2.0.
type installation struct {
	triggers

	// logsStatements and logsCatalog mean that the trigger functions for wal2json and for pgoutput exist, even if the
	// triggers are disabled.
	logsStatements, logsCatalog bool
	// hasFunctions means that the functions which manage publications exist, and may be called.
	hasFunctions bool
	// recordsMessages means that the functions record their messages in weir_source.changes. Those of releases 0.1.0 and
	// 0.2.0 do not.
	recordsMessages bool
	// broken means that weir_source.changes or its view is missing, although the functions need it.
	broken bool
}

// installationQuery returns the flags that readInstallation combines.
//
// Any role that may create schemas could name one weir_source, and have Weir run the functions in it. The schema therefore
// counts only if a superuser owns it, or if an event trigger calls into it, since only an administrator can create one.
//
// A trigger counts only if it fires for all of the application's commands. That excludes one that is enabled only for
// replica sessions, and for the three main triggers also one with a WHEN clause, which Weir does not give them.
const installationQuery = `WITH weir AS (
		SELECT n.oid FROM pg_namespace n JOIN pg_roles r ON r.oid = nspowner WHERE nspname = 'weir_source'
			AND (rolsuper OR n.oid IN (SELECT (SELECT pronamespace FROM pg_proc WHERE oid = evtfoid) FROM pg_event_trigger))
	), functions AS (
		SELECT proname FROM pg_proc WHERE pronamespace = (SELECT oid FROM weir)
			AND proname IN ('log_ddl', 'log_tables', 'create_publication', 'request_copy')
	), enabled AS (
		SELECT evtname, evttags IS NULL AND (SELECT pronamespace FROM pg_proc WHERE oid = evtfoid) = (SELECT oid FROM weir) AS complete
		FROM pg_event_trigger WHERE evtenabled IN ('A', 'O')
	)
	SELECT (SELECT count(*) = 2 FROM enabled WHERE evtname IN ('weir_ddl', 'weir_drop')),
		(SELECT count(*) = 3 FROM enabled WHERE evtname IN ('weir_tables', 'weir_tables_drop', 'weir_tables_rewrite') AND complete),
		'weir_tables_start' IN (SELECT evtname FROM enabled),
		'log_ddl' IN (TABLE functions) OR 'weir_ddl' IN (SELECT evtname FROM enabled), 'log_tables' IN (TABLE functions),
		'create_publication' IN (TABLE functions), 'request_copy' IN (TABLE functions),
		(SELECT count(*) = 2 FROM pg_class WHERE relnamespace = (SELECT oid FROM weir) AND relname IN ('changes', 'definitions'))`

func readInstallation(ctx context.Context, conn *pgconn.PgConn) (installation, error) {
	row, err := singleRow(queryPrepared(ctx, conn, installationQuery))
	if err != nil {
		return installation{}, err
	}
	is := func(column int) bool { return row.at(column) == "t" }
	in := installation{logsStatements: is(3), logsCatalog: is(4), hasFunctions: is(5), recordsMessages: is(6), broken: is(6) && !is(7)}
	in.catalog = is(1) && !in.broken && (is(2) || !in.recordsMessages)
	in.statements = is(0) && (in.catalog || !in.recordsMessages) // weir_tables logs created tables for both plug-ins
	return in, nil
}

func (in *installation) isOutdated() bool {
	return (in.logsStatements || in.logsCatalog) && !in.recordsMessages
}

// logs reports whether the installation has ever written the plug-in's messages.
func (in *installation) logs(plugin string) bool {
	if plugin == pgoutput {
		return in.logsCatalog
	}
	return in.logsStatements
}

func readTriggers(ctx context.Context, conn *pgconn.PgConn) (triggers, error) {
	in, err := readInstallation(ctx, conn)
	return in.triggers, err
}

// checkTrigger rejects a database without the plug-in's event triggers, unless the URI allows that.
func (l *location) checkTrigger(ctx context.Context, conn *pgconn.PgConn, plugin string) error {
	if l.ddl != ddlTriggers {
		return nil
	}
	have, err := readInstallation(ctx, conn)
	if err != nil {
		return l.translateError(findTriggers, err)
	}
	return l.checkInstallation(ctx, conn, &have, plugin)
}

const findTriggers = "look for the event trigger"

// checkInstallation is checkTrigger for a caller that has read the installation.
func (l *location) checkInstallation(ctx context.Context, conn *pgconn.PgConn, have *installation, plugin string) (err error) {
	if l.ddl != ddlTriggers {
		return nil
	}
	works := (plugin == pgoutput && have.catalog) || (plugin == wal2json && have.statements)
	if works && have.recordsMessages {
		works, err = functionsAreIntact(ctx, conn)
	}
	switch {
	case err != nil:
		return l.translateError(findTriggers, err)
	case !works:
		return l.noEventTrigger()
	default:
		return nil
	}
}

// functionsAreIntact compares the functions with their checksum. A dump that was restored without comments has none.
func functionsAreIntact(ctx context.Context, conn *pgconn.PgConn) (bool, error) {
	row, err := singleRow(queryPrepared(ctx, conn, "SELECT obj_description('weir_source'::regnamespace, 'pg_namespace'), ("+checksumQuery+")"))
	if err != nil {
		return false, err
	}
	return !strings.HasPrefix(row.at(0), "Weir ") || strings.HasSuffix(row.at(0), " "+row.at(1)), nil
}

func (l *location) noEventTrigger() error {
	return &dispatcher.StopError{
		Reason: ReasonNoEventTrigger, MayHeal: true,
		Text: fmt.Sprintf("%s does not log schema changes because the event trigger is missing, outdated, altered or disabled",
			l.describe()),
		NextStep: "install it as an administrator with weir source install, or add ddl=recopy to the URI to copy altered " +
			"tables again, or ddl=false to apply schema changes to the sink manually",
	}
}

// startQuery returns the id of the last transaction whose messages may be unrecorded. It returns no row if weir_source.changes
// has lost its rows.
const startQuery = `SELECT min((definition #>> '{}')::numeric) FROM weir_source.changes
	WHERE lsn = '0/0' AND kind = 'start' AND origin = weir_source.origin() HAVING count(*) > 0`

// recoverChanges refills weir_source.changes if a restore, pg_upgrade or a crash has made its rows useless.
func recoverChanges(ctx context.Context, conn *pgconn.PgConn) error {
	installed, err := readInstallation(ctx, conn)
	if err != nil || !installed.recordsMessages || installed.broken {
		return err
	}
	_, err = queryParams(ctx, conn, "SELECT weir_source.recover() WHERE NOT EXISTS ("+startQuery+")")
	if mayNotWrite(err) {
		return nil // streaming needs neither; the administrator's next installation refills the table
	}
	return err
}
