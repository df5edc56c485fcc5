package raftnode_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

func stateAge(s *raftnodetest.Server) time.Duration {
	_, age, _ := s.Node().Local()
	return age
}

func TestStall_single_server_keeps_its_term_through_slow_writes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &broken{logs: func() error {
			time.Sleep(2500 * time.Millisecond)
			return nil
		}}
		c := raftnodetest.New(t, raftnodetest.Options{Servers: 1, Configure: b.configure})
		s := c.Ready()
		time.Sleep(time.Second)
		before := s.Node().Leadership()
		b.who.Store(&s.ID)
		for range 3 {
			require.NoError(t, raftnode.Outcome(s.Node().Propose(t.Context(), tick())))
			s.Node().StepDown("slow ticks")
		}
		time.Sleep(time.Minute)
		require.Equal(t, before, s.Node().Leadership())
		require.NoError(t, c.Shutdown(s.ID))
	})
}

func TestStall_RPCs_queued_behind_a_slow_write_do_not_count_as_contact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &broken{logs: func() error {
			time.Sleep(4 * time.Second)
			return nil
		}}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: b.configure})
		leader := c.Ready()
		time.Sleep(time.Second)
		s := c.Follower(leader.ID)
		b.who.Store(&s.ID)
		require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), tick())))
		time.Sleep(300 * time.Millisecond)
		c.Isolate(s.ID)
		for isolated := time.Now(); time.Since(isolated) < 5*time.Second; time.Sleep(10 * time.Millisecond) {
			_, age := s.Node().Contact()
			require.GreaterOrEqual(t, min(age, stateAge(s)), time.Since(isolated))
		}
	})
}

func TestStall_RPCs_read_right_after_a_pause_do_not_count_as_contact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clocks := map[fsm.ServerID]*clock.Skewed{}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			clocks[cfg.ID] = clock.NewSkewed(cfg.Clock)
			cfg.Clock = clocks[cfg.ID]
		}})
		s := c.Follower(c.Ready().ID)
		time.Sleep(time.Second)
		clocks[s.ID].Shift(time.Minute) // what a process sees when it resumes
		time.Sleep(80 * time.Millisecond)
		require.GreaterOrEqual(t, stateAge(s), time.Minute)
		time.Sleep(time.Second)
		require.Less(t, stateAge(s), 200*time.Millisecond)
	})
}

func TestStall_state_ages_while_a_follower_applies_nothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalled atomic.Value
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			cfg.Faults = &raftnode.FaultHooks{Apply: func(uint64) {
				if stalled.Load() == cfg.ID {
					time.Sleep(4 * time.Second)
				}
			}}
		}})
		leader := c.Ready()
		time.Sleep(time.Second)
		s := c.Follower(leader.ID)
		stalled.Store(s.ID)
		require.NoError(t, raftnode.Outcome(leader.Node().Propose(t.Context(), tick())))
		time.Sleep(3 * time.Second)
		require.GreaterOrEqual(t, stateAge(s), 3*time.Second)
		_, err := leader.Node().Read(t.Context()) // ends the log with a barrier, which is never applied
		require.NoError(t, err)
		time.Sleep(3 * time.Second)
		require.Less(t, stateAge(s), 200*time.Millisecond)
	})
}

func TestStall_slow_end_of_a_term_does_not_delay_the_transfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			cfg.Lead = func(ctx context.Context, _ uint64) {
				<-ctx.Done()
				time.Sleep(3 * time.Second)
			}
		}})
		old := c.Ready()
		time.Sleep(time.Second)
		follower := c.Follower(old.ID).Node()
		seen := make(chan fsm.ServerID, 1)
		time.AfterFunc(200*time.Millisecond, func() { seen <- follower.Leadership().Leader })
		require.NoError(t, c.Shutdown(old.ID))
		require.Equal(t, c.Leader().ID, <-seen)
	})
}

func TestLogs_dead_peers_are_reported_once_a_minute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &lines{}
		c := raftnodetest.New(t, raftnodetest.Options{Configure: func(cfg *raftnode.Config) {
			cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: log})
		}})
		leader := c.Ready()
		for range 2 { // the second crash loses quorum
			require.NoError(t, c.Crash(c.Follower(leader.ID).ID))
			time.Sleep(30 * time.Second)
			start := len(log.String())
			time.Sleep(time.Minute)
			minute := log.String()[start:]
			t.Logf("%d servers running: %d lines a minute", len(c.Running()), strings.Count(minute, "\n"))
			require.LessOrEqual(t, strings.Count(minute, "\n"), 6)
			require.Contains(t, minute, "suppressed=")
		}
	})
}

func TestGoodbye_with_200000_positions_is_replicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftnodetest.New(t, raftnodetest.Options{})
		node := c.Ready().Node()
		verdicts, err := node.Propose(t.Context(), register("n"))
		require.NoError(t, err)
		goodbye := &fsm.Goodbye{Node: "n", Incarnation: verdicts[0].Facts.Incarnation}
		for i := range 200_000 {
			goodbye.Stopped = append(goodbye.Stopped, fsm.PlacementPosition{
				Dispatcher: fsm.DispatcherID(i + 1), Epoch: 1 << 62, HasPosition: true, Position: fsm.Position{TS: 1 << 62, Stage: fsm.StageRows},
			})
		}
		require.NoError(t, raftnode.Outcome(node.Propose(t.Context(), fsm.Proposal{Command: goodbye})))
		c.Settle()
	})
}

type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
