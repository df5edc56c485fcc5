package dispatcher

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// barrierWorld is a cluster that replicates an upstream with schema changes and sync points.
type barrierWorld struct {
	t       *testing.T
	rng     *rand.Rand
	c       *smallCluster
	up      *upstream
	down    *downstream
	members map[fsm.NodeName]*member
	every   uint64
}

// seeded returns the seed, and logs how to reproduce the run.
func seeded(t *testing.T) uint64 {
	t.Helper()
	seed := testflag.Seed()
	t.Logf("seed %d; rerun: go test ./dispatcher -run '^%s$' -seed %d", seed, t.Name(), seed)
	return seed
}

func newBarrierWorld(t *testing.T, rng *rand.Rand, transactions int, every uint64) *barrierWorld {
	t.Helper()
	up := newUpstream(rng, "p", "q")
	for range transactions {
		up.write()
		if rng.IntN(12) == 0 {
			up.change()
		}
	}
	up.end()
	up.slow = 20 * time.Millisecond
	x := &barrierWorld{
		t: t, rng: rng, c: newSmallCluster(t), up: up, down: newDownstream(up, rand.New(rand.NewPCG(rng.Uint64(), 1)), "p", "q"), every: every,
		members: map[fsm.NodeName]*member{},
	}
	keys := []string{"h", "q"}
	if rng.IntN(2) == 0 { // enough for aggregate reports
		for keys = nil; len(keys) < 25; {
			keys = append(keys, string(rune('b'+len(keys))))
		}
	}
	v := x.c.do(&fsm.CreateChangefeed{
		Name: "feed", Source: "fake:src", Sink: "fake:sink", SinkFenced: true, SyncPointEvery: every,
		Tables: []fsm.TableSpec{{Schema: "public", Name: "p", SplitKeys: keys}, {Schema: "public", Name: "q"}},
	})
	require.Equal(t, fsm.Accepted, v.Reason)
	for _, name := range []fsm.NodeName{"n1", "n2", "n3"} {
		x.members[name] = x.c.join(name, nil, func(cfg *Config) {
			cfg.Sources = func(string) (Source, error) { return up, nil }
			cfg.Sinks = func(string) (Sink, error) { return x.down, nil }
			cfg.Limits.Retries = 20
			cfg.Limits.BackoffMin, cfg.Limits.BackoffMax = 10*time.Millisecond, 50*time.Millisecond
		})
	}
	return x
}

// done reports whether the sink and the watermark have caught up, all barriers are passed, and all dispatchers are placed.
func (x *barrierWorld) done() bool {
	view := x.c.View()
	for feed := range view.Changefeeds() {
		for range view.Barriers(feed.ID) {
			return false
		}
		if feed.Watermark != rowsAt(x.up.ts) {
			return false
		}
	}
	if !x.c.allRun() {
		return false
	}
	idle := 0
	for _, m := range x.members {
		for _, s := range m.node.Status().Dispatchers {
			if s.Phase != PhaseRunning || !s.Idle {
				return false
			}
			idle++
		}
	}
	return idle == len(x.c.owners())
}

// settle waits for convergence after faults have stopped. It decides barriers with an unknown outcome as a user would.
func (x *barrierWorld) settle() {
	x.t.Helper()
	x.heal()
	for range 600 {
		if x.done() {
			return
		}
		x.decide()
		pass(200 * time.Millisecond)
	}
	view := x.c.View()
	for feed := range view.Changefeeds() {
		x.t.Logf("changefeed: %+v", feed)
		for b := range view.Barriers(feed.ID) {
			x.t.Logf("open: %v %v %q, permission %d of %d", b.Key.At, b.Status, b.Spec.Statement, b.Permission, b.Writer)
			for row := range view.BarrierMissing(b) {
				x.t.Logf("missing: %+v", row)
			}
		}
	}
	for name, m := range x.members {
		s := m.node.Status()
		x.t.Logf("%s: %v %v", name, s.Lease.State, s.Session)
		for _, d := range s.Dispatchers {
			x.t.Logf("%s: %+v", name, d)
		}
	}
	require.FailNow(x.t, "the events did not end", "owners %v", x.c.owners())
}

func (x *barrierWorld) heal() {
	for _, m := range x.members {
		m.netLink.set(false, false)
		m.netLink.lose(0)
	}
	x.down.fail(false)
}

func (x *barrierWorld) decide() {
	view := x.c.View()
	for feed := range view.Changefeeds() {
		if feed.Status != fsm.ChangefeedRunning {
			x.c.do(&fsm.ResumeChangefeed{Name: feed.Name})
		}
		for b := range view.Barriers(feed.ID) {
			if b.Status == fsm.BarrierUndecided {
				x.c.do(&fsm.DecideBarrier{Key: b.Key, Permission: b.Permission, Decision: fsm.DecideWriteAgain})
			}
		}
	}
}

