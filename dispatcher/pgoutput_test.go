//go:build full

package dispatcher_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/jepsen/database"
)

// newPgoutputRig replicates tables a and b through pgoutput, after the statements have run.
func newPgoutputRig(t *testing.T, statements ...string) *restoreRig {
	r := newRestoreRig(t, database.New(t, database.Logical), false)
	t.Cleanup(r.close)
	r.exec(statements...)
	return r
}

func (r *restoreRig) createTracked() {
	anchor, err := postgres.CreateTrackedSlot(r.t.Context(), r.uri, r.slot, postgres.Setup{}, nil)
	require.NoError(r.t, err)
	require.Equal(r.t, "pgoutput", anchor.Plugin)
	r.must(&fsm.CreateChangefeed{
		Name: r.name, Source: r.uri + "&new_tables=add", Sink: "sqlite:" + r.sinkFile, SinkFenced: true, Start: anchor.Start,
		Tables: []fsm.TableSpec{{Schema: "public", Name: "a"}, {Schema: "public", Name: "b"}},
	})
}

// settle waits until the watermark has passed everything, including the copies that dispatchers request meanwhile.
func (r *restoreRig) settle() {
	r.t.Helper()
	for pending := true; pending; pending = len(r.query(r.sink, "SELECT reason FROM weir_gaps WHERE reason IN ('', 'COPY_NEEDED', 'COPY_DEFERRED')")) > 0 {
		at := r.now()
		r.exec("SELECT pg_logical_emit_message(true, 'pad', '')")
		until(r.t, "the changefeed has caught up", func() bool {
			feed := r.feed()
			require.Empty(r.t, feed.Reason, feed.Detail)
			return at.Less(feed.Watermark)
		})
	}
}

func (r *restoreRig) columnsOf(table string) []string {
	return r.query(r.source, "SELECT attname FROM pg_attribute WHERE attrelid = '"+table+"'::regclass AND attnum > 0 AND NOT attisdropped")
}

func (r *restoreRig) requireEqual(tables ...string) {
	r.t.Helper()
	r.settle()
	for _, table := range tables {
		columns := r.columnsOf(table)
		require.ElementsMatch(r.t, columns, r.query(r.sink, "SELECT name FROM pragma_table_info('"+table+"')"), table)
		rows := "SELECT coalesce(CAST(" + strings.Join(columns, " AS text), 'NULL') || ' ' || coalesce(CAST(") + " AS text), 'NULL') FROM " + table
		want, have := r.query(r.source, rows), r.query(r.sink, rows)
		slices.Sort(want)
		slices.Sort(have)
		require.Equal(r.t, want, have, "table %s with columns %v; gaps: %v", table, columns, r.skipped())
	}
}

func (r *restoreRig) skipped() []string {
	return r.query(r.sink, "SELECT DISTINCT replace(table_name, 'public.', '') || ' ' || reason FROM weir_gaps ORDER BY 1")
}

func (r *restoreRig) restart() {
	r.must(&fsm.PauseChangefeed{Name: r.name})
	r.awaitOperators()
	r.must(&fsm.ResumeChangefeed{Name: r.name})
}

// split divides a span that contains the id. It reports whether the operator was admitted.
func (r *restoreRig) split(table string, id int) bool {
	key, err := keycode.Parse(fmt.Sprint(id), []string{"integer"})
	require.NoError(r.t, err)
	view := r.View()
	t, _ := view.TableNamed(r.feed(), "public", table)
	for d := range view.DispatchersOfTable(t.ID) {
		if d.Span.Contains(key) {
			return r.Do(&fsm.AdmitOperator{Op: fsm.OpSplit, Dispatcher: d.ID, SplitKeys: []string{key}}).OK()
		}
	}
	return false
}

func (r *restoreRig) countWrites(table string) *atomic.Int64 {
	var rows atomic.Int64
	r.onWrite.Store(new(func(e sqlite.WriteEvent) {
		if e.Err == nil && e.Table.Name == table {
			rows.Add(int64(e.Rows))
		}
	}))
	return &rows
}

