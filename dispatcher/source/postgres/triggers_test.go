//go:build full

package postgres

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

func (s *server) uriOf(role string) string {
	return "postgres://" + role + s.uri[strings.IndexByte(s.uri, '@'):]
}

// session returns a connection of the role, or of the test's usual user if the role is empty.
func (s *server) session(role string) *pgconn.PgConn {
	uri := s.uri
	if role != "" {
		uri = s.uriOf(role)
	}
	uri, _, _ = strings.Cut(uri, "&") // the rest are Weir's options
	conn, err := pgconn.Connect(s.t.Context(), uri)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { closeConn(conn) })
	return conn
}

func (s *server) send(conn *pgconn.PgConn, query string) {
	s.t.Helper()
	_, err := querySimple(s.t.Context(), conn, query)
	require.NoError(s.t, err, query)
}

// findings returns the reason codes of an inspection of the changefeed.
func (s *server) findings() (reasons []string) {
	request := inspection.Request{Source: s.uri, Slot: SlotName("cluster", "feed"), Running: true, Watermark: fsm.At(1 << 60)}
	reports, err := Inspect(s.t.Context(), s.uri, []inspection.Request{request}, func(context.Context) error { return nil })
	require.NoError(s.t, err)
	for _, f := range reports[0].Findings {
		reasons = append(reasons, f.Reason)
	}
	return reasons
}

// steps describes the next barrier.
func (r *testReader) steps() string {
	r.t.Helper()
	r.seen = nil
	r.until("event")
	return describeSteps(r.firstEvent().Change.Steps)
}

func TestAChangeThatASnapshotHidesCausesANewCopy(t *testing.T) {
	for _, level := range []string{"REPEATABLE READ", "SERIALIZABLE"} {
		t.Run(level, func(t *testing.T) {
			s := newServer(t)
			s.exec("CREATE TABLE t (id int PRIMARY KEY, v int)")
			trigger, late := s.openTrigger(pgoutput), s.session("")
			s.send(late, "BEGIN ISOLATION LEVEL "+level+"; SELECT 1")
			s.exec("ALTER TABLE t RENAME v TO w")
			require.Equal(t, "t>t v:w", trigger.steps())
			s.send(late, "ALTER TABLE t ADD a int; COMMIT")
			require.Equal(t, "t>t copy COPY_NEEDED", trigger.steps())

			// The table's dispatcher then requests the copy, after which changes apply in place again.
			require.NoError(t, RequestCopy(t.Context(), s.uri, SlotName("cluster", "feed"), onlyT(), schema.CopyOwn))
			require.Equal(t, "t>t copy", trigger.steps())
			s.exec("ALTER TABLE t ADD b int")
			require.Equal(t, "t>t +b", trigger.steps())
		})
	}
}

// Renaming a label does not lock the tables that use it, so neither transaction sees the other's definition.
func TestADefinitionThatWasLoggedBesideAnotherIsNotTrusted(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id int PRIMARY KEY, m mood)")
	trigger, column := s.openTrigger(pgoutput), s.session("")
	s.send(column, "BEGIN; ALTER TABLE t ADD a int")
	s.exec("SET lock_timeout = '5s'; ALTER TYPE mood RENAME VALUE 'ok' TO 'good'")
	require.Equal(t, "t>t copy COPY_NEEDED", trigger.steps())
	s.send(column, "COMMIT")
	require.Equal(t, "t>t +a", trigger.steps())
	s.exec("ALTER TABLE t ADD b int")
	require.Equal(t, "t>t copy", trigger.steps())
	s.exec("ALTER TABLE t ADD c int")
	require.Equal(t, "t>t +c", trigger.steps())
}

func TestAMigrationFileIsNotLoggedOnceForEachStatement(t *testing.T) {
	for _, plugin := range []string{pgoutput, wal2json} {
		t.Run(plugin, func(t *testing.T) {
			const tables, padding = 20, 1 << 20
			s := newServer(t)
			s.exec("CREATE TABLE t (id int PRIMARY KEY)")
			trigger := s.openTrigger(plugin)
			migration := "SAVEPOINT s; CREATE TABLE undone (); ROLLBACK TO s; /*" + strings.Repeat(" ", padding) + "*/"
			for i := range tables {
				migration += fmt.Sprintf("CREATE TABLE m%d (id int PRIMARY KEY);", i)
			}
			const position = "SELECT pg_current_wal_insert_lsn() - '0/0'"
			before, err := strconv.Atoi(s.value(position))
			require.NoError(t, err)
			s.exec("BEGIN; " + migration + "COMMIT")
			after, err := strconv.Atoi(s.value(position))
			require.NoError(t, err)
			require.Less(t, after-before, 5*padding)

			s.events(trigger)
			created := 0
			for _, tx := range trigger.seen {
				if tx.Event != nil {
					created += len(tx.Event.Spec.Add)
				}
			}
			require.Equal(t, tables+1, created)
		})
	}
}

func TestUnrelatedObjectsAreNotLogged(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE p (id int PRIMARY KEY, m mood) PARTITION BY LIST (id)",
		"CREATE TABLE t PARTITION OF p FOR VALUES IN (1); CREATE TABLE loose (LIKE t INCLUDING ALL)")
	const count = "SELECT count(*) FROM weir_source.changes"
	before := s.value(count)
	s.exec("CREATE TEMP TABLE x (i int); ALTER TABLE x ALTER i TYPE text; DROP TABLE x", "ALTER TYPE mood ADD VALUE 'fine'",
		"CREATE INDEX i ON t (m); DROP INDEX i; CREATE VIEW v AS TABLE t", "CREATE TABLE q (LIKE p) PARTITION BY LIST (id)")
	require.Equal(t, before, s.value(count))
}

