//go:build full

package postgres

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// place begins the start of a placement of table t, up to its claim.
func (s *server) place(start fsm.Position) dispatcher.SourceSpec {
	spec := s.spec("t", start)
	spec.Tracked = &dispatcher.Tracked{}
	var err error
	spec.Timeline, err = s.source.Timeline(s.t.Context(), spec)
	require.NoError(s.t, err)
	return spec
}

// awaitStreams returns the names of the temporary slots, once there are n.
func (s *server) awaitStreams(n int) (names []string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		names = nil
		for _, slot := range s.slots() {
			if slot.Temporary {
				names = append(names, slot.Name)
			}
		}
		return len(names) == n
	}, 20*time.Second, 10*time.Millisecond)
	return names
}

func TestATriggerCheckServesOnlyThePlacementsThatBeganBeforeIt(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	start := s.beginTracked("t")
	first, second, third := s.place(start), s.place(start), s.place(start)
	requireRejected := func(spec dispatcher.SourceSpec, why string) {
		_, err := s.source.Open(t.Context(), spec)
		var stop *dispatcher.StopError
		require.ErrorAs(t, err, &stop, why)
		require.Equal(t, ReasonNoEventTrigger, stop.Reason, why)
	}
	s.open(first)
	s.exec("ALTER EVENT TRIGGER weir_tables DISABLE")
	s.open(second) // it makes no check of its own
	requireRejected(s.place(start), "a later placement")
	requireRejected(third, "a check has failed meanwhile")

	s.exec("ALTER EVENT TRIGGER weir_tables ENABLE ALWAYS")
	s.open(s.place(start))
	s.exec("ALTER EVENT TRIGGER weir_tables DISABLE")
	requireRejected(second, "a placement's second reader")
}

// endlessTimers makes timers that do not fire during a test.
type endlessTimers struct{ clock.SystemTimers }

func (e endlessTimers) NewTimer(time.Duration) clock.Timer { return e.SystemTimers.NewTimer(time.Hour) }

func (s *server) prepareRead(ctx context.Context, spec dispatcher.SourceSpec) (done chan struct{}) {
	done = make(chan struct{})
	go func() {
		defer close(done)
		s.source.PrepareRead(ctx, spec)
	}()
	return done
}

func TestTheFirstReaderTakesThePreparedStream(t *testing.T) {
	s := newServer(t)
	s.source.cfg.Timers = endlessTimers{}
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	spec := s.place(s.beginTracked("t"))
	s.exec("INSERT INTO t VALUES (1)")
	s.awaitStreams(0)
	done := s.prepareRead(t.Context(), spec)
	prepared := s.awaitStreams(1)
	s.source.PrepareRead(t.Context(), spec) // returns, because a stream is being offered
	s.open(spec).until("upsert 1")
	<-done
	s.source.PrepareRead(t.Context(), spec) // returns, because a stream is running
	require.Equal(t, prepared, s.awaitStreams(1))
}

func TestAPreparedStreamEndsWithItsPlacementOrItsOffer(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	spec := s.place(s.beginTracked("t"))
	s.open(spec) // keeps the changefeed's count of streams, and joins none
	s.source.PrepareRead(t.Context(), spec)
	s.awaitStreams(0)
	r := s.open(spec)
	for _, u := range s.source.upstreams {
		require.Empty(t, u.sessions)
		u.cfg.Timers = endlessTimers{}
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := s.prepareRead(ctx, spec)
	s.awaitStreams(1)
	cancel()
	<-done
	s.awaitStreams(0)
	s.exec("INSERT INTO t VALUES (1)")
	r.until("upsert 1")
}

func TestThePlainQueryAgreesWithTheFullOne(t *testing.T) {
	s := newServer(t)
	s.exec(`CREATE TYPE mood AS ENUM ('ok');
		CREATE TABLE plain (id int PRIMARY KEY, v varchar(3)[], g int GENERATED ALWAYS AS (id) STORED);
		CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (plain);
		CREATE TABLE other_identity (id int PRIMARY KEY, u int NOT NULL UNIQUE);
		ALTER TABLE other_identity REPLICA IDENTITY USING INDEX other_identity_u_key;
		CREATE TABLE root (id int PRIMARY KEY) PARTITION BY LIST (id);
		CREATE TABLE part PARTITION OF root DEFAULT;
		CREATE TABLE typed (id int PRIMARY KEY, m mood[]);
		CREATE TABLE candidate (u int NOT NULL UNIQUE);
		CREATE TABLE indexed (u int NOT NULL UNIQUE);
		ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_u_key`)
	loc, err := parseURI(s.uri)
	require.NoError(t, err)
	for name, queries := range map[string]int{
		"plain": 1, "heir": 1, "other_identity": 1, "root": 1, "part": 2, "typed": 2, "candidate": 2, "indexed": 2,
	} {
		require.NoError(t, loc.withConn(t.Context(), "compare", func(conn *pgconn.PgConn) error {
			ref := fsm.TableRef{Schema: "public", Name: name}
			got, err := readTable(t.Context(), conn, ref)
			require.NoError(t, err)
			require.Len(t, conn.CustomData(), queries, "statements prepared for %s", name)
			want, err := queryTable(t.Context(), conn, fullTableQuery, ref)
			require.Equal(t, want, got, name)
			return err
		}))
	}
}

func TestAStreamLooksUpNoTypeThatTheDefinitionHas(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v varchar(3)[])")
	r := s.openTracked("t", s.beginTracked("t"))
	s.exec("INSERT INTO t VALUES (1)")
	r.until("upsert 1")
	for _, u := range s.source.upstreams {
		u.typeNames.Range(func(_, name any) bool {
			t.Errorf("type %s has been looked up", name)
			return true
		})
	}
}

func TestCallsShareASessionWhileConnectionsAreKept(t *testing.T) {
	s := newServer(t)
	loc, err := parseURI(s.uri)
	require.NoError(t, err)
	session := func() (pid uint32) {
		require.NoError(t, loc.query(t.Context(), "identify", func(conn *pgconn.PgConn) error {
			pid = conn.PID()
			return nil
		}))
		return pid
	}
	release := s.source.KeepConnections(s.uri)
	kept := session()
	require.Equal(t, kept, session())
	release()
	require.NotEqual(t, kept, session())
}
