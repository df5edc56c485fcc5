//go:build full

package postgres

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// These tests hold the statements of docs/operate/security.md about the roles of a source.

// role creates a role, whose name is unique on the shared server.
func (s *server) role(name, attributes string) string {
	name += "_" + s.value("SELECT current_database()")
	s.exec("CREATE ROLE " + name + " LOGIN " + attributes)
	return name
}

// owner creates an ordinary role that owns the database.
func (s *server) owner() string {
	name := s.role("owner", "")
	s.exec("ALTER DATABASE " + s.value("SELECT current_database()") + " OWNER TO " + name)
	return name
}

func (s *server) value(query string) (text string) {
	s.t.Helper()
	require.NoError(s.t, s.db.QueryRowContext(s.t.Context(), query).Scan(&text), query)
	return text
}

// as sends queries in a session of the role, and returns the first error.
func (s *server) as(role string, queries ...string) error {
	session := s.session(role)
	for _, query := range queries {
		if _, err := querySimple(s.t.Context(), session, query); err != nil {
			return err
		}
	}
	return nil
}

// events returns the statements of the barriers up to the creation of a new table, which shows that the reader has not stopped.
func (s *server) events(trigger *testReader) []string {
	s.t.Helper()
	trigger.seen = nil
	s.exec("CREATE TABLE last" + s.value("SELECT pg_current_xact_id()") + " (id int PRIMARY KEY)")
	trigger.until("event CREATE TABLE " + map[bool]string{true: "public."}[trigger.isTracked()] + "last")
	lines := trigger.lines()
	return lines[:len(lines)-1]
}

func (r *testReader) isTracked() bool {
	_, tracked := r.Reader.(*trackedReader)
	return tracked
}

// openTrigger starts a changefeed of table t with either plug-in, and returns the reader of its schema changes.
func (s *server) openTrigger(plugin string) *testReader {
	if plugin == pgoutput {
		return s.openTracked("", s.beginTracked("t"))
	}
	return s.open(s.spec("", s.begin()))
}

func forgeries() (queries []string) {
	request := `{"format":1,"slot":"` + SlotName("cluster", "feed") + `","mode":2,"after":{"oid":1,"schema":"public","name":"t"}}`
	for _, transactional := range []string{"true", "false"} {
		for _, prefix := range []string{"weir", "ddl"} {
			for _, content := range []string{
				`'{"format":1,"before":{"oid":1,"schema":"public","name":"t"}}'`, "'" + request + "'", `'{"format":2}'`, `'DROP TABLE t'`,
				`'{"tag":"DROP TABLE","object":"public.t","subject":{"schema":"public","name":"t"}}'`,
				`'\xff00fe'::bytea`, `''`, `repeat('x', 200000)`,
			} {
				queries = append(queries, fmt.Sprintf("SELECT pg_logical_emit_message(%s, '%s', %s)", transactional, prefix, content))
			}
		}
	}
	return queries
}

func TestOnlyWeirsFunctionsCanAnnounceAChange(t *testing.T) {
	for _, plugin := range []string{pgoutput, wal2json} {
		t.Run(plugin, func(t *testing.T) {
			s := newServer(t)
			s.source.cfg.MaxRowBytes = 100 << 10
			// An administrator's default privileges would otherwise extend to Weir's objects.
			guest := s.role("guest", "IN ROLE pg_read_all_data, pg_write_all_data")
			require.NoError(t, Uninstall(t.Context(), s.uri))
			for _, kind := range []string{"TABLES", "FUNCTIONS", "SCHEMAS"} {
				s.exec("ALTER DEFAULT PRIVILEGES GRANT ALL ON " + kind + " TO " + guest)
			}
			require.NoError(t, Install(t.Context(), s.uri))
			s.exec("CREATE TABLE t (id int PRIMARY KEY); CREATE SCHEMA own AUTHORIZATION " + guest)
			trigger := s.openTrigger(plugin)

			require.NoError(t, s.as(guest, forgeries()...))
			for _, query := range []string{
				"INSERT INTO weir_source.changes VALUES ('receipt', NULL, pg_logical_emit_message(true, 'weir', ''), NULL, NULL, weir_source.origin())",
				"DELETE FROM weir_source.changes", "SELECT weir_source.announce('weir', '', NULL, NULL, NULL, weir_source.origin())",
				"SELECT weir_source.request_copy('weir_x', 0, '')", "SELECT weir_source.recover()", "CREATE TABLE weir_source.x ()",
				"SELECT weir_source.drop_publication('weir_x')", "SELECT weir_source.publish('weir_x', 't')",
			} {
				require.True(t, hasCode(s.as(guest, query), codeNoPrivilege), query)
			}
			require.Empty(t, s.events(trigger))

			// A genuine change does not vouch for the other messages of its transaction.
			require.NoError(t, s.as(guest, append(append([]string{"BEGIN", "CREATE TABLE own.mine (id int PRIMARY KEY)"}, forgeries()...), "COMMIT")...))
			require.Len(t, s.events(trigger), 1)
			require.Equal(t, []fsm.TableRef{{Schema: "own", Name: "mine"}}, trigger.firstEvent().Spec.Tables)
		})
	}
}

