//go:build full

package postgres

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// untilStop reads until the reader fails.
func (r *testReader) untilStop() *dispatcher.StopError {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 20*time.Second)
	defer cancel()
	for {
		if _, err := r.Next(ctx); err != nil {
			return stopOf(r.t, err)
		}
	}
}

func TestStartBeyondTheWAL(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	now, err := Now(t.Context(), s.uri)
	require.NoError(t, err)
	require.NoError(t, CheckStart(t.Context(), s.uri, now))
	beyond := fsm.Position{TS: now.TS + 1<<40}
	require.Equal(t, ReasonBeyondWAL, stopOf(t, CheckStart(t.Context(), s.uri, beyond)).Reason)
	rejected := func(spec dispatcher.SourceSpec) {
		_, err := s.source.Open(t.Context(), spec)
		require.Equal(t, ReasonBeyondWAL, stopOf(t, err).Reason)
		require.False(t, stopOf(t, err).MayHeal)
	}
	rejected(s.spec("t", beyond))
	rejected(s.spec("", beyond))
	require.Empty(t, s.slots())

	sinkAhead := s.spec("t", s.begin())
	sinkAhead.Written = beyond
	rejected(sinkAhead)
	rejected(s.spec("t", fsm.At(beyond.TS)))
}

func TestRowSecurityPreventsTheCopyOnly(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)", "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
		"CREATE ROLE tenant LOGIN REPLICATION", "GRANT SELECT ON t TO tenant")
	t.Cleanup(func() { s.exec("DROP OWNED BY tenant", "DROP ROLE tenant") })
	uri, err := url.Parse(s.uri)
	require.NoError(t, err)
	uri.User = url.User("tenant")
	spec := s.spec("t", s.begin())
	spec.URI = uri.String()
	require.Equal(t, ReasonRowSecurity, s.open(spec).untilStop().Reason)
	tables, err := Survey(t.Context(), spec.URI)
	require.NoError(t, err)
	require.Equal(t, ReasonRowSecurity, tables[0].Reason)

	s.exec("INSERT INTO t VALUES (2)", "DELETE FROM t WHERE id = 2")
	follow := spec
	follow.Start.Stage = fsm.StageRows
	s.open(follow).until("delete 2")
	s.exec("ALTER ROLE tenant BYPASSRLS")
	s.open(spec).until("upsert 1")
}

func TestReplicaIdentities(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE)")
	for name, index := range map[string]string{"other": "(v)", "wider": "(id, v)", "dropped": "(id)", "same": "(id) INCLUDE (v)"} {
		s.exec("CREATE TABLE "+name+" (id int PRIMARY KEY, v int NOT NULL)", "CREATE UNIQUE INDEX "+name+"_i ON "+name+index,
			"ALTER TABLE "+name+" REPLICA IDENTITY USING INDEX "+name+"_i")
	}
	s.exec("DROP INDEX dropped_i")
	start := s.begin()
	for _, name := range []string{"deferred", "other", "wider", "dropped"} {
		_, err := s.source.Open(t.Context(), s.spec(name, start))
		require.Equal(t, ReasonTable, stopOf(t, err).Reason, name)
	}
	s.exec("INSERT INTO same VALUES (1, 2)", "DELETE FROM same")
	s.open(s.spec("same", start)).until("delete 1")
}

// The primary keys are restored before the readers open, so only the stream reveals the loss.
func TestOmittedChangesStopTheirTable(t *testing.T) {
	s := newServer(t)
	for _, name := range []string{"updated", "deleted", "fine"} {
		s.exec("CREATE TABLE "+name+" (id int PRIMARY KEY, v int)", "INSERT INTO "+name+" VALUES (1, 1)")
	}
	start := changelog.RowsAt(s.begin().TS)
	for name, statement := range map[string]string{"updated": "UPDATE updated SET v = 2", "deleted": "DELETE FROM deleted"} {
		s.exec("ALTER TABLE "+name+" DROP CONSTRAINT "+name+"_pkey", statement, "ALTER TABLE "+name+" ADD PRIMARY KEY (id)")
		require.Equal(t, ReasonTable, s.open(s.spec(name, start)).untilStop().Reason)
	}
	s.exec("DELETE FROM fine")
	s.open(s.spec("fine", start)).until("delete 1")
}

func TestSchemaChangesReachEveryTableTheyChange(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE root (id int PRIMARY KEY, v int) PARTITION BY RANGE (id)",
		"CREATE TABLE mid PARTITION OF root DEFAULT PARTITION BY RANGE (id)",
		"CREATE TABLE leaf PARTITION OF mid DEFAULT", "CREATE TABLE base (v int)", "CREATE TABLE heir (id int PRIMARY KEY) INHERITS (base)",
		"CREATE TABLE twice (id int PRIMARY KEY, v int)", "CREATE SCHEMA shop", "CREATE TABLE shop.moved (id int PRIMARY KEY)")
	start := changelog.RowsAt(s.begin().TS)
	const double = "ALTER TABLE twice ALTER v TYPE int USING v * 2"
	s.exec("ALTER TABLE root RENAME v TO w", "ALTER TABLE root DROP w", "ALTER TABLE base RENAME v TO w", "ALTER TABLE base DROP w")
	tx, err := s.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	for _, statement := range []string{double, double, "SET LOCAL search_path = shop", "ALTER TABLE moved SET SCHEMA public"} {
		_, err := tx.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	require.NoError(t, tx.Commit())

	for table, want := range map[string][]schema.Kind{
		"leaf": {schema.KindAlter, schema.KindAlter}, "heir": {schema.KindAlter, schema.KindUnsupported},
		"twice": {schema.KindAlter, schema.KindAlter},
	} {
		s.exec("INSERT INTO " + table + " (id) VALUES (1)")
		r := s.open(s.spec(table, start))
		r.until("upsert")
		var kinds []schema.Kind
		for _, tx := range r.seen {
			if tx.Event != nil {
				kinds = append(kinds, tx.Event.Change.Kind)
			}
		}
		require.Equal(t, want, kinds, table)
	}
	moved := s.spec("moved", start)
	moved.Table.Schema = "shop"
	r := s.open(moved)
	r.until("event ALTER TABLE moved SET SCHEMA")
	rename := r.seen[len(r.seen)-1].Event.Spec.Rename
	require.Equal(t, []fsm.TableRename{{From: moved.Table.Ref(), To: fsm.TableRef{Schema: "public", Name: "moved"}}}, rename)
}

func TestAStalledChangefeedKeepsItsReplayWindow(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	r := s.openTracked("t", s.beginTracked("t"))
	s.exec("INSERT INTO t VALUES (1)")
	r.until("upsert 1")
	before, watermark := s.slots()[0].Confirmed, changelog.RowsAt(r.seen[len(r.seen)-1].Position.TS)
	s.exec("INSERT INTO t VALUES (2)")

	s.inspect(inspection.Request{Running: true, Idle: true, Watermark: watermark})
	require.Equal(t, before, s.slots()[0].Confirmed, "the source has gone on, so the sink may be failing over")
	s.inspect(inspection.Request{Idle: true, Watermark: watermark})
	require.True(t, before.Less(s.slots()[0].Confirmed), "a paused changefeed releases its WAL")
}
