//go:build full

package dispatcher_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
)

// plainSink keeps the column v of each table in memory, and implements no optional interface.
type plainSink struct {
	mu         sync.Mutex
	rows       map[string]map[string]string // by table and id
	resume     map[string]fsm.Position
	barriers   []string
	syncPoints map[uint64]string // the value of row 1 of table a at each
	onWrite    func(rowsInTable int) error
	onSync     func()
}

type plainWriter struct {
	dispatcher.RowsOnly
	*plainSink
	table string
}

func (*plainSink) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{Fenced: true}
}

func (s *plainSink) Open(_ context.Context, spec dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	return plainWriter{plainSink: s, table: spec.Table.Name}, nil
}

func (w plainWriter) Claim(_ context.Context, _ dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return start.Max(w.resume[w.table]), allow()
}

func (w plainWriter) Write(_ context.Context, b dispatcher.Batch, _ func() error) error {
	w.mu.Lock()
	if w.rows[w.table] == nil {
		w.rows[w.table] = map[string]string{}
	}
	rows := w.rows[w.table]
	for _, c := range b.Changes {
		delete(rows, c.PK[0].Value.Text)
		if c.Op == dispatcher.OpUpsert {
			rows[c.PK[0].Value.Text] = c.Columns[slices.IndexFunc(c.Columns, func(c dispatcher.Column) bool { return c.Name == "v" })].Value.Text
		}
	}
	w.resume[w.table] = b.Resume
	if len(b.Changes) > 0 { // like a sink that stores no stage
		w.resume[w.table] = fsm.Position{TS: b.Resume.TS, Stage: fsm.StageRows}
	}
	n := len(rows)
	w.mu.Unlock()
	return w.onWrite(n)
}

func (w plainWriter) WriteDDL(ctx context.Context, ddl dispatcher.DDL, allow func() error) (bool, error) {
	c := &ddl.Change
	if ddl.Statement != "" && (c.Kind == schema.KindUnsupported || c.Kind == schema.KindNothing) {
		return w.RowsOnly.WriteDDL(ctx, ddl, allow)
	}
	if ddl.Key.Position.Stage == fsm.StageSyncPoint {
		w.onSync()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if ddl.Key.Position.Stage == fsm.StageSyncPoint {
		w.syncPoints[ddl.Key.Position.TS] = w.rows["a"]["1"]
		return false, nil
	}
	w.barriers = append(w.barriers, fmt.Sprint(c.Kind, " ", c.Tables))
	if c.Kind == schema.KindTruncate || c.Kind == schema.KindDrop {
		for _, table := range c.Tables {
			delete(w.rows, table.Name)
		}
	}
	return false, nil
}

func (plainWriter) Close() error { return nil }

type plainRig struct {
	*restoreRig
	plain *plainSink
}

func newPlainRig(t *testing.T, statements ...string) plainRig {
	r := newPgoutputRig(t, statements...)
	source, err := postgres.New(postgres.Config{})
	require.NoError(t, err)
	sink := &plainSink{
		rows: map[string]map[string]string{}, resume: map[string]fsm.Position{}, syncPoints: map[uint64]string{},
		onWrite: func(int) error { return nil }, onSync: func() {},
	}
	r.Stop()
	r.Generation = dispatcher.StartGeneration(t, r.generation, nil, source, sink)
	return plainRig{r, sink}
}

func (r plainRig) requireEqual(tables ...string) {
	r.t.Helper()
	at := r.now()
	r.exec("SELECT pg_logical_emit_message(true, 'pad', '')")
	until(r.t, "the changefeed has caught up", func() bool {
		feed := r.feed()
		require.Empty(r.t, feed.Reason, feed.Detail)
		return at.Less(feed.Watermark)
	})
	r.plain.mu.Lock()
	defer r.plain.mu.Unlock()
	for _, table := range tables {
		var have []string
		for id, v := range r.plain.rows[table] {
			have = append(have, id+" "+v)
		}
		want := r.query(r.source, "SELECT id || ' ' || v FROM "+table)
		require.Len(r.t, have, len(want), table)
		require.Equal(r.t, slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(have)), table)
	}
}

func (r plainRig) failure() fsm.Changefeed {
	until(r.t, "the changefeed has failed", func() bool { return r.feed().Status == fsm.ChangefeedIsFailed })
	return r.feed()
}

func (r plainRig) plugins() string {
	return strings.Join(r.query(r.source, "SELECT DISTINCT plugin FROM pg_replication_slots WHERE database = current_database()"), " ")
}