// check compares the replica with the upstream, and checks how often each barrier took effect.
func (x *barrierWorld) check() {
	x.t.Helper()
	x.down.mu.Lock()
	defer x.down.mu.Unlock()
	require.Empty(x.t, x.down.violations)
	ddl, sync := x.up.events(x.every)
	want := map[fsm.Position]int{}
	for _, at := range append(ddl, sync...) {
		want[at] = 1
	}
	require.Equal(x.t, want, x.down.records, "each event takes effect once")
	require.Equal(x.t, x.up.before(fsm.At(x.up.ts)), x.down.rows)
}

func (x *barrierWorld) finish() {
	x.t.Helper()
	for name, m := range x.members {
		m.cancel()
		require.NoError(x.t, <-m.result, fmt.Sprint(name))
	}
	x.c.finish()
}

// fault injects one random fault.
func (x *barrierWorld) fault() {
	names := slices.Sorted(maps.Keys(x.members))
	m := x.members[names[x.rng.IntN(len(names))]]
	switch x.rng.IntN(12) {
	case 0:
		m.netLink.set(true, false)
	case 1:
		m.netLink.set(false, true)
	case 2, 3:
		m.netLink.set(false, false)
	case 4, 5:
		x.c.do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: x.someDispatcher().ID, FromAny: true, To: m.name})
	case 6:
		x.c.do(&fsm.FenceNode{Node: m.name, Why: "test"})
	case 7, 8:
		x.split()
	case 9:
		x.merge()
	case 10:
		x.c.do(&fsm.PauseChangefeed{Name: "feed"})
	case 11:
		m.netLink.lose(x.rng.IntN(50))
	}
	x.decide()
	x.checkWatermark()
}

// checkWatermark checks that the sink has all rows and barriers up to the watermark.
func (x *barrierWorld) checkWatermark() {
	x.t.Helper()
	feed, _ := x.c.View().Changefeed("feed")
	x.down.holds(feed.Watermark)
	ddl, sync := x.up.events(x.every)
	x.down.mu.Lock()
	defer x.down.mu.Unlock()
	for _, at := range append(ddl, sync...) {
		if !feed.Watermark.Less(at) {
			require.Equal(x.t, 1, x.down.records[at], "the watermark is at %v, event %v", feed.Watermark, at)
		}
	}
	require.Empty(x.t, x.down.violations)
}

func (x *barrierWorld) someDispatcher() fsm.Dispatcher {
	rows := slices.Collect(x.c.View().Dispatchers())
	return rows[x.rng.IntN(len(rows))]
}

func (x *barrierWorld) split() {
	row := x.someDispatcher()
	at := string(rune('b' + x.rng.IntN(24)))
	if row.Span.Start < at && (row.Span.End == "" || at < row.Span.End) {
		x.c.do(&fsm.AdmitOperator{
			Op: fsm.OpSplit, Dispatcher: row.ID, Spans: []fsm.Span{{Start: row.Span.Start, End: at}, {Start: at, End: row.Span.End}},
		})
	}
}

func (x *barrierWorld) merge() {
	view := x.c.View()
	row := x.someDispatcher()
	for next := range view.DispatchersOfTable(row.Table) {
		if row.Span.End != "" && next.Span.Start == row.Span.End {
			x.c.do(&fsm.AdmitOperator{Op: fsm.OpMerge, Sources: []fsm.DispatcherID{row.ID, next.ID}})
			return
		}
	}
}

func TestBarriersCompleteWithoutFaults(t *testing.T) {
	seed := seeded(t)
	for round := range 3 {
		synctest.Test(t, func(t *testing.T) {
			x := newBarrierWorld(t, rand.New(rand.NewPCG(seed, uint64(round))), 120, 50)
			x.settle()
			x.check()
			require.Zero(t, x.down.repeated, "no barrier is written twice")
			x.finish()
			noOverlap(t, x.members)
		})
	}
}

func TestBarriersTakeEffectOnceAndInOrderUnderRandomFaults(t *testing.T) {
	seed := seeded(t)
	repeated, handovers := 0, 0
	for round := range 6 {
		synctest.Test(t, func(t *testing.T) {
			t.Logf("round %d", round)
			x := newBarrierWorld(t, rand.New(rand.NewPCG(seed, uint64(round))), 250, 60)
			x.down.fail(true)
			pass(time.Second)
			for range 40 {
				x.fault()
				pass(time.Duration(x.rng.IntN(500)) * time.Millisecond)
			}
			x.settle()
			x.check()
			x.finish()
			handovers += noOverlap(t, x.members)
			repeated += x.down.repeated
		})
	}
	t.Logf("%d handovers, %d barrier writes deduplicated", handovers, repeated)
	require.Greater(t, handovers, 20)
}
