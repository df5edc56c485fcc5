package raftnode_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

var _ raftnode.AppendObserver = (*fence.Appends)(nil)

// broken makes one server's disk misbehave on demand.
type broken struct {
	who    atomic.Pointer[fsm.ServerID]
	logs   func() error
	stable func() error
}

func (b *broken) configure(cfg *raftnode.Config) {
	id := cfg.ID
	is := func(do func() error) error {
		if w := b.who.Load(); w != nil && *w == id && do != nil {
			return do()
		}
		return nil
	}
	cfg.Faults = &raftnode.FaultHooks{
		StoreLogs:   func(uint64, uint64) error { return is(b.logs) },
		StoreStable: func(string) error { return is(b.stable) },
	}
}

// endsWith waits until the server exits on its own, and returns its fatal error.
func endsWith(t *testing.T, c *raftnodetest.Cluster, s *raftnodetest.Server) *raftnode.FaultError {
	t.Helper()
	select {
	case <-s.Node().Fault():
	case <-time.After(time.Minute):
		require.FailNow(t, "there is no fault")
	}
	var fault *raftnode.FaultError
	require.ErrorAs(t, c.Crash(s.ID), &fault)
	return fault
}

func TestStore_that_fails_ends_the_server_and_the_others_continue(t *testing.T) {
	for name, b := range map[string]*broken{
		"log store of the leader":     {logs: func() error { return errors.New("no space left on device") }},
		"term of a server that votes": {stable: func() error { return errors.New("no space left on device") }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := raftnodetest.New(t, raftnodetest.Options{Configure: b.configure})
				old := c.Ready()
				c.Settle()
				victim := old
				if b.stable != nil {
					victim = c.Follower(old.ID)
				}
				b.who.Store(&victim.ID)
				if b.logs != nil {
					_, err := old.Node().Propose(t.Context(), tick())
					require.Error(t, err)
				} else {
					c.Isolate(old.ID) // the others must vote
				}
				fault := endsWith(t, c, victim)
				require.Equal(t, raftnode.FaultStore, fault.Cause)
				require.ErrorContains(t, fault, "no space left on device")
				require.ErrorContains(t, fault, "check the disk")
				c.Heal()
				require.NoError(t, raftnode.Outcome(c.Propose(t.Context(), tick())))
				b.who.Store(nil)
				c.Restart(victim.ID)
				require.NoError(t, raftnode.Outcome(c.Propose(t.Context(), tick())))
				c.Settle()
			})
		})
	}
}

// A leader whose disk hangs would go on sending heartbeats forever.
func TestStore_that_hangs_ends_the_leader_so_that_another_takes_over(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		b := &broken{logs: func() error {
			<-hang
			return nil
		}}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: b.configure})
		old := c.Ready()
		c.Settle()
		b.who.Store(&old.ID)
		begin := time.Now()
		_, err := old.Node().Propose(within(t, 3*time.Second), tick())
		// The outcome is unknown, unless an internal entry hung first and this one was never submitted.
		require.True(t, errors.Is(err, raftnode.ErrUnknownOutcome) || errors.Is(err, raftnode.ErrNotLeader), "%v", err)
		next := c.Leader(old.ID)
		require.NoError(t, raftnode.Outcome(next.Node().Propose(t.Context(), tick())))
		require.Less(t, time.Since(begin), 10*time.Second)
		fault := endsWith(t, c, old)
		require.Equal(t, raftnode.FaultStore, fault.Cause)
		require.ErrorContains(t, fault, "has not returned for")
		close(hang)
	})
}

// A slow write on an overloaded machine makes the leader step down but not exit. The next leader's disk is probably as slow,
// and it needs this server for its quorum.
func TestStore_that_is_slow_costs_the_leader_its_term_but_ends_no_server(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &broken{logs: func() error {
			time.Sleep(3 * time.Second)
			return nil
		}}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: b.configure})
		old := c.Ready()
		c.Settle()
		b.who.Store(&old.ID)
		begin := time.Now()
		_, _ = old.Node().Propose(within(t, time.Second), tick()) // it hangs
		next := c.Leader(old.ID)
		require.NoError(t, raftnode.Outcome(next.Node().Propose(t.Context(), tick())))
		require.Less(t, time.Since(begin), 3*time.Second, "the others waited for the disk")
		b.who.Store(nil)
		c.Settle()
		for _, s := range c.Servers() {
			select {
			case <-s.Node().Fault():
				require.Fail(t, "a server ended", string(s.ID))
			default:
			}
		}
	})
}

// Raft #696: an interrupted transfer can leave the library rejecting every entry. Here a single server's state machine
// hangs, so it can neither commit, transfer leadership nor lose it.
func TestWatchdog_a_leader_that_can_neither_commit_nor_transfer_exits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		var hanging atomic.Bool
		c := raftnodetest.New(t, raftnodetest.Options{Servers: 1, Configure: func(cfg *raftnode.Config) {
			cfg.GRPCAddress = ""
			cfg.Faults = &raftnode.FaultHooks{Apply: func(uint64) {
				if hanging.Load() {
					<-hang
				}
			}}
		}})
		s := c.Ready()
		hanging.Store(true)
		_, err := s.Node().Propose(within(t, 4*time.Second), tick())
		require.ErrorIs(t, err, raftnode.ErrUnknownOutcome)
		<-s.Node().Fault()
		close(hang)
		fault := endsWith(t, c, s)
		require.Equal(t, raftnode.FaultLeadership, fault.Cause)
	})
}

