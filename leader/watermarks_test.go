package leader

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func (h *harness) watermark(name string) fsm.Position {
	feed, _ := h.log.View().Changefeed(name)
	return feed.Watermark
}

// lag is how far the watermark lies behind the source.
func (h *harness) lag(name string) time.Duration {
	return time.Duration(h.position().TS-h.watermark(name).TS) * time.Millisecond
}

func (n *fakeNode) flow() { n.with(func() { n.flows = true }) }

// Watermarks follow the nodes' minima once per second, with many changefeeds per entry.
func TestWatermarksFollowTheNodes(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n1, n2 := h.join("n1"), h.join("n2")
		n1.flow()
		n2.flow()
		const feeds = 300
		for i := range feeds {
			h.feed(fmt.Sprintf("f%d", i), 2)
		}
		h.pass(5 * time.Second)
		first := h.log.View().Meta().Index // entries are numbered from 1
		h.pass(10 * time.Second)
		for i := range feeds {
			require.Less(t, h.lag(fmt.Sprintf("f%d", i)), 1500*time.Millisecond)
		}
		isCheckpoint := func(p fsm.Proposal) bool { return p.Command.Kind() == fsm.KindAdvanceCheckpoint }
		entries, commands := 0, 0
		for _, e := range h.log.Entries()[first:] {
			if first := slices.IndexFunc(e.Proposals, isCheckpoint); first >= 0 { // pending ticks may precede it
				entries++
				commands += len(e.Proposals[first:])
			}
		}
		require.InDelta(t, 20, entries, 2, "two a second, since one holds 256")
		require.InDelta(t, 10*feeds, commands, feeds)
		require.Zero(t, h.leader.Counters().CheckpointsRefused)
	})
}

// The leader shows each kind of watermark holder, and for how long it has been the holder.
func TestWatermarkHolderIsShown(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		n.flow()
		h.pass(time.Second)
		h.feed("a", 2)
		feed, _ := h.log.View().Changefeed("a")
		holder := func() WatermarkInfo {
			w, ok := h.leader.Watermark(feed.ID)
			require.True(t, ok)
			return w
		}
		h.pass(5 * time.Second)
		require.Equal(t, HolderDispatcher, holder().Holder.Kind)
		require.Equal(t, fsm.Absent, holder().Holder.Phase)
		require.InDelta(t, 4500*time.Millisecond, holder().For, float64(time.Second))
		require.Zero(t, h.watermark("a"))

		pairs := h.runAll(feed, n)
		h.pass(3 * time.Second)
		require.Equal(t, HolderNode, holder().Holder.Kind)
		require.Equal(t, n.name, holder().Holder.Node)
		require.Less(t, h.lag("a"), 1500*time.Millisecond)

		n.with(func() { n.extraSet = 1 }) // the node-wide set hash is irrelevant here
		h.pass(2 * time.Second)
		require.Less(t, h.lag("a"), 1500*time.Millisecond)
		n.with(func() { n.extraSet = 0 })

		key := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: h.position().TS + 100, Stage: fsm.StageDDL}}
		n.with(func() { n.blockedAt = &key })
		h.pass(2 * time.Second)
		rep := barrierReport(key, fsm.BarrierReportWaiting, pairs[0])
		rep.Spec = fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Schema: "public", Name: "t"}}}
		seq := n.sendBarrierReports(rep)
		h.pass(3 * time.Second)
		require.Equal(t, []fsm.Reason{fsm.ReportCounted}, n.response(seq))
		require.Equal(t, HolderBarrier, holder().Holder.Kind)
		require.Equal(t, key, holder().Holder.Barrier)
		require.Equal(t, key.Before(), h.watermark("a"))
		o, _ := h.leader.Overview()
		require.Equal(t, []WatermarkInfo{holder()}, o.Watermarks)
	})
}

// All dispatchers are blocked at a barrier that none has been able to report. The watermark must not pass it.
func TestHazard_UnreportedBarrierHoldsTheWatermark(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		n.flow()
		h.pass(time.Second)
		feed := h.syncFeed(3)
		h.runAll(feed, n)
		key := syncPoint(feed, (h.position().TS/10+100)*10)
		n.with(func() { n.blockedAt = &key })
		h.pass(10 * time.Second)
		require.Equal(t, key.Before(), h.watermark("a"))
		// The node crashes, and its dispatchers restart before the barrier.
		row := n.row()
		h.log.Do(&fsm.ExpireNode{Node: "n1", Incarnation: n.inc, ExpectTick: row.LastTick})
		h.pass(2 * time.Second)
		for id := range fsm.DispatcherID(3) {
			p := h.place(id+1, h.join("n2").name)
			require.True(t, h.dispatcher(p.Dispatcher).Position.Less(key.At))
			break
		}
		require.Equal(t, key.Before(), h.watermark("a"))
	})
}