func TestCopyResumesAcrossASplitAndAPause(t *testing.T) {
	const rows = 20000
	r := newPgoutputRig(t, fmt.Sprintf("INSERT INTO a (v) SELECT repeat('x', 200) FROM generate_series(1, %d)", rows))
	var written atomic.Int64
	reached, release := make(chan struct{}), make(chan struct{})
	r.onWrite.Store(new(func(e sqlite.WriteEvent) {
		if e.Err == nil && e.Table.Name == "a" && e.Rows > 0 {
			if n := written.Add(int64(e.Rows)); n >= 500 && n-int64(e.Rows) < 500 {
				close(reached)
				<-release
			}
		}
	}))
	r.createTracked()
	<-reached
	until(t, "the split is admitted", func() bool { return r.split("a", 300) })
	r.exec("UPDATE a SET id = -1 WHERE id = 19000") // from the rows still to copy to those already copied
	close(release)
	r.awaitOperators()
	r.restart()
	r.requireEqual("a")
	require.EqualValues(t, rows-1+2, written.Load(), "each row is copied once, and the update is a delete and an insert")
}

func TestATableThatCannotBeReplicatedIsSkippedUntilItCan(t *testing.T) {
	r := newPgoutputRig(t, "INSERT INTO a (v) VALUES ('one')")
	r.createTracked()
	r.settle()
	r.exec("CREATE TABLE c (id int, v text)", "INSERT INTO c VALUES (1, 'keyless')", "ALTER TABLE a DROP CONSTRAINT a_pkey",
		"UPDATE a SET v = 'the application still works'", "DELETE FROM c WHERE id = 2", "INSERT INTO b (v) VALUES ('goes on')")
	r.requireEqual("b")
	require.Equal(t, []string{"a NO_PRIMARY_KEY", "c NO_PRIMARY_KEY"}, r.skipped())
	r.restart()
	r.exec("ALTER TABLE a ADD PRIMARY KEY (id)", "ALTER TABLE c ADD PRIMARY KEY (id)", "INSERT INTO a (v) VALUES ('two')")
	r.requireEqual("a", "b", "c")
	require.Empty(t, r.skipped())
}

func TestEverydayMigrationsNeedNoCopy(t *testing.T) {
	r := newPgoutputRig(t, "INSERT INTO a (v) SELECT g FROM generate_series(1, 100) g")
	r.createTracked()
	r.settle()
	written := r.countWrites("a")
	r.exec("ALTER TABLE a ADD at timestamptz NOT NULL DEFAULT now()", "ALTER TABLE a ALTER v TYPE varchar",
		"INSERT INTO a (v) VALUES ('before'); ALTER TABLE a ADD n int DEFAULT 7; ALTER TABLE a RENAME v TO w;"+
			"UPDATE a SET n = 8 WHERE id = 1; ALTER TABLE a ALTER n SET NOT NULL",
		"DO $$ BEGIN FOR i IN 1..40 LOOP EXECUTE format('ALTER TABLE a ADD c%s int DEFAULT %1$s', i); END LOOP; END $$",
		"BEGIN; SAVEPOINT s; ALTER TABLE a DROP w; ROLLBACK TO s; ALTER TABLE a DROP c1; COMMIT")
	r.requireEqual("a")
	require.EqualValues(t, 2, written.Load())
}

func TestValuesThatTheStreamOmitsAreLookedUp(t *testing.T) {
	r := newPgoutputRig(t, "ALTER TABLE a ALTER v SET STORAGE EXTERNAL", "INSERT INTO a (v) VALUES (repeat('x', 9000)), (repeat('y', 9000))",
		"ALTER TABLE b ADD size int GENERATED ALWAYS AS (length(v)) STORED")
	r.createTracked()
	r.settle()
	r.exec("UPDATE a SET id = 10 WHERE id = 1", "UPDATE a SET id = 20 WHERE id = 2; UPDATE a SET id = 30 WHERE id = 20",
		"INSERT INTO b (v) VALUES ('abc'), ('de')", "UPDATE b SET v = 'longer' WHERE id = 2",
		"INSERT INTO b (v) SELECT repeat('z', g % 900) FROM generate_series(1, 4000) g") // spooled
	r.requireEqual("a", "b")
}

