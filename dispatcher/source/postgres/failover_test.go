//go:build full

package postgres

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

func (s *server) integer(query string) (n uint64) {
	s.t.Helper()
	require.NoError(s.t, s.db.QueryRowContext(s.t.Context(), query).Scan(&n))
	return n
}

// requireHeld reads until the reader waits for the standby, and fails if it gets rows or a position beyond flushed. It then
// calls release, and takes the delivery that was held.
func (r *testReader) requireHeld(flushed uint64, release func()) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 20*time.Second)
	defer cancel()
	for held := false; !held; {
		var tx dispatcher.Transaction
		done := make(chan error, 1)
		go func() {
			var err error
			tx, err = r.Next(ctx)
			done <- err
		}()
		for ; len(done) == 0; time.Sleep(5 * time.Millisecond) {
			if _, _, age := r.Reader.(dispatcher.HoldReporter).ExplainHold(); age > 20*time.Millisecond {
				held = true
				release()
			}
		}
		require.NoError(r.t, <-done)
		require.True(r.t, held || (len(tx.Changes) == 0 && walNeeded(tx.Position) <= flushed), "delivered too early: %+v", tx)
		r.seen = append(r.seen, tx)
	}
}

// The test plays the standby, by advancing a physical slot.
func TestReadersWaitForSynchronizedStandbys(t *testing.T) {
	own, err := database.StartWith(t.Context(), database.Logical18, database.Options{Args: []string{"-c", "synchronized_standby_slots=near, far"}})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, own.Stop()) })
	at, err := own.Create(t.Context(), "app")
	require.NoError(t, err)
	s := serverAt(t, at)
	s.exec("SELECT pg_create_physical_replication_slot(name, true) FROM unnest('{near,far}'::name[]) AS name",
		"CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE g (id int PRIMARY KEY, v int, twice int GENERATED ALWAYS AS (2 * v) VIRTUAL)")
	s.beginTracked("t", "g")
	catchUp := func(slot string) uint64 {
		return s.integer("SELECT end_lsn - '0/0' FROM pg_replication_slot_advance('" + slot + "', pg_current_wal_flush_lsn())")
	}
	const noise = "SELECT pg_logical_emit_message(true, 'noise', '')"
	for _, test := range []struct {
		name, table, replicated, unreplicated, want string
		gaps                                        []dispatcher.Gap
		queries                                     bool
	}{
		{name: "position", table: "t", unreplicated: noise},
		{name: "transaction", table: "t", unreplicated: "INSERT INTO t VALUES (1)", want: "upsert 1"},
		{name: "page", table: "t", unreplicated: "INSERT INTO t VALUES (2)", want: "upsert 2", gaps: []dispatcher.Gap{{}}, queries: true},
		{name: "lookup", table: "g", replicated: "INSERT INTO g VALUES (1, 1)", unreplicated: "UPDATE g SET v = 2", queries: true},
	} {
		t.Log(test.name)
		spec := s.spec(test.table, fsm.At(s.integer("SELECT pg_current_wal_flush_lsn() - '0/0'")))
		s.exec(test.replicated + ";" + noise)
		flushed := catchUp("far")
		s.exec(test.unreplicated)
		committed := catchUp("near")
		spec.Tracked = &dispatcher.Tracked{Gaps: test.gaps}
		spec.Timeline, err = s.source.Timeline(t.Context(), spec)
		require.NoError(t, err)
		r := s.open(spec)
		r.requireHeld(flushed, func() {
			catchUp("near")
			catchUp("far")
		})
		if test.want != "" {
			r.until(test.want)
		}
		if test.queries {
			require.GreaterOrEqual(t, spec.Timeline.(*placementTimeline).horizon.Load(), committed)
		}
	}
}

func TestAPlacementReadsNoOtherServer(t *testing.T) {
	s := newServer(t)
	spec := s.spec("", s.beginTracked())
	spec.Tracked = &dispatcher.Tracked{}
	s.open(spec) // keeps an idle connection in the pool
	var err error
	spec.Timeline, err = s.source.Timeline(t.Context(), spec)
	require.NoError(t, err)
	spec.Timeline.(*placementTimeline).loc.server.timeline++
	_, err = s.source.Open(t.Context(), spec)
	require.ErrorIs(t, err, errOtherServer)
}

func TestAnInspectionMakesAnEarlierAnchorAFailoverSlot(t *testing.T) {
	s := newServerOf(t, database.Logical18)
	start, name := s.beginTracked(), SlotName("cluster", "feed")
	const failoverSlots = "SELECT count(*) FROM pg_replication_slots WHERE failover AND database = current_database()"
	require.EqualValues(t, 1, s.integer(failoverSlots))
	s.exec("SELECT pg_drop_replication_slot('"+name+"')", "SELECT pg_create_logical_replication_slot('"+name+"', 'pgoutput')")
	requests := []inspection.Request{{Source: s.uri, Slot: name, Watermark: start}}
	reports, err := Inspect(t.Context(), s.uri, requests, func(context.Context) error { return nil })
	require.NoError(t, err)
	require.Empty(t, reports[0].Findings)
	require.EqualValues(t, 1, s.integer(failoverSlots))
}