// A node whose running set differs from the state's holds back the watermark until they agree.
func TestMinimumOfAnotherSetDoesNotAdvanceTheWatermark(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		n.flow()
		h.pass(time.Second)
		feed := h.syncFeed(2)
		pairs := h.runAll(feed, n)
		h.pass(3 * time.Second)
		n.with(func() {
			n.noList = true
			delete(n.set, pairs[0])
		})
		h.pass(time.Second)
		before := h.watermark("a")
		h.pass(5 * time.Second)
		require.Equal(t, before, h.watermark("a"))
		w, _ := h.leader.Watermark(feed.ID)
		require.Equal(t, HolderSet, w.Holder.Kind)
		require.Zero(t, h.leader.Counters().CheckpointsRefused, "a checkpoint that Apply would reject is not proposed")
		n.with(func() { n.set[pairs[0]] = true })
		h.pass(2 * time.Second)
		require.Less(t, h.lag("a"), 1500*time.Millisecond)
	})
}

// Dispatchers move constantly, so few heartbeats match the state's running set. The watermark must still advance, and never
// beyond any dispatcher's written position.
func TestHazard_WatermarksAdvanceDuringADrain(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		seed := uint64(1)
		rng := rand.New(rand.NewPCG(seed, 1))
		var mu sync.Mutex
		const spans = 600
		nodes := []*fakeNode{h.join("n1"), h.join("n2"), h.join("n3")}
		h.log.hook(hooks{
			delay: func(p fsm.Proposal) time.Duration { // simulate disk latency and slow stops
				mu.Lock()
				defer mu.Unlock()
				if _, is := p.Command.(*fsm.ReportPlacements); is {
					return time.Duration(50+rng.IntN(100)) * time.Millisecond
				}
				return time.Duration(1+rng.IntN(4)) * time.Millisecond
			},
			lose: func(p fsm.Proposal) error {
				if _, is := p.Command.(*fsm.AdvanceCheckpoint); is {
					checkWritten(t, h, nodes)
				}
				return nil
			},
		})
		for _, n := range nodes {
			n.flow()
		}
		h.feed("a", spans)
		h.pass(5 * time.Second)
		policy := fsm.DefaultPolicy()
		policy.DrainAtOnce = 10
		h.log.Do(&fsm.SetPolicy{Policy: policy})
		begun := h.leader.Counters()
		for _, name := range []fsm.NodeName{"n1", "n2", "n1", "n2"} { // back and forth
			h.log.Do(&fsm.StartDrain{Node: name})
			worst := time.Duration(0)
			busy := 0
			for range 40 {
				h.pass(50 * time.Millisecond)
				worst = max(worst, h.lag("a"))
				if h.log.View().OperatorCount() > 0 {
					busy++
				}
			}
			require.Less(t, worst, 4*time.Second)
			require.Greater(t, busy, 15, "moves were under way")
			h.log.Do(&fsm.ClearDrain{Node: name})
		}
		n := h.leader.Counters()
		require.GreaterOrEqual(t, n.Checkpoints-begun.Checkpoints, uint64(6), "in eight seconds; %d were overtaken", n.CheckpointsRefused)
		require.NoError(t, h.log.View().CheckInvariants())
	}, func(c *Config) { c.Limits.BalanceMoves = 0 })
}

// checkWritten compares the watermark with the written positions on all nodes.
func checkWritten(t *testing.T, h *harness, nodes []*fakeNode) {
	t.Helper()
	view := h.log.View()
	feed, _ := view.Changefeed("a")
	for row := range view.Dispatchers() {
		written := row.Position
		for _, n := range nodes {
			p := session.Pair{Dispatcher: row.ID, Epoch: row.Epoch}
			n.with(func() {
				if row.Incarnation == n.inc && (n.held[p] || n.ending[p] || n.set[p]) {
					written = n.checkpoint(p)
				}
			})
		}
		if written.Less(feed.Watermark) {
			t.Errorf("dispatcher %d has written up to %v, and the watermark is %v", row.ID, written, feed.Watermark)
		}
	}
}