func TestMigratedChangefeedContinuesWithPgoutput(t *testing.T) {
	r := newPgoutputRig(t)
	r.create("a", "b")
	r.catchUp()
	written := r.countWrites("a")
	r.must(&fsm.PauseChangefeed{Name: r.name})
	r.awaitOperators()
	r.change("ALTER TABLE a ADD x float8")
	require.NoError(t, postgres.Migrate(t.Context(), r.uri, r.slot, []dispatcher.TableName{{Name: "a"}, {Name: "b"}}, nil))
	r.change("SELECT 1", "ALTER TABLE a ADD at date DEFAULT now()")
	r.exec("INSERT INTO a (x) VALUES ('NaN')")
	r.must(&fsm.ResumeChangefeed{Name: r.name})
	until(t, "pgoutput has taken over", func() bool { return len(r.query(r.sink, "SELECT 1 FROM sqlite_schema WHERE name = 'weir_gaps'")) > 0 })
	r.requireEqual("a", "b")
	require.EqualValues(t, 4, written.Load(), "no row is lost or repeated")
}

// randomStatement may be invalid for the current schema. Its transaction then ignores it.
func randomStatement(random *rand.Rand) string {
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	table, column := func() string { return pick("a", "a", "b", "b", "c", "d") }, func() string { return pick("v", "w", "x") }
	t, id := table(), random.IntN(40)
	if random.IntN(5) < 3 {
		return pick(
			fmt.Sprintf("INSERT INTO %s (id) SELECT g FROM generate_series(%d, %d) g ON CONFLICT DO NOTHING", t, id, id+8),
			fmt.Sprintf("UPDATE %s SET %s = %d WHERE id %% 3 = %d", t, column(), id, id%3),
			fmt.Sprintf("UPDATE %s SET id = %d WHERE id = (SELECT min(id) FROM %[1]s)", t, id),
			fmt.Sprintf("DELETE FROM %s WHERE id %% 7 = %d", t, id%7),
		)
	}
	alter := "ALTER TABLE " + t + " "
	return pick(
		alter+"ADD "+column()+pick(" text", " int DEFAULT 5", " int DEFAULT (random() * 100)", " int GENERATED ALWAYS AS (id * 2) STORED"),
		alter+"ADD "+column()+" text DEFAULT 'x'", alter+"DROP "+column(), alter+"RENAME "+column()+" TO "+column(),
		alter+"ALTER "+column()+" TYPE "+pick("text", "varchar", "bigint USING id + 1"), alter+"ALTER "+column()+pick(" SET", " DROP")+" NOT NULL",
		alter+"RENAME TO "+table(), alter+"REPLICA IDENTITY "+pick("FULL", "DEFAULT"), "TRUNCATE "+t,
		pick("DROP TABLE "+t, alter+"DROP id, ADD id serial PRIMARY KEY"),
		"CREATE TABLE "+t+" (id int PRIMARY KEY, v text)", "CREATE TABLE "+t+" AS TABLE "+table()+"; "+alter+"ADD PRIMARY KEY (id)",
	)
}

func TestReplicasConvergeUnderRandomMigrations(t *testing.T) {
	for seed := testflag.Seed(); seed < testflag.Seed()+uint64(testflag.Runs(1)); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			r := newPgoutputRig(t, "INSERT INTO a SELECT g, g FROM generate_series(1, 30) g")
			r.createTracked()
			for range 4 {
				for range 15 {
					script := ""
					for range 1 + random.IntN(5) {
						script += "BEGIN " + randomStatement(random) + "; EXCEPTION WHEN syntax_error_or_access_rule_violation OR " +
							"integrity_constraint_violation OR feature_not_supported OR data_exception OR dependent_objects_still_exist THEN END; "
					}
					t.Log(script)
					r.exec("DO $$ BEGIN " + script + "END $$")
					switch random.IntN(12) {
					case 0:
						r.restart()
					case 1, 2:
						r.split([]string{"a", "b"}[random.IntN(2)], random.IntN(40))
					case 3:
						r.settle()
					}
				}
				r.requireEqual(r.tables()...)
				require.ElementsMatch(t, r.tables(), r.query(r.sink, "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'weir%'"))
			}
		})
	}
}
