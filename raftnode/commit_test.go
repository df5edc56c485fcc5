package raftnode_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

// meter counts a server's log writes and heartbeats, and makes the writes take time.
type meter struct {
	delay              atomic.Int64
	writes, heartbeats atomic.Int64
	durable            atomic.Uint64 // the last index whose write has finished
	// durableAtTerm is the value of durable when a term or vote was last stored.
	durableAtTerm atomic.Uint64
}

func meteredCluster(t *testing.T, servers int, delay time.Duration) (*raftnodetest.Cluster, *raftnodetest.Server, map[fsm.ServerID]*meter) {
	t.Helper()
	meters := map[fsm.ServerID]*meter{}
	c := raftnodetest.New(t, raftnodetest.Options{Servers: servers, Configure: func(cfg *raftnode.Config) {
		m := &meter{}
		meters[cfg.ID], cfg.GRPCAddress = m, ""
		cfg.Faults = &raftnode.FaultHooks{
			StoreLogs: func(_, last uint64) error {
				time.Sleep(time.Duration(m.delay.Load()))
				m.writes.Add(1)
				m.durable.Store(last)
				return nil
			},
			StoreStable: func(string) error {
				m.durableAtTerm.Store(m.durable.Load())
				return nil
			},
			Send: func(_ fsm.ServerID, rpc raftnode.RPC) error {
				if rpc == raftnode.RPCHeartbeat {
					m.heartbeats.Add(1)
				}
				return nil
			},
		}
	}})
	leader := c.Ready()
	time.Sleep(time.Second)
	for _, m := range meters {
		m.delay.Store(int64(delay))
		m.writes.Store(0)
	}
	return c, leader, meters
}

func commitTime(t *testing.T, s *raftnodetest.Server) time.Duration {
	t.Helper()
	began := time.Now()
	require.NoError(t, raftnode.Outcome(s.Node().Propose(t.Context(), tick())))
	return time.Since(began)
}

func TestCommit_waits_for_one_disk_write_and_not_for_two(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader, meters := meteredCluster(t, 3, 50*time.Millisecond)
		require.InDelta(t, 50*time.Millisecond, commitTime(t, leader), float64(10*time.Millisecond))
		time.Sleep(time.Second)
		for id, m := range meters {
			require.EqualValues(t, 1, m.writes.Load(), id)
		}
	})
}

func TestCommit_waits_for_the_disk_of_the_leader(t *testing.T) {
	for _, servers := range []int{1, 2, 3, 5} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, leader, meters := meteredCluster(t, servers, 0)
				meters[leader.ID].delay.Store(int64(200 * time.Millisecond))
				require.GreaterOrEqual(t, commitTime(t, leader), 200*time.Millisecond)
			})
		})
	}
}

// In a later term, the server acknowledges the entries in its log and compares them with those of candidates.
func TestCommit_a_deposed_leader_finishes_its_write_before_it_enters_a_new_term(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, old, meters := meteredCluster(t, 3, 0)
		m, term := meters[old.ID], old.Node().Leadership().Term
		m.delay.Store(int64(4 * time.Second))
		_, err := old.Node().Propose(within(t, 50*time.Millisecond), tick())
		require.ErrorIs(t, err, raftnode.ErrUnknownOutcome)
		writing := old.Node().Raft().LastIndex()
		m.delay.Store(0)
		c.Isolate(old.ID)
		c.Leader(old.ID)
		c.Heal()
		require.Less(t, m.durable.Load(), writing, "the test needs a write that outlasts the term")
		c.Eventually("the old leader enters the new term", func() bool { return old.Node().Raft().CurrentTerm() > term })
		require.GreaterOrEqual(t, m.durableAtTerm.Load(), writing)
		c.Settle()
	})
}