// A minimum for an older set is capped at the start position of every later addition, including those in flight.
func TestMinimumOfAnOlderSetIsCappedByLaterAdditions(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		h.pass(time.Second)
		feed := h.syncFeed(4)
		a := h.place(1, "n1")
		h.pass(time.Second)
		s := newSetHistory()
		v0 := h.log.View()
		_, hash := v0.RunningSet(feed.ID, n.inc)
		set := session.RunningSet{Changefeed: feed.ID, SetHash: hash, Minimum: fsm.At(100)}
		_, known := s.currentMinimum(set)
		require.False(t, known, "the set is unknown")
		s.record(v0, feed.ID, n.inc)
		least, known := s.currentMinimum(set)
		require.True(t, known)
		require.Equal(t, fsm.At(100), least)

		// A second placement counts as soon as its report is proposed.
		n.with(func() { n.ignoreOrders = true })
		b := h.place(2, "n1")
		rep := []fsm.PlacementReport{report(b, fsm.ReportRunning)}
		s.proposing(h.log.View(), rep)
		least, _ = s.currentMinimum(set)
		require.Equal(t, h.dispatcher(2).Position, least)
		v := h.log.Do(&fsm.ReportPlacements{Node: "n1", Incarnation: n.inc, Reports: rep})
		s.proposed(v0, h.log.View(), n.inc, rep, v.Index)
		least, _ = s.currentMinimum(set)
		require.Equal(t, h.dispatcher(2).Position, least, "the placement was added after the reported set")

		_, set.SetHash = h.log.View().RunningSet(feed.ID, n.inc)
		least, known = s.currentMinimum(set)
		require.True(t, known)
		require.Equal(t, fsm.At(100), least, "this report covers both")

		// A removal does not lower the minimum.
		h.log.Do(&fsm.ReportPlacements{Node: "n1", Incarnation: n.inc, Reports: []fsm.PlacementReport{report(a, fsm.ReportStopped)}})
		s.record(h.log.View(), feed.ID, n.inc)
		least, _ = s.currentMinimum(set)
		require.Equal(t, fsm.At(100), least)
	})
}

// An addition with an unknown outcome is kept until the outcome is known.
func TestAdditionWithAnUnknownOutcomeCounts(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		n.with(func() { n.ignoreOrders = true })
		h.pass(time.Second)
		feed := h.syncFeed(1)
		s := newSetHistory()
		a := h.place(1, "n1")
		rep := []fsm.PlacementReport{report(a, fsm.ReportRunning)}
		s.proposing(h.log.View(), rep)
		h.log.Do(&fsm.ReportPlacements{Node: "n1", Incarnation: n.inc, Reports: rep})
		after := h.log.View()
		s.record(after, feed.ID, n.inc)
		_, hash := after.RunningSet(feed.ID, n.inc)
		set := session.RunningSet{Changefeed: feed.ID, SetHash: hash, Minimum: fsm.At(50)}
		least, _ := s.currentMinimum(set)
		require.Equal(t, h.dispatcher(1).Position, least)
		s.confirmApplied(&rep[0], after.Meta().Index)
		least, _ = s.currentMinimum(set)
		require.Equal(t, fsm.At(50), least)
	})
}

// The history is bounded, and pruning never raises a minimum: no version is recorded below the floor.
func TestSetHistoryIsBounded(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		h.log.hook(noScheduler())
		n := h.join("n1")
		h.pass(time.Second)
		feed := h.syncFeed(1)
		h.place(1, "n1")
		h.pass(time.Second)
		s := newSetHistory()
		old := h.log.View()
		h.pass(time.Second)
		rep := []fsm.PlacementReport{report(session.Pair{Dispatcher: 1}, fsm.ReportRunning)}
		for i := range 3 * maxAdditions {
			view := h.log.View()
			s.proposing(view, rep)
			rep[0].Epoch = h.dispatcher(1).Epoch
			s.proposed(view, view, n.inc, rep, view.Meta().Index)
			if i%1_000 == 0 {
				h.pass(200 * time.Millisecond)
			}
		}
		require.LessOrEqual(t, len(s.added), maxAdditions)
		require.LessOrEqual(t, len(s.versions[feed.ID]), maxSetVersions)
		clear(s.versions)
		s.record(old, feed.ID, n.inc)
		require.Empty(t, s.versions[feed.ID])
	})
}

// Each watermark is sent once, and only after it is committed.
func TestTriggersNodeReceivesTheWatermark(t *testing.T) {
	inBubble(t, func(h *harness) {
		t := h.t
		n1, n2 := h.join("n1"), h.join("n2")
		n1.flow()
		n2.flow()
		h.feed("a", 2)
		h.pass(10 * time.Second)
		feed, _ := h.log.View().Changefeed("a")
		row, _ := h.log.View().Dispatcher(feed.Trigger)
		for _, n := range []*fakeNode{n1, n2} {
			releases := n.got(func(m received) bool { return m.Release != nil })
			if n.inc != row.Incarnation {
				require.Empty(t, releases)
				continue
			}
			require.Greater(t, len(releases), 5)
			for i, m := range releases {
				require.Equal(t, feed.ID, m.Release.Changefeed)
				require.False(t, feed.Watermark.Less(m.Release.Watermark))
				if i > 0 {
					require.True(t, releases[i-1].Release.Watermark.Less(m.Release.Watermark))
				}
			}
		}
	})
}
