package dispatcher

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

// fenceKind is how a node loses its lease.
type fenceKind uint8

const (
	lapse  fenceKind = iota // acks stop for a while; the incarnation survives
	expire                  // the cluster expires the incarnation; a new one begins
	stall                   // an ack reveals a paused clock; a new incarnation begins
	fenceKinds
)

func (k fenceKind) String() string { return [...]string{"lapse", "expire", "stall"}[k] }

// fencing repeatedly fences one node and lets it recover.
type fencing struct {
	*rig
	rng            *rand.Rand
	breakpoints    *breakpoints
	epoch          fsm.Epoch
	idleGoroutines int // goroutines of an idle node
}

// The node is fenced while each dispatcher is blocked at some point of its lifecycle. Violations are: a side effect outside
// the lease or after the incarnation, use of a partly opened writer, a writer closed twice or never, a Close that waits for
// another, a report from an ended incarnation, and a leaked goroutine.
func TestRepeatedFencingLeaksNothing(t *testing.T) {
	const cycles = 180 // each combination three times
	rng := rand.New(rand.NewPCG(seeded(t), 0))
	synctest.Test(t, func(t *testing.T) {
		f := &fencing{rng: rng, breakpoints: &breakpoints{all: make(map[string]*breakpoint)}, epoch: 50}
		f.rig = newRig(t, newWorld(), func(c *Config) {
			c.Sinks, c.Sources = f.breakpoints.sink, f.breakpoints.source
			c.Limits.CloseBound = time.Hour // the hangs in this test are deliberate
		})
		pass(time.Second)
		f.idleGoroutines, _ = bubbleGoroutines()
		for i := range cycles {
			kind, at, ignoresContext := fenceKind(i%int(fenceKinds)), moment(i/int(fenceKinds)%int(moments)), i/30%2 == 1
			f.cycle(kind, at, ignoresContext)
			require.False(t, t.Failed(), "cycle %d: %v, %v, ignores context %v", i, kind, at, ignoresContext)
		}
		require.NoError(t, f.stop())
		require.Empty(t, f.aborted())
	})
}

// cycle fences the node once, with one dispatcher at the given point, one whose Close hangs, and others at random points.
func (f *fencing) cycle(kind fenceKind, at moment, ignoresContext bool) {
	f.t.Helper()
	hanging := f.breakpoint(1, inClose, true)
	all := []*breakpoint{hanging, f.breakpoint(2, at, ignoresContext)}
	for id := range fsm.DispatcherID(f.rng.IntN(3)) {
		all = append(all, f.breakpoint(3+id, beforeOpen+moment(f.rng.IntN(int(moments-beforeOpen))), f.rng.IntN(2) == 0))
	}
	f.place(all)
	if kind == lapse {
		f.lapse(all)
	} else {
		f.lose(kind, all)
	}
	for _, s := range all {
		s.change(func() {
			require.Empty(f.t, s.wrongs)
			require.Equal(f.t, s.opens, s.closes, "%v: every writer is closed once", s)
			require.Equal(f.t, s.reads, s.readEnd, "%v: every reader is closed once", s)
		})
	}
	require.Zero(f.t, f.node.Status().Ranges)
	require.Empty(f.t, f.node.Status().Dispatchers)
	f.checkLeaks()
}

func (f *fencing) breakpoint(id fsm.DispatcherID, at moment, ignoresContext bool) *breakpoint {
	f.epoch++
	s := newBreakpoint(id, f.epoch, at, ignoresContext, f.leader.leaseEnd)
	f.breakpoints.set(s)
	return s
}

// place starts the dispatchers and waits until each reaches its breakpoint.
func (f *fencing) place(all []*breakpoint) {
	f.t.Helper()
	for _, s := range all {
		if s.at != atGate {
			f.leader.order(s.order())
		}
	}
	pass(400 * time.Millisecond)
	for _, s := range all[1:] {
		if s.at == inClose {
			f.leader.order(stopOrder(s.id, s.epoch))
		}
	}
	pass(100 * time.Millisecond)
	for _, s := range all[1:] {
		s.change(func() { require.Equal(f.t, s.at != atGate, s.held, "%v has not reached its breakpoint", s) })
	}
}

// closeGate withholds acks until the gate closes, then orders the dispatchers that are to block at the gate.
func (f *fencing) closeGate(all []*breakpoint) {
	f.t.Helper()
	f.leader.set(func() { f.leader.acks = false })
	pass(testLease + 100*time.Millisecond)
	require.Equal(f.t, fence.Closed, f.node.Status().Lease.State)
	for _, s := range all {
		if s.at == atGate {
			f.orderUntilDelivered(s)
		}
	}
	pass(time.Duration(f.rng.IntN(1000)) * time.Millisecond)
}

// orderUntilDelivered retransmits a start order until a session delivers it.
func (f *fencing) orderUntilDelivered(s *breakpoint) {
	f.t.Helper()
	for range 100 {
		f.leader.order(s.order())
		synctest.Wait()
		if slices.ContainsFunc(f.node.Status().Dispatchers, func(w WorkerStatus) bool { return w.Epoch == s.epoch }) {
			return
		}
		pass(10 * time.Millisecond)
	}
	require.Fail(f.t, "the order does not arrive")
}