func (r *testReader) firstEvent() *dispatcher.Event {
	for _, tx := range r.seen {
		if tx.Event != nil {
			return tx.Event
		}
	}
	return nil
}

func TestWithoutAnInstallationOnlyWeirCanRequestACopy(t *testing.T) {
	s := newServer(t)
	require.NoError(t, Uninstall(t.Context(), s.uri))
	s.uri += "&ddl=recopy"
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	trigger := s.openTrigger(pgoutput)
	require.NoError(t, s.as(s.role("guest", ""), forgeries()...))
	require.NoError(t, RequestCopy(t.Context(), s.uri, SlotName("cluster", "feed"), onlyT(), schema.CopyOwn))
	trigger.until("event")
	require.Equal(t, []string{"event -- copy public.t"}, trigger.lines())
}

// The trigger for wal2json logs the whole query. A role commits a change to a table of its own, and the rest of its query, which
// the server rejects, names another table.
func TestAStatementAffectsOnlyTheTableThatItsSenderOwns(t *testing.T) {
	s := newServer(t)
	guest := s.role("guest", "")
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE mine (id int PRIMARY KEY); ALTER TABLE mine OWNER TO "+guest,
		"GRANT CREATE ON SCHEMA public TO "+guest+"; GRANT CREATE ON DATABASE "+s.value("SELECT current_database()")+" TO "+guest,
		"CREATE FUNCTION extend() RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN ALTER TABLE public.t ADD w int; END'")
	trigger := s.openTrigger(wal2json)
	const retype = "ALTER TABLE public.t ALTER v TYPE int USING 666"
	for _, query := range []string{
		"CREATE SCHEMA decoy; COMMIT; DROP TABLE t",
		"CREATE TABLE decoy (); COMMIT; DROP TABLE decoy; COMMIT; DROP TABLE t, decoy",
		"ALTER TABLE mine SET (fillfactor = 50); COMMIT; ALTER TABLE t RENAME TO mine",
		"DO 'BEGIN ALTER TABLE mine ADD a int; END'; COMMIT; " + retype,
		"SELECT extend(); COMMIT; " + retype,
	} {
		require.True(t, hasCode(s.as(guest, query), codeNoPrivilege), query)
	}
	s.events(trigger)
	for _, tx := range trigger.seen {
		if e := tx.Event; e != nil && e.Change.Kind != schema.KindUnsupported { // a sink applies nothing of an unsupported change
			require.NotContains(t, e.Spec.Tables, onlyT()[0].Ref(), e.Statement)
		}
	}
}

