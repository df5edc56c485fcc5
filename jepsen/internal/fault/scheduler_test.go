package fault

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// offlineScheduler returns a scheduler whose cluster is never started.
func offlineScheduler(t *testing.T, seed uint64, kinds ...*Kind) *Scheduler {
	t.Helper()
	c := &cluster.Cluster{}
	for _, name := range []string{"s1", "s2", "s3"} {
		c.Servers = append(c.Servers, &cluster.Process{Name: name, Role: cluster.ServerRole})
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.Agents = append(c.Agents, &cluster.Process{Name: name, Role: cluster.AgentRole})
	}
	recorder, err := history.NewRecorder(filepath.Join(t.TempDir(), "history"))
	require.NoError(t, err)
	t.Cleanup(func() {
		_, err := recorder.Close()
		require.NoError(t, err)
	})
	return &Scheduler{
		Scene: &Environment{Cluster: c, Leader: func(context.Context) string { return "s2" }}, Kinds: kinds, Seed: seed, Recorder: recorder,
		LogFile: filepath.Join(t.TempDir(), "faults"),
		Events: map[string]func(context.Context) bool{
			"new term": func(ctx context.Context) bool {
				sleep.For(ctx, time.Second)
				return ctx.Err() == nil
			},
		},
	}
}

// faultTracker tracks the active faults.
type faultTracker struct {
	t      *testing.T
	mu     sync.Mutex
	lost   []string
	broken int
}

func (s *faultTracker) kind(name string, takes Takes, aim targetSelector) *Kind {
	return &Kind{
		Name: name, Family: Processes, Takes: takes, Aim: aim, Least: time.Second, Most: 5 * time.Second,
		Begin: func(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.broken++
			for _, p := range targets {
				require.NotContains(s.t, s.lost, p.Name, "two faults share a target")
				if takes != Nothing && p.Role == cluster.ServerRole {
					s.lost = append(s.lost, p.Name)
				}
			}
			if takes != Majority {
				require.LessOrEqual(s.t, len(s.lost), 1, "quorum is lost")
			}
			return Injection{Detail: name, Mend: func(context.Context) error {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.broken--
				s.lost = slices.DeleteFunc(s.lost, func(name string) bool {
					return slices.ContainsFunc(targets, func(p *cluster.Process) bool { return p.Name == name })
				})
				return nil
			}}, nil
		},
	}
}

func TestFaultsKeepQuorumAndAreHealed(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			s := &faultTracker{t: t}
			c := offlineScheduler(t, seed, s.kind("leader", ItsTargets, leader), s.kind("follower", ItsTargets, follower),
				s.kind("anyone", ItsTargets, anyone),
				s.kind("agent", Nothing, agent), s.kind("all", Majority, allServers))
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			records, err := c.Run(ctx)
			require.NoError(t, err)
			require.Zero(t, s.broken, "all faults are healed")
			require.Empty(t, s.lost)
			require.Greater(t, len(records), 30)
			together := 0
			kinds := map[string]int{}
			for _, r := range records {
				require.GreaterOrEqual(t, r.Mended, r.Begun)
				kinds[r.Kind]++
				if r.Overlaps > 0 || r.Trigger != "" {
					together++
				}
			}
			require.Len(t, kinds, 5)
			require.GreaterOrEqual(t, together*10, 3*len(records), "three of ten overlap or are triggered")
		})
	}
}

func TestAnIneffectiveFaultIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := offlineScheduler(t, 1, &Kind{
			Name: "idle", Aim: agent, Most: time.Second,
			Begin: func(context.Context, *Environment, []*cluster.Process, *rand.Rand) (Injection, error) {
				return Injection{Mend: nothing, Proof: func(context.Context) error { return errors.New("no effect") }}, nil
			},
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		records, err := c.Run(ctx)
		require.NoError(t, err)
		require.NotEmpty(t, records)
		require.Equal(t, "no effect", records[0].Unreal)
	})
}

func TestAPartialInjectionIsHealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var healed atomic.Int64
		results := []error{errIneligible, errors.New("no space")}
		c := offlineScheduler(t, 1, &Kind{
			Name: "half", Aim: agent, Most: time.Second,
			Begin: func(context.Context, *Environment, []*cluster.Process, *rand.Rand) (Injection, error) {
				err := results[0]
				results = results[1:]
				return Injection{Mend: func(context.Context) error {
					healed.Add(1)
					return nil
				}}, err
			},
		})
		records, err := c.Run(t.Context())
		require.ErrorContains(t, err, "no space")
		require.Empty(t, records)
		require.EqualValues(t, 2, healed.Load())
	})
}

func TestAnInterruptedInjectionIsHealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		healed := 0
		c := offlineScheduler(t, 1, &Kind{
			Name: "slow", Aim: agent, Most: time.Second,
			Begin: func(ctx context.Context, _ *Environment, _ []*cluster.Process, _ *rand.Rand) (Injection, error) {
				<-ctx.Done()
				return Injection{Mend: func(ctx context.Context) error {
					healed++
					return ctx.Err()
				}}, errors.New("signal: killed")
			},
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		records, err := c.Run(ctx)
		require.NoError(t, err, "an interrupted injection is not an error")
		require.Empty(t, records)
		require.Equal(t, 1, healed)
	})
}