func TestPlainSinkRepeatsAnInterruptedCopy(t *testing.T) {
	t.Parallel()
	r := newPlainRig(t, "INSERT INTO a (v) SELECT repeat('x', 200) FROM generate_series(1, 2000)")
	reached := make(chan struct{})
	var once sync.Once
	r.plain.onWrite = func(rows int) (err error) {
		if rows > 0 {
			once.Do(func() {
				close(reached)
				err = &dispatcher.StopError{Reason: "INTERRUPTED", MayHeal: true}
			})
		}
		return err
	}
	r.createTracked()
	<-reached
	r.exec("DELETE FROM a WHERE id = 1")
	r.requireEqual("a")
}

func TestPlainSinkGetsLargeTransactionsAndSimpleSchemaChanges(t *testing.T) {
	t.Parallel()
	r := newPlainRig(t, "INSERT INTO b (v) VALUES ('old')")
	r.createTracked()
	r.requireEqual("a", "b")
	r.exec("TRUNCATE a, b", "INSERT INTO a (v) SELECT g || repeat('x', 1000) FROM generate_series(1, 20000) g",
		"ALTER TABLE b ADD COLUMN w int DEFAULT 5", "INSERT INTO b (v) VALUES ('new')",
		"CREATE TABLE c (id int PRIMARY KEY, v text); INSERT INTO c VALUES (1, 'never in the stream')")
	r.requireEqual("a", "b", "c")
	require.Equal(t, []string{"truncate [public.a public.b]", "alter table [public.b]", "create table [public.c]"}, r.plain.barriers)

	r.exec("ALTER TABLE a ADD COLUMN x int; DROP TABLE c")
	require.Equal(t, dispatcher.ReasonDDLUnsupported, r.failure().Reason)
}

func TestPlainSinkStopsWhereATableNeedsANewCopy(t *testing.T) {
	t.Parallel()
	r := newPlainRig(t, "INSERT INTO a (v) VALUES ('one')")
	r.createTracked()
	r.requireEqual("a")
	r.exec("ALTER TABLE a ALTER COLUMN v TYPE text USING upper(v)")
	for range 2 {
		feed := r.failure()
		require.Equal(t, dispatcher.ReasonCopyNeeded, feed.Reason)
		require.Contains(t, feed.Detail, "weir table drop "+r.name+" --table public.a")
		require.Empty(t, r.plain.barriers)
		r.awaitOperators()
		r.must(&fsm.ResumeChangefeed{Name: r.name})
	}

	r.failure()
	r.must(&fsm.DropTables{Changefeed: r.name, Tables: []fsm.TableRef{{Schema: "public", Name: "a"}}})
	r.awaitOperators()
	r.must(&fsm.ResumeChangefeed{Name: r.name})
	r.requireEqual("b")
	r.must(&fsm.AddTables{Changefeed: r.name, Start: r.now(), Tables: []fsm.TableSpec{{Schema: "public", Name: "a"}}})
	r.requireEqual("a", "b")
}

func TestPlainSinkGetsNoSyncPointWithLaterRows(t *testing.T) {
	t.Parallel()
	const every = 1 << 16
	r := newPlainRig(t, "DROP TABLE a",
		"CREATE TABLE a (id int PRIMARY KEY, n int, v text GENERATED ALWAYS AS (n::text) STORED)", "INSERT INTO a VALUES (1, 0)")
	var changedAt []fsm.Position // a position after each update
	update := func() {
		r.exec("UPDATE a SET n = n + 1")
		changedAt = append(changedAt, r.now())
		r.exec(fmt.Sprintf("SELECT pg_logical_emit_message(true, 'pad', repeat('x', %d))", 3*every))
	}
	backlog := func(start func()) {
		for range 3 {
			update()
		}
		start()
		r.requireEqual("a")
	}
	anchor, err := postgres.CreateTrackedSlot(t.Context(), r.uri, r.slot, postgres.Setup{}, nil)
	require.NoError(t, err)
	backlog(func() { // the copy is newer than these sync points
		r.must(&fsm.CreateChangefeed{
			Name: r.name, Source: r.uri, Sink: "plain:", SinkFenced: true, Start: anchor.Start, SyncPointEvery: every,
			Tables: []fsm.TableSpec{{Schema: "public", Name: "a"}},
		})
	})
	r.must(&fsm.PauseChangefeed{Name: r.name})
	r.awaitOperators()
	backlog(func() { r.must(&fsm.ResumeChangefeed{Name: r.name}) }) // the lookups are
	update()
	r.requireEqual("a")

	r.plain.mu.Lock()
	defer r.plain.mu.Unlock()
	require.Contains(t, slices.Collect(maps.Values(r.plain.syncPoints)), "7", "the sync points go on once the table has caught up")
	for ts, value := range r.plain.syncPoints {
		// The next update begins after the padding, which is longer than the interval.
		n, err := strconv.Atoi(value)
		require.NoError(t, err)
		if n > 1 {
			require.Greater(t, ts, changedAt[n-2].TS+3*every, "the sync point is before update %d", n)
		}
	}
}