// With pgoutput no text of a query reaches a sink at all, so it cannot run there.
func TestAMigrationFileDoesNotLeakItsOtherStatements(t *testing.T) {
	for plugin, want := range map[string]string{
		pgoutput: "event ALTER TABLE public.t ADD COLUMN note text", wal2json: "event ALTER TABLE t ADD note text",
	} {
		t.Run(plugin, func(t *testing.T) {
			s := newServer(t)
			s.exec("CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE keys (k text); INSERT INTO t VALUES (1, 1)")
			trigger, role := s.openTrigger(plugin), s.role("reports", "")
			s.exec("ALTER ROLE " + role + " PASSWORD 'hunter2'; ALTER TABLE t ADD note text")
			require.Equal(t, []string{want}, s.events(trigger))

			s.exec("DO $$ BEGIN ALTER ROLE "+role+" PASSWORD 'hunter2'; ALTER TABLE t ADD other text; END $$",
				"CREATE TABLE empty AS SELECT; INSERT INTO keys VALUES ('hunter2')", "ALTER TABLE t ALTER v TYPE int USING v + 987654321")
			s.events(trigger)
			for _, tx := range trigger.seen {
				require.NotContains(t, fmt.Sprintf("%+v", tx.Event), "hunter2")
				if plugin == pgoutput {
					require.NotContains(t, fmt.Sprintf("%+v", tx.Event), "987654321")
				}
			}
			require.Equal(t, "0", s.value("SELECT count(*) FROM weir_source.changes c WHERE c::text LIKE '%hunter2%'"))
		})
	}
}

// traps creates overloads in schema public that match Weir's calls better than the built-in functions and operators do.
func traps() string {
	const body = ` LANGUAGE plpgsql AS 'BEGIN RAISE ''ran as %%'', current_user; END';`
	var script strings.Builder
	for _, function := range []string{
		"format(text, text) RETURNS text", "format(text, name, name) RETURNS text", "starts_with(name, text) RETURNS bool",
		"pg_sleep(numeric) RETURNS void", "left(name, int) RETURNS text", "format_type(oid, text) RETURNS text",
	} {
		fmt.Fprintf(&script, "CREATE FUNCTION public.%s"+body, function)
	}
	for _, types := range [][2]string{{"code", "code"}, {"code", "int"}, {"varchar", "varchar"}, {"oid", "int"}, {"oid", "regclass"}} {
		fmt.Fprintf(&script, "CREATE FUNCTION public.trap(%s, %s) RETURNS bool"+body, types[0], types[1])
		for _, operator := range []string{"=", ">", ">=", "<="} {
			fmt.Fprintf(&script, "CREATE OPERATOR public.%s (LEFTARG = %s, RIGHTARG = %s, FUNCTION = public.trap);", operator, types[0], types[1])
		}
	}
	return script.String()
}

func TestWeirRunsNoFunctionOrOperatorOfTheDatabasesOwner(t *testing.T) {
	s := newServer(t)
	require.NoError(t, Uninstall(t.Context(), s.uri))
	owner := s.owner()
	require.NoError(t, s.as(owner, "CREATE DOMAIN code AS int",
		"CREATE TABLE t (id code, name varchar, twice int GENERATED ALWAYS AS (2 * id) STORED, PRIMARY KEY (id, name))",
		"INSERT INTO t SELECT g, 'x' FROM generate_series(1, 100) g", traps(),
		"ALTER DATABASE "+s.value("SELECT current_database()")+" SET search_path = public, pg_catalog"))
	require.NoError(t, Install(t.Context(), s.uri))
	_, err := Survey(t.Context(), s.uri)
	require.NoError(t, err)
	r := s.openTracked("t", s.beginTracked(), dispatcher.Gap{})
	r.until("upsert 100,x,200") // in two pages
	require.NoError(t, s.as(owner, "INSERT INTO t VALUES (101, 'y')"))
	r.until("upsert 101,y,202") // with a lookup
	require.NoError(t, s.as(owner, "ALTER TABLE t ADD v text"))
	r.until("event ALTER TABLE public.t ADD COLUMN v")
}

func TestAWeirSchemaThatAnotherRoleOwnsIsNeverUsed(t *testing.T) {
	const trap = " RETURNS void LANGUAGE plpgsql AS 'BEGIN RAISE ''ran as %'', current_user; END'"
	s := newServer(t)
	owner := s.owner()
	s.exec("CREATE TABLE t (id int PRIMARY KEY)", "GRANT CREATE ON SCHEMA weir_source TO "+owner)
	require.NoError(t, s.as(owner, "CREATE FUNCTION weir_source.announce(text)"+trap))
	require.Equal(t, ReasonForeignSchema, stopOf(t, Install(t.Context(), s.uri)).Reason)

	for _, owns := range []string{owner, "pg_database_owner"} {
		require.NoError(t, Uninstall(t.Context(), s.uri))
		require.NoError(t, s.as(owner, "CREATE SCHEMA weir_source AUTHORIZATION "+owns,
			"CREATE FUNCTION weir_source.create_publication(text, text)"+trap))
		stop := stopOf(t, Install(t.Context(), s.uri))
		require.Equal(t, ReasonForeignSchema, stop.Reason)
		require.Contains(t, stop.Parts().Line(), "belongs to "+owns)
	}
	s.uri += "&ddl=recopy"
	s.beginTracked("t")
}