func TestGroupCommit_busy_clients_share_each_disk_write(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, rounds = 16, 50
		_, leader, meters := meteredCluster(t, 3, 5*time.Millisecond)
		var group sync.WaitGroup
		for i := range clients {
			group.Go(func() {
				for round := range rounds {
					time.Sleep(time.Duration(1+i) * 100 * time.Microsecond) // the round trip to the client
					request := tick()
					request.Request = fsm.RequestID(fmt.Sprint(i, "-", round))
					assert.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), request)))
				}
			})
		}
		group.Wait()
		for id, m := range meters {
			require.LessOrEqual(t, m.writes.Load(), int64(rounds+2), id)
		}
	})
}

func TestGroupCommit_does_not_wait_after_a_wave_of_reports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader, _ := meteredCluster(t, 3, 5*time.Millisecond)
		var nodes sync.WaitGroup
		for i := range 10 {
			nodes.Go(func() {
				time.Sleep(time.Duration(i) * 100 * time.Microsecond) // all but the first share an entry
				assert.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), tick())))
			})
		}
		nodes.Wait()
		require.Equal(t, 5*time.Millisecond, commitTime(t, leader))
	})
}

func TestGroupCommit_does_not_delay_a_light_load(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader, _ := meteredCluster(t, 3, 5*time.Millisecond)
		require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), tick(), tick(), tick(), tick(), tick())))
		require.Equal(t, 5*time.Millisecond, commitTime(t, leader))
	})
}

func TestReads_that_wait_share_one_round_and_see_what_was_acknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, meters := meteredCluster(t, 3, 0)
		node, m := leader.Node(), meters[leader.ID]
		verdicts, err := node.Propose(t.Context(), register("n"))
		require.NoError(t, raftnode.Outcome(verdicts, err))
		for _, s := range c.Servers() { // slow the first round, so that all readers join the second
			c.Delay(leader.ID, s.ID, 10*time.Millisecond)
		}
		writes, heartbeats := m.writes.Load(), m.heartbeats.Load()
		var readers sync.WaitGroup
		for range 200 {
			readers.Go(func() {
				if view, err := node.Read(t.Context()); assert.NoError(t, err) {
					assert.GreaterOrEqual(t, view.Meta().Index, verdicts[0].Index)
				}
			})
		}
		readers.Wait()
		require.Equal(t, writes, m.writes.Load(), "reads write nothing")
		require.LessOrEqual(t, m.heartbeats.Load()-heartbeats, int64(8), "two rounds, and the periodic heartbeats and probes")

		c.Isolate(leader.ID)
		_, err = node.Read(within(t, 5*time.Second))
		require.ErrorIs(t, err, raftnode.ErrNotLeader)
		view, age, ok := node.Local()
		require.True(t, ok)
		require.NotNil(t, view)
		require.Positive(t, age)
	})
}

func TestReads_need_a_majority_of_the_voters(t *testing.T) {
	for _, servers := range []int{2, 3, 4, 5} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, leader, _ := meteredCluster(t, servers, 0)
				unreachable := []fsm.ServerID{leader.ID}
				for reachable := servers; reachable > servers/2; reachable-- {
					_, err := leader.Node().Read(t.Context())
					require.NoError(t, err, "%d reachable", reachable)
					follower := c.Follower(unreachable...).ID
					c.Cut(leader.ID, follower)
					unreachable = append(unreachable, follower)
				}
				require.True(t, leader.Node().Leadership().Leading, "its leader lease has not expired yet")
				_, err := leader.Node().Read(t.Context())
				require.ErrorIs(t, err, raftnode.ErrNotLeader)
			})
		})
	}
}

func TestReads_see_an_entry_whose_caller_has_timed_out(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader, meters := meteredCluster(t, 3, 0)
		meters[leader.ID].delay.Store(int64(100 * time.Millisecond))
		_, err := leader.Node().Propose(within(t, 10*time.Millisecond), register("n"))
		require.ErrorIs(t, err, raftnode.ErrUnknownOutcome)
		view, err := leader.Node().Read(t.Context())
		require.NoError(t, err)
		_, found := view.Node("n")
		require.True(t, found)
	})
}
