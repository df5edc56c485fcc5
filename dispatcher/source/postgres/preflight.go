package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
)

// Needs is what a changefeed needs from its source.
type Needs struct {
	// Slot names the anchor. Exists is set if the changefeed has been created, so that its anchor must exist.
	Slot   string
	Exists bool
	Tables []dispatcher.TableName
	// Copies is set if the tables begin with a copy.
	Copies bool
	// Streams is the number of agents that may read the changefeed at once.
	Streams int
	// Others are the cluster's other changefeeds with a PostgreSQL source, on any server.
	Others []Consumer
	// Money is as in [dispatcher.SourceSpec].
	Money dispatcher.MoneyScaler
}

// Findings are the problems of a source: those of the given tables, and those that concern any changefeed.
type Findings struct{ Tables, Server []preflight.Problem }

// Preflight checks the prerequisites of a changefeed, except for the tables' definitions, which [Survey] checks. It changes
// nothing.
func Preflight(ctx context.Context, uri string, needs *Needs) (Findings, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return Findings{}, err
	}
	c := &checker{loc: &loc, needs: needs}
	err = loc.withSlowConn(ctx, "check the prerequisites", func(conn *pgconn.PgConn) error {
		c.conn = conn
		steps := []func(context.Context) error{
			c.readFacts, c.checkTables, c.checkMoney, c.checkPlugin, c.checkSettings, c.checkCapacity, c.checkUndetected,
		}
		for _, step := range steps {
			if err := step(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	return c.found, err
}

// CheckWALLevel returns a warning if the server cannot be a source yet.
func CheckWALLevel(ctx context.Context, uri string) (warnings []preflight.Problem, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withConn(ctx, "check wal_level", func(conn *pgconn.PgConn) error {
		row, err := singleRow(queryParams(ctx, conn, "SELECT current_setting('wal_level')"))
		if err == nil && row.at(0) != logicalLevel {
			p := loc.wrongWALLevel(row.at(0))
			p.Warning = true
			warnings = append(warnings, p)
		}
		return err
	})
	return warnings, err
}

const logicalLevel = "logical"

func (l *location) wrongWALLevel(level string) preflight.Problem {
	return preflight.Problem{
		Reason: ReasonWALLevel,
		Detail: fmt.Sprintf("the server at %s has wal_level = %s, so its WAL cannot be decoded", l.Hosts, level),
		Remedy: "run ALTER SYSTEM SET wal_level = logical, and restart the server",
	}
}

// checker holds the state of one [Preflight].
type checker struct {
	loc   *location
	conn  *pgconn.PgConn
	needs *Needs
	facts serverFacts
	// plugin is what the changefeed reads, or will read once its anchor has been created.
	plugin string
	anchor Slot
	found  Findings
}

// serverFacts are the server's settings and the privileges of the source's user.
type serverFacts struct {
	user, walLevel     string
	replicates         bool // the catalog shows that the user may replicate
	readOnly, standby  bool
	unboundedRetention bool
	fsync              bool
	// anyStandbyCounts is set if synchronous_standby_names matches every replication connection.
	anyStandbyCounts bool
	// publishesForOthers is set if the functions are installed that publish tables without owning them.
	publishesForOthers bool
	outdatedTriggers   bool
	createsInDatabase  bool
	// exposedTo is set if the user is a superuser. It names an ordinary role that owns a table, and so could run code as
	// that user.
	exposedTo string
}

const factsQuery = `SELECT current_user, current_setting('wal_level'),
	EXISTS (SELECT FROM pg_roles WHERE rolname = session_user AND (rolsuper OR rolreplication)
		OR rolname = 'rds_replication' AND pg_has_role(session_user, oid, 'MEMBER')),
	current_setting('default_transaction_read_only')::bool, pg_is_in_recovery(),
	coalesce(current_setting('max_slot_wal_keep_size', true) = '-1', false),
	has_database_privilege(current_database(), 'CREATE'),
	(SELECT min(rolname::text) FROM pg_roles WHERE NOT rolsuper AND current_setting('is_superuser')::bool
		AND pg_roles.oid IN (SELECT relowner FROM pg_class WHERE relkind = 'r' AND relpersistence = 'p')),
	current_setting('fsync')::bool, current_setting('synchronous_standby_names') ~ '(^|[ ,(])"?[*]"?($|[ ,)])'`

func (c *checker) readFacts(ctx context.Context) error {
	row, err := singleRow(queryParams(ctx, c.conn, factsQuery))
	if err != nil {
		return err
	}
	installed, err := readInstallation(ctx, c.conn)
	if err != nil {
		return err
	}
	c.facts = serverFacts{
		user: row.at(0), walLevel: row.at(1), replicates: row.at(2) == "t", readOnly: row.at(3) == "t", standby: row.at(4) == "t",
		unboundedRetention: row.at(5) == "t", createsInDatabase: row.at(6) == "t", publishesForOthers: installed.hasFunctions,
		exposedTo: row.at(7), fsync: row.at(8) == "t", outdatedTriggers: installed.isOutdated(),
		anyStandbyCounts: row.at(9) == "t",
	}
	c.plugin = pgoutput
	if c.loc.plugin == wal2json {
		c.plugin = wal2json
	}
	if c.facts.standby { // findSlot needs pg_current_wal_insert_lsn, which fails on a standby
		return nil
	}
	c.anchor, _, err = findSlot(ctx, c.conn, c.needs.Slot)
	if err != nil || c.anchor.Name == "" {
		return err
	}
	from, err := pgoutputFrom(ctx, c.conn, &c.anchor)
	c.plugin = c.anchor.plugin
	if from != never {
		c.plugin = pgoutput
	}
	return err
}

// report adds an error of the server or the user.
func (c *checker) report(reason, detail, remedy string) {
	c.found.Server = append(c.found.Server, preflight.Problem{Reason: reason, Detail: detail, Remedy: remedy})
}

// collect appends err to a list of problems if it is a [dispatcher.StopError], and otherwise returns it.
func collect(into *[]preflight.Problem, err error) error {
	stop, ok := errors.AsType[*dispatcher.StopError](err)
	if !ok {
		return err
	}
	*into = append(*into, preflight.FromStop(stop))
	return nil
}

func (c *checker) checkSettings(ctx context.Context) error {
	user := quote(c.facts.user)
	switch {
	case c.facts.standby:
		c.report(dispatcher.ReasonSource, "the server at "+c.loc.Hosts+" is a standby", "use the host and port of its primary")
	case c.facts.readOnly && c.plugin == pgoutput:
		c.report(dispatcher.ReasonSource,
			fmt.Sprintf("user %s has default_transaction_read_only in %s, so it cannot maintain the changefeed's publication",
				c.facts.user, c.loc.describe()),
			fmt.Sprintf("run ALTER ROLE %s IN DATABASE %s SET default_transaction_read_only = off", user, quote(c.loc.Name)))
	}
	if !c.facts.replicates && !c.opensReplication(ctx) {
		c.report(ReasonNoRight, fmt.Sprintf("user %s may not replicate from %s", c.facts.user, c.loc.describe()),
			fmt.Sprintf("run ALTER ROLE %s REPLICATION, or on Amazon RDS GRANT rds_replication TO %s", user, user))
	}
	if c.facts.walLevel != logicalLevel {
		c.found.Server = append(c.found.Server, c.loc.wrongWALLevel(c.facts.walLevel))
	}
	// PostgreSQL evaluates a table's index expressions when it plans any query on the table, with the privileges of the caller.
	if c.facts.exposedTo != "" {
		c.found.Server = append(c.found.Server, preflight.Problem{
			Reason: reasonSuperuser,
			Detail: fmt.Sprintf("user %s is a superuser, and the owner of a table, such as %s, can run code as whoever reads the table",
				c.facts.user, c.facts.exposedTo),
			Remedy: "run CREATE ROLE weir_reader LOGIN REPLICATION IN ROLE pg_read_all_data, and use that role in the source URI",
		})
	}
	if first, isOlder := firstSafeRelease(c.conn.ParameterStatus("server_version")); isOlder {
		c.report(reasonMinorRelease,
			fmt.Sprintf("the server at %s runs a release before PostgreSQL %s, whose logical decoding can use an outdated catalog, "+
				"and so omit changes or print old enum labels", c.loc.Hosts, first),
			"upgrade it to the newest minor release")
	}
	if c.facts.anyStandbyCounts {
		c.report(dispatcher.ReasonSource,
			"the server at "+c.loc.Hosts+" has * in synchronous_standby_names, so it would take Weir for a standby, "+
				"and acknowledge commits that no real standby has",
			"list the standbys by name in synchronous_standby_names, and run SELECT pg_reload_conf()")
	}
	if !c.facts.fsync {
		c.found.Server = append(c.found.Server, libpq.WithoutFsync("the server at "+c.loc.Hosts))
	}
	if c.facts.unboundedRetention {
		c.found.Server = append(c.found.Server, preflight.Problem{
			Reason: reasonUnboundedRetention, Warning: true,
			Detail: "the server at " + c.loc.Hosts + " has max_slot_wal_keep_size = -1, so a paused or stalled changefeed " +
				"retains WAL until the disk is full",
			Remedy: "choose a limit that the disk can hold, for example ALTER SYSTEM SET max_slot_wal_keep_size = '50GB', " +
				"and run SELECT pg_reload_conf()",
		})
	}
	return nil
}

// firstSafeRelease returns the release of May 2025 for a server's major version, and whether the server is older. Since that release,
// logical decoding tells open transactions about concurrent changes of the catalog.
func firstSafeRelease(version string) (first string, isOlder bool) {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // a beta has no minor number
	safe := map[int]int{13: 21, 14: 18, 15: 13, 16: 9, 17: 5}[major]
	return fmt.Sprintf("%d.%d", major, safe), minor < safe
}

// opensReplication tries a replication connection, because a managed service may grant the privilege through a role of its own.
func (c *checker) opensReplication(ctx context.Context) bool {
	conn, err := c.loc.connect(ctx, true)
	if err == nil {
		closeConn(conn)
	}
	return err == nil
}