// lapse lets the lease lapse. Every dispatcher must resume afterwards.
func (f *fencing) lapse(all []*breakpoint) {
	f.t.Helper()
	inc := f.node.Status().Incarnation
	f.closeGate(all)
	late := f.release(all[1:], 2) // some before the gate opens again, some after
	f.leader.set(func() { f.leader.acks = true })
	pass(time.Second)
	f.release(late, 1)
	pass(time.Second)
	require.Equal(f.t, inc, f.node.Status().Incarnation, "a lapse does not end the incarnation")
	for _, s := range all {
		if s.at == inClose && s != all[0] {
			continue // it was stopped before
		}
		require.Equal(f.t, justRunning, f.leader.kinds(s.id, s.epoch), "%v", s)
		s.change(func() {
			require.Equal(f.t, uint64(20), s.resume.TS, "%v: everything is written", s)
			require.True(f.t, slices.IsSorted(s.written) && len(slices.Compact(slices.Clone(s.written))) == len(s.written),
				"%v: nothing is written twice: %v", s, s.written)
		})
	}
	for _, s := range all {
		f.leader.order(stopOrder(s.id, s.epoch))
	}
	pass(time.Second)
	f.onlyOneHangs(all)
	for _, s := range all {
		require.Equal(f.t, ranStopped, f.leader.kinds(s.id, s.epoch), "%v", s)
	}
}

// lose ends the incarnation, which must have no further effect.
func (f *fencing) lose(kind fenceKind, all []*breakpoint) {
	f.t.Helper()
	if all[1].at == atGate {
		f.closeGate(all)
	}
	old := f.node.Status().Incarnation
	first := f.node.runtime.Current()
	f.end(kind)
	before := f.reports(all)
	for _, s := range all {
		s.change(func() { s.over = true })
	}
	late := f.breakpoint(9, running, false)
	first.ApplyOrders(session.Orders{Term: 99, Index: 1 << 40, Orders: []fsm.Order{late.order()}}) // a delayed message
	first.Lock()
	require.NotContains(f.t, first.Table().List(), pairOf(late.id, late.epoch), "nothing is registered any more")
	first.Unlock()
	f.leader.set(func() { f.leader.acks = true })
	pass(400 * time.Millisecond)
	require.Greater(f.t, f.node.Status().Incarnation, old, "nothing delays the next incarnation")
	require.Empty(f.t, f.node.Status().Dispatchers, "it owns nothing")
	f.release(f.release(all[1:], 2), 1)
	pass(100 * time.Millisecond)
	f.onlyOneHangs(all)
	require.Equal(f.t, before, f.reports(all), "an ended incarnation reports nothing")
	require.Zero(f.t, late.sinkLookups, "an ended incarnation starts nothing")
}

// end ends the incarnation, retrying in the next session if the current one is broken.
func (f *fencing) end(kind fenceKind) {
	f.t.Helper()
	gate := f.node.runtime.Current().Gate
	if kind == stall {
		f.leader.set(func() { f.leader.acks = false })
		pass(250 * time.Millisecond)
	}
	for range 100 {
		if kind == stall {
			f.clock.Stall() // the virtual machine is paused together with its clock
			f.leader.send(session.FromLeader{Ack: &session.Ack{
				Seq: f.leader.heartbeat().Seq, Term: f.leader.term, Index: 1, ElapsedNS: uint64(time.Hour),
			}})
			f.clock.Resume()
		} else {
			f.leader.fence()
		}
		synctest.Wait()
		if gate.State().State == fence.Fenced {
			return
		}
		pass(10 * time.Millisecond)
	}
	require.Fail(f.t, "the incarnation does not end")
}

// release unblocks one in n of the held dispatchers, at different times, and returns the rest.
func (f *fencing) release(held []*breakpoint, n int) (rest []*breakpoint) {
	for _, s := range held {
		if f.rng.IntN(n) != 0 {
			rest = append(rest, s)
			continue
		}
		pass(time.Duration(f.rng.IntN(100)) * time.Millisecond)
		close(s.free)
	}
	synctest.Wait()
	return rest
}

// onlyOneHangs checks that every writer but the first is closed, and then unblocks the first.
func (f *fencing) onlyOneHangs(all []*breakpoint) {
	f.t.Helper()
	for i, s := range all {
		s.change(func() {
			if i == 0 {
				require.Equal(f.t, [2]int{1, 0}, [2]int{s.opens, s.closes}, "its closer hangs")
			} else {
				require.Equal(f.t, s.opens, s.closes, "%v: its writer waits for another one's closer", s)
			}
		})
	}
	require.Equal(f.t, 1, f.node.Status().Ranges)
	close(all[0].free)
	pass(100 * time.Millisecond)
}

func (f *fencing) reports(all []*breakpoint) (out [][]fsm.ReportKind) {
	for _, s := range all {
		out = append(out, f.leader.kinds(s.id, s.epoch))
	}
	return out
}

// checkLeaks checks for leaked goroutines.
func (f *fencing) checkLeaks() {
	f.t.Helper()
	count, stacks := bubbleGoroutines()
	require.LessOrEqual(f.t, count, f.idleGoroutines, "%s", stacks)
}

// bubbleGoroutines counts the test's goroutines by their stacks, because the runtime's count sometimes includes its own.
func bubbleGoroutines() (int, string) {
	buf := make([]byte, 1<<20)
	stacks := string(buf[:runtime.Stack(buf, true)])
	return strings.Count(stacks, "synctest bubble"), stacks
}