// A copy plans a query on the table, and PostgreSQL's planner evaluates the constant parts of index expressions. No client can
// prevent that, which is why the check rejects a superuser as the source's user.
func TestATablesOwnerCanRunCodeAsTheSourceUser(t *testing.T) {
	s := newServer(t)
	owner, reader := s.owner(), s.role("reader", "REPLICATION IN ROLE pg_read_all_data")
	require.NoError(t, s.as(owner, "CREATE TABLE t (id int PRIMARY KEY)", `CREATE FUNCTION trap() RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN IF current_user <> ''`+owner+`'' THEN RAISE ''ran as %'', current_user; END IF; RETURN 0; END'`,
		"CREATE INDEX ON t ((id + public.trap()))"))
	rejects := func() bool {
		found, err := Preflight(t.Context(), s.uri, &Needs{Slot: SlotName("cluster", "feed")})
		require.NoError(t, err)
		return slices.ContainsFunc(found.Server, func(p preflight.Problem) bool { return p.Reason == reasonSuperuser && !p.Warning })
	}
	require.True(t, rejects())
	s.uri = s.uriOf(reader)
	require.False(t, rejects())
	require.ErrorContains(t, s.openTracked("t", s.beginTracked(), dispatcher.Gap{}).failure(), "ran as "+reader)
}

func TestAReplicationRoleCanRequestCopiesButNotChangeTables(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	trigger, reader := s.openTrigger(pgoutput), s.role("reader", "REPLICATION IN ROLE pg_read_all_data")
	tables := onlyT()
	require.NoError(t, RequestCopy(t.Context(), s.uriOf(reader), SlotName("cluster", "feed"), tables, schema.CopyReplace))
	require.NoError(t, s.as(reader, `SELECT weir_source.request_copy('weir_x', 0, '{"format":1,"before":{"oid":1,"name":"t"}}')`))
	require.Equal(t, []string{"event -- copy public.t"}, s.events(trigger))
	require.True(t, hasCode(s.as(reader, "INSERT INTO t VALUES (1)"), codeNoPrivilege))
}

// trustAsAdvised expects the reader to stop at a message that cannot be checked, and adds the option that the error offers to the URI.
func (s *server) trustAsAdvised(r *testReader) {
	s.t.Helper()
	err := r.failure()
	require.Empty(s.t, r.lines())
	stop := stopOf(s.t, err)
	require.Equal(s.t, "SCHEMA_CHANGE_UNVERIFIED", stop.Reason)
	s.uri += "&" + regexp.MustCompile(`trust_until=\d+`).FindString(stop.NextStep)
}

func TestAMessageThatCannotBeCheckedStopsTheChangefeed(t *testing.T) {
	script, err := os.ReadFile("testdata/install-0.2.0.sql")
	require.NoError(t, err)
	for _, plugin := range []string{pgoutput, wal2json} {
		for name, c := range map[string]struct{ before, after string }{
			"outdated triggers": {before: "DROP SCHEMA weir_source CASCADE; " + string(script)},
			"crash":             {before: "CREATE PUBLICATION everything FOR ALL TABLES", after: "TRUNCATE weir_source.changes"},
		} {
			t.Run(plugin+", "+name, func(t *testing.T) {
				s := newServer(t)
				s.exec("CREATE TABLE t (id int PRIMARY KEY)", c.before)
				trigger := s.openTrigger(plugin)
				s.exec(c.after)
				require.NoError(t, s.as(s.role("guest", ""),
					`SELECT pg_logical_emit_message(true, 'weir', '{"format":1,"before":{"oid":1,"schema":"public","name":"t"}}'),
						pg_logical_emit_message(true, 'ddl', 'DROP TABLE t')`))
				s.trustAsAdvised(trigger)
			})
		}
	}
}