// Without ConfigurationStore, snapshots fail between a membership change and the next command.
func TestTrap_a_snapshot_right_after_a_change_of_members(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftnodetest.New(t, raftnodetest.Options{})
		node := c.Ready().Node()
		c.Settle()
		require.NoError(t, node.Raft().AddNonvoter("s9", "s9", 0, 0).Error())
		require.NoError(t, node.Snapshot(t.Context()))
		c.Eventually("the change of members counts as applied", func() bool { return node.Raft().LastIndex() == node.AppliedIndex() })
		require.Len(t, node.Members(), 4)
		require.NoError(t, node.Raft().RemoveServer("s9", 0, 0).Error())
		require.NoError(t, node.Snapshot(t.Context()))
		require.Len(t, node.Members(), 3)
		require.NoError(t, node.Snapshot(t.Context()), "nothing new is no error")
		c.Settle()
	})
}

// notes is an AppendObserver that records its calls.
type notes struct {
	mu     sync.Mutex
	times  map[uint64][]clock.Reading
	learnt []uint64
}

func (n *notes) NoteAppends(first, last uint64, at clock.Reading) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := first; i <= last; i++ {
		n.times[i] = append(n.times[i], at)
	}
}

func (n *notes) Learn(index uint64, _ clock.Reading) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.learnt = append(n.learnt, index)
}

func (n *notes) of(index uint64) []clock.Reading {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.times[index])
}

// Append times are this process's own, taken before the entry is stored, and replaced when its index is stored again.
func TestAppendTimes_are_recorded_on_every_server_and_replaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := map[fsm.ServerID]*notes{}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			n := &notes{times: map[uint64][]clock.Reading{}}
			all[cfg.ID] = n
			cfg.Appends = n
		}})
		old := c.Ready()
		index := c.Settle()
		for id, n := range all {
			require.Len(t, n.of(index), 1, id)
		}
		// Servers also propose on timers, as when they announce themselves. If such an entry were in flight at the partition,
		// the next proposal would wait behind it and never be stored.
		synctest.Wait()
		c.Isolate(old.ID)
		_, err := old.Node().Propose(within(t, time.Second), tick()) // not replicated
		require.Error(t, err)
		lost := old.Node().Raft().LastIndex()
		require.NotEmpty(t, all[old.ID].of(lost))
		next := c.Leader(old.ID)
		for next.Node().Raft().LastIndex() < lost+2 {
			require.NoError(t, raftnode.Outcome(next.Node().Propose(t.Context(), tick())))
		}
		c.Heal()
		c.Settle()
		times := all[old.ID].of(lost)
		require.GreaterOrEqual(t, len(times), 2, "the index was stored again")
		require.Greater(t, times[len(times)-1].Raw, times[0].Raw)

		// The log is read after the crash, because such entries can reach it until then.
		require.NoError(t, c.Crash(old.ID))
		last, err := old.Logs().LastIndex()
		require.NoError(t, err)
		c.Restart(old.ID)
		require.Contains(t, all[old.ID].learnt, last, "stored entries are timestamped at startup")
	})
}

func TestSnapshot_install_notifies_the_observer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := map[fsm.ServerID]*notes{}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			cfg.TrailingLogs = 1
			n := &notes{times: map[uint64][]clock.Reading{}}
			all[cfg.ID] = n
			cfg.Appends = n
		}})
		leader := c.Ready()
		away := c.Follower(leader.ID)
		c.Isolate(away.ID)
		for range 20 {
			require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), tick())))
		}
		index := leader.Node().AppliedIndex()
		for _, s := range c.Servers() {
			if s != away {
				require.NoError(t, s.Node().Snapshot(t.Context()))
			}
		}
		c.Heal()
		c.Eventually("the snapshot has arrived", func() bool { return away.Node().AppliedIndex() >= index })
		require.NotEmpty(t, all[away.ID].learnt)
	})
}

// A one-way partition drops all responses to the leader. It must step down, and no lost entry may be acknowledged.
func TestCluster_one_way_partitions_do_not_lose_what_was_acknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftnodetest.New(t, raftnodetest.Options{})
		old := c.Ready()
		for _, s := range c.Servers() {
			if s != old {
				c.CutOneWay(s.ID, old.ID)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := old.Node().Propose(ctx, create("f", "r1"))
		require.Error(t, err)
		c.Heal()
		require.NoError(t, raftnode.Outcome(c.Propose(t.Context(), create("f", "r1"))))
		c.Settle()
		view, _, _ := old.Node().Local()
		require.Len(t, slices.Collect(view.Changefeeds()), 1)
	})
}