func TestTheRecordOfChangesIsPrunedUpToTheOldestSlot(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	churn := func() {
		for range 20 {
			s.exec("ALTER TABLE t ADD v int; ALTER TABLE t DROP v; CREATE TABLE gone (); DROP TABLE gone")
		}
		s.exec("SELECT weir_source.prune()")
	}
	churn()
	require.Equal(t, "2", s.value("SELECT count(*) FROM weir_source.changes WHERE kind <> 'start'"))
	start := s.beginTracked("t")
	churn()
	require.Len(t, s.events(s.openTracked("", start)), 20)
}

func TestAPublicationOfAllTablesExcludesWeirsTable(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)", "CREATE PUBLICATION everything FOR ALL TABLES")
	require.Equal(t, "t", s.value("SELECT string_agg(tablename, ',') FROM pg_publication_tables"))

	// The table is unlogged now, so a crash empties it. That must not stop a reader that has passed the earlier messages.
	start := s.beginTracked("t")
	s.exec("ALTER TABLE t ADD a int", "TRUNCATE weir_source.changes")
	require.Empty(t, s.findings()) // an inspection refills the table
	trigger := s.openTracked("", fsm.At(s.integer("SELECT pg_current_wal_insert_lsn() - '0/0'")))
	s.exec("ALTER TABLE t ADD b int")
	require.Equal(t, "t>t +b", trigger.steps())
	require.NoError(t, s.as(s.role("guest", ""), forgeries()...))

	// Any other reader needs the user's word for them, which does not cover the later forgeries.
	s.exec("ALTER TABLE t ADD c int")
	s.trustAsAdvised(s.openTracked("", start))
	trigger = s.openTracked("", start)
	for _, want := range []string{"t>t +a", "t>t +b", "t>t +c"} {
		require.Equal(t, want, trigger.steps())
	}
}

func TestAnAlteredInstallationIsReported(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	s.beginTracked("t")
	for _, damage := range []string{
		"ALTER EVENT TRIGGER weir_tables ENABLE REPLICA", "DROP EVENT TRIGGER weir_tables_start", "DROP TABLE weir_source.changes CASCADE",
		"CREATE OR REPLACE FUNCTION weir_source.log_tables() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'",
	} {
		s.exec(damage, "CREATE TABLE u (id int PRIMARY KEY); ALTER TABLE u ADD v int; CREATE INDEX i ON u (v); DROP INDEX i; DROP TABLE u")
		require.Equal(t, []string{ReasonNoEventTrigger}, s.findings(), damage)
		require.NoError(t, Install(t.Context(), s.uri))
		require.Empty(t, s.findings(), damage)
	}
}

// Version 18 has a rule for published tables with generated columns that a publication of an earlier version does not meet.
func TestTheOwnersDumpWorksInANewerServer(t *testing.T) {
	s, newer := newServer(t), database.New(t, database.Logical18)
	owner := s.owner()
	require.NoError(t, s.as(owner, "CREATE TABLE t (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED)",
		"ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 1)"))
	s.beginTracked("t")
	run := func(kind database.Kind, input, name string, args ...string) string {
		program, err := kind.Program(name)
		require.NoError(t, err)
		var stderr strings.Builder
		command := exec.CommandContext(t.Context(), program, args...)
		command.Stdin, command.Stderr = strings.NewReader(input), &stderr
		out, err := command.Output()
		require.NoError(t, err, stderr.String())
		return string(out)
	}
	dump := run(database.Logical, "", "pg_dump", "--format=custom", s.uriOf(owner))
	run(newer.Kind, dump, "pg_restore", "--no-owner", "--exit-on-error", "--dbname", newer.URL())
	require.Equal(t, "4\n", run(newer.Kind, "UPDATE t SET n = 2 RETURNING twice", "psql", "-XqAt", "-vON_ERROR_STOP=1", newer.URL()))
}

func TestTwoMigrationsCanDropTheirKeysAtOnce(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (id int PRIMARY KEY); CREATE TABLE late (id int PRIMARY KEY)")
	s.beginTracked("t", "u")
	first, second := s.session(""), s.session("")
	s.send(first, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	s.exec("SELECT weir_source.publish('" + SlotName("cluster", "feed") + "', 'late')")
	s.send(first, "ALTER TABLE late DROP CONSTRAINT late_pkey; UPDATE late SET id = 1; ALTER TABLE t DROP CONSTRAINT t_pkey")
	s.send(second, "SET statement_timeout = '10s'; ALTER TABLE u DROP CONSTRAINT u_pkey; UPDATE u SET id = 1")
	s.send(first, "UPDATE t SET id = 1; UPDATE u SET id = 2; COMMIT")
	require.Equal(t, "d,d,f", s.value("SELECT string_agg(relreplident::text, ',' ORDER BY relname) FROM pg_class WHERE relname IN ('late', 't', 'u')"))
}

func TestAPublishOptionThatIsRestoredAtOnceStillCausesACopy(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	trigger, alter := s.openTrigger(pgoutput), "ALTER PUBLICATION "+SlotName("cluster", "feed")
	s.exec(alter+" SET (publish = 'update')", "INSERT INTO t VALUES (1)", alter+" SET (publish = 'insert, update, delete, truncate')")
	s.findings()
	require.Equal(t, []string{"event -- copy public.t"}, s.events(trigger))
}
