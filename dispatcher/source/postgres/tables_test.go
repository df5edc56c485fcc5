//go:build full

package postgres

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/jepsen/database"
)

// stepOf runs a query, and returns the first step of its barrier.
func (s *server) stepOf(trigger *testReader, query string) schema.Step {
	s.t.Helper()
	trigger.seen = nil
	s.exec(query)
	trigger.until("event")
	return trigger.seen[len(trigger.seen)-1].Event.Change.Steps[0]
}

func TestOnlyLosslessCastsNeedNoCopy(t *testing.T) {
	copies := map[string]bool{
		"ALTER TABLE @ ALTER id TYPE bigint, ALTER a TYPE numeric, ALTER s TYPE varchar(9), DROP n": false,
		`ALTER TABLE @ ALTER COLUMN "a" TYPE bigint USING "a"::bigint`:                              false,
		`alter table @ alter a type text using (a::text); SELECT 'housing'`:                         false,
		"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; ALTER TABLE @ ALTER a TYPE bigint":           false,

		"ALTER TABLE @ ALTER a TYPE bigint uSiNg a::bigint * 100":                                          true,
		`ALTER TABLE @ ALTER "a" TYPE bigint USING "A"::bigint`:                                            true,
		"ALTER TABLE @ ALTER a TYPE bigint USING a::real":                                                  true,
		"ALTER TABLE @ ALTER a TYPE text USING (a::text, 1)":                                               true,
		"ALTER TABLE @ ALTER a TYPE bigint -- ALTER id TYPE bigint\n USING id::bigint":                     true,
		"ALTER TABLE @ ALTER a TYPE bigint USING a::bigint, ALTER id TYPE int USING -id":                   true,
		"DO $$ BEGIN EXECUTE 'ALTER TABLE @ ALTER a TYPE bigint US' || 'ING 0'; END $$":                    true,
		"ALTER TABLE @ ALTER a TYPE bigint, ALTER s TYPE varchar(2)":                                       true,
		"ALTER TABLE @ ALTER a TYPE bigint, ALTER n TYPE numeric(5,1); ALTER TABLE @ ALTER n TYPE numeric": true,
		"ALTER TABLE @ ALTER a TYPE bigint, ADD r float8 DEFAULT random()":                                 true,
		"ALTER TABLE @ ALTER a TYPE numeric(12,2)":                                                         true,
		"ALTER TABLE @ ALTER id TYPE text":                                                                 true,
	}
	for _, kind := range []database.Kind{database.Logical, database.Logical18} {
		t.Run(fmt.Sprint(int(kind)), func(t *testing.T) {
			s, n := newServerOf(t, kind), 0
			trigger := s.openTracked("", s.beginTracked())
			for query, want := range copies {
				n++
				table := fmt.Sprint("t", n)
				s.stepOf(trigger, "CREATE TABLE "+table+` (id int PRIMARY KEY, a int, "A" int, s varchar(5), n numeric(5,2))`)
				assert.Equal(t, want, s.stepOf(trigger, strings.ReplaceAll(query, "@", table)).Copy != 0, query)
			}
		})
	}
}

func TestLookupsPassCompatibleSchemaChanges(t *testing.T) {
	s := newServer(t)
	s.exec(`CREATE TABLE t (id int PRIMARY KEY, v int, a int GENERATED ALWAYS AS (2 * v) STORED, b int GENERATED ALWAYS AS (3 * v) STORED);
		CREATE TABLE u (LIKE t INCLUDING ALL)`)
	start := s.beginTracked("t", "u")
	early := s.openTracked("t", start)
	s.exec("INSERT INTO t VALUES (1, 10); INSERT INTO u VALUES (1, 10)", "INSERT INTO t VALUES (2, 20); ALTER TABLE t DROP a",
		"ALTER TABLE t RENAME b TO a; ALTER TABLE t ALTER id TYPE bigint; ALTER TABLE t RENAME id TO k; ALTER TABLE t ADD note text",
		"ALTER TABLE t RENAME TO w; CREATE TABLE t (LIKE u INCLUDING ALL); INSERT INTO t VALUES (1, 0)",
		"ALTER TABLE u ALTER a DROP EXPRESSION")
	for _, r := range []*testReader{early, s.openTracked("t", start)} { // only the first has seen the old definition in the catalog
		r.until("upsert 2")
		require.Equal(t, []string{"upsert 1,10,null,30", "upsert 2,20,null,60"}, r.lines())
	}
	s.openTracked("u", start).requireSkip(dispatcher.ReasonCopyDeferred)
}

func TestWhichUniqueIndexesCanBeKeys(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TYPE mood AS ENUM (); CREATE DOMAIN code AS varchar(5)",
		"CREATE TABLE t (a int NOT NULL, b varchar NOT NULL, m mood NOT NULL, c code NOT NULL, n int)")
	for _, unusable := range []string{
		"(n)", "(a, n)", "(a, a)", "(a) WHERE a > 0", "(a, lower(b))", "(a, b DESC)", `(b COLLATE "POSIX")`, "(b text_pattern_ops)", "(b bpchar_ops)",
	} {
		s.exec("CREATE UNIQUE INDEX ON t " + unusable)
	}
	trigger := s.openTracked("", s.beginTracked())
	for _, c := range [][2]string{
		{"ALTER TABLE t ADD UNIQUE (a) DEFERRABLE, ADD v int", "ADD PRIMARY KEY (...)"},
		{`CREATE UNIQUE INDEX "Usable" ON t (b, a, m, c) INCLUDE (n)`, `ALTER TABLE "public"."t" REPLICA IDENTITY USING INDEX "Usable"`},
		{"ALTER TABLE t REPLICA IDENTITY NOTHING", `REPLICA IDENTITY USING INDEX "Usable"`},
		{"ALTER TABLE t REPLICA IDENTITY FULL", `ADD PRIMARY KEY ("b", "a", "m", "c")`},
	} {
		require.Contains(t, s.stepOf(trigger, c[0]).Detail, c[1])
	}
	step := s.stepOf(trigger, `ALTER TABLE t REPLICA IDENTITY USING INDEX "Usable"`)
	require.Empty(t, step.Detail)
	require.Equal(t, []string{"b", "a", "m", "c"}, step.Table.Key)
	require.Equal(t, ReasonNoPrimaryKey, s.stepOf(trigger, `DROP INDEX "Usable"`).Reason)
}

func TestAnIndexKeyNeedsTheCurrentTriggers(t *testing.T) {
	s := newServer(t)
	require.NoError(t, Uninstall(t.Context(), s.uri))
	released, err := os.ReadFile("testdata/install-0.2.0.sql")
	require.NoError(t, err)
	s.exec(string(released), "CREATE TABLE t (id int NOT NULL UNIQUE); ALTER TABLE t REPLICA IDENTITY USING INDEX t_id_key")
	tables, err := Survey(t.Context(), s.uri)
	require.NoError(t, err)
	require.Contains(t, tables[0].Trouble, "run weir source install")

	require.NoError(t, Install(t.Context(), s.uri))
	tables, err = Survey(t.Context(), s.uri)
	require.NoError(t, err)
	require.Empty(t, tables[0].Trouble)
}