// Release 0.7.0 gave a custom sink a wal2json anchor, although its URI named no plug-in.
func TestPlainSinkGetsNoRowOfANewTableDuringASyncPoint(t *testing.T) {
	t.Parallel()
	const every = 1 << 16
	r := newPlainRig(t, "DROP TABLE a", "CREATE TABLE a (id int PRIMARY KEY, v text)", "CREATE TABLE late (id int PRIMARY KEY, v text)",
		"INSERT INTO late VALUES (1, 'newer')")
	var isArmed atomic.Bool
	writing, finish := make(chan struct{}), make(chan struct{})
	r.plain.onSync = func() {
		if isArmed.Swap(false) {
			close(writing)
			<-finish
		}
	}
	endSyncPoint := sync.OnceFunc(func() { close(finish) })
	defer endSyncPoint()
	anchor, err := postgres.CreateTrackedSlot(t.Context(), r.uri, r.slot, postgres.Setup{}, nil)
	require.NoError(t, err)
	r.must(&fsm.CreateChangefeed{
		Name: r.name, Source: r.uri, Sink: "plain:", SinkFenced: true, Start: anchor.Start, SyncPointEvery: every,
		Tables: []fsm.TableSpec{{Schema: "public", Name: "a"}},
	})
	pad := func() { r.exec(fmt.Sprintf("SELECT pg_logical_emit_message(true, 'pad', repeat('x', %d))", 2*every)) }
	pad()
	r.requireEqual("a")
	isArmed.Store(true)
	pad()
	<-writing

	r.must(&fsm.AddTables{Changefeed: r.name, Start: r.now(), Tables: []fsm.TableSpec{{Schema: "public", Name: "late"}}})
	until(t, "the copy waits for the sync point", func() bool {
		r.plain.mu.Lock()
		defer r.plain.mu.Unlock()
		require.Empty(t, r.plain.rows["late"])
		return len(r.query(r.source, `SELECT pid::text FROM pg_locks JOIN pg_stat_activity USING (pid)
			WHERE NOT granted AND datname = current_database() AND query LIKE '%sync point of%'`)) > 0
	})
	endSyncPoint()
	r.requireEqual("a", "late")
}

func TestPlainSinkKeepsItsWal2jsonAnchorUntilItIsMigrated(t *testing.T) {
	t.Parallel()
	r := newPlainRig(t, "INSERT INTO a (v) VALUES ('copied')")
	r.create("a", "b")
	r.requireEqual("a")
	r.restart()
	r.exec("INSERT INTO a (v) VALUES ('streamed')")
	r.requireEqual("a")
	require.Equal(t, "wal2json", r.plugins())

	r.must(&fsm.PauseChangefeed{Name: r.name})
	r.awaitOperators()
	r.exec("INSERT INTO a (v) VALUES ('before')")
	require.NoError(t, postgres.Migrate(t.Context(), r.uri, r.slot, []dispatcher.TableName{{Name: "a"}, {Name: "b"}}, nil))
	r.exec("INSERT INTO a (v) VALUES ('after')")
	r.must(&fsm.ResumeChangefeed{Name: r.name})
	r.requireEqual("a")
	require.Contains(t, r.plugins(), "pgoutput")
}

func TestPlainSinkWithoutAnAnchorGetsTheNamedPlugin(t *testing.T) {
	for option, want := range map[string]string{"": "pgoutput", "&plugin=wal2json": "wal2json"} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			r := newPlainRig(t, "INSERT INTO a (v) VALUES ('copied')")
			r.must(&fsm.CreateChangefeed{
				Name: r.name, Source: r.uri + option, Sink: "plain:", SinkFenced: true, Tables: []fsm.TableSpec{{Schema: "public", Name: "a"}},
			})
			r.requireEqual("a")
			require.Equal(t, want, r.plugins())
		})
	}
}