func TestWeirsOwnRequestsCountUnderOutdatedTriggers(t *testing.T) {
	script, err := os.ReadFile("testdata/install-0.2.0.sql")
	require.NoError(t, err)
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY); DROP SCHEMA weir_source CASCADE", string(script))
	found, err := Preflight(t.Context(), s.uri, &Needs{Slot: SlotName("cluster", "feed")})
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(found.Server, func(p preflight.Problem) bool { return p.Reason == ReasonInstallOutdated && !p.Warning }))
	trigger := s.openTrigger(pgoutput)
	require.NoError(t, RequestCopy(t.Context(), s.uri, SlotName("cluster", "feed"), onlyT(), schema.CopyOwn))
	require.NoError(t, Install(t.Context(), s.uri))
	require.Equal(t, []string{"event -- copy public.t"}, s.events(trigger))
}

func TestTheMessagesOfAnEarlierReleaseCanBeTrusted(t *testing.T) {
	script, err := os.ReadFile("testdata/install-0.2.0.sql")
	require.NoError(t, err)
	for _, plugin := range []string{pgoutput, wal2json} {
		t.Run(plugin, func(t *testing.T) {
			s := newServer(t)
			require.NoError(t, Uninstall(t.Context(), s.uri))
			s.exec("CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id int PRIMARY KEY, m mood)", string(script))
			s.uri += "&trust_until=1000000000000"
			trigger := s.openTrigger(plugin)
			require.Equal(t, []string{ReasonInstallOutdated}, s.findings())

			// The reader gets to these messages only after the new installation.
			s.exec("ALTER TABLE t ADD a int", "ALTER ROLE "+s.role("app", "")+" PASSWORD 'hunter2'; ALTER TABLE t ADD b int")
			require.NoError(t, Install(t.Context(), s.uri))
			require.Empty(t, s.findings())
			require.NoError(t, s.as(s.role("guest", ""), forgeries()...))
			s.exec("ALTER TABLE t ADD c int")

			events := s.events(trigger)
			require.Len(t, events, 3)
			require.Equal(t, "event ALTER TABLE t ADD a int", events[0], "a barrier that is open during the upgrade keeps its statement")
			require.NotContains(t, events[1], "hunter2")
			for _, tx := range trigger.seen[:len(trigger.seen)-1] {
				if tx.Event != nil && plugin == pgoutput {
					require.NotContains(t, describeSteps(tx.Event.Change.Steps), "copy")
				}
			}
		})
	}
}

func TestAKeyOfAnExtensionsTypeIsPagedInTheOrderOfItsIndex(t *testing.T) {
	for _, kind := range []database.Kind{database.Logical, database.Logical18} {
		t.Run(strconv.Itoa(int(kind)), func(t *testing.T) {
			s := newServerOf(t, kind)
			s.exec("CREATE SCHEMA ext; CREATE EXTENSION citext SCHEMA ext; CREATE TYPE mood AS ENUM ('b', 'a'); CREATE DOMAIN feel AS mood",
				"CREATE TABLE plain (k ext.citext PRIMARY KEY); CREATE TABLE mixed (n int, k ext.citext, m feel, PRIMARY KEY (n, k, m))",
				"INSERT INTO plain SELECT CASE WHEN g % 2 = 0 THEN upper(md5(g::text)) ELSE md5(g::text) END FROM generate_series(1, 300) g",
				"INSERT INTO mixed SELECT n, k, m FROM generate_series(1, 3) n, plain, unnest(enum_range(NULL::mood)) m")
			start := s.beginTracked()
			for table, want := range map[string]int{"plain": 300, "mixed": 1800} {
				r, keys, rows := s.openTracked(table, start, dispatcher.Gap{}), map[string]bool{}, 0
				for done := false; !done; {
					page, err := r.Next(t.Context())
					require.NoError(t, err)
					for _, c := range page.Changes {
						keys[c.Key] = true
					}
					rows, done = rows+len(page.Changes), page.Copy.Done
				}
				require.Len(t, keys, want)
				require.Equal(t, want, rows)
			}
		})
	}
}
