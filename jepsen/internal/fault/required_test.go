package fault

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
)

func TestProceduresAreSerialAndOverlapOtherFaults(t *testing.T) {
	for seed := range uint64(2) {
		synctest.Test(t, func(t *testing.T) {
			s := &faultTracker{t: t}
			broken := func() int {
				s.mu.Lock()
				defer s.mu.Unlock()
				return s.broken
			}
			var running, overlapped atomic.Int64
			timed := func(k *Kind) *Kind {
				return procedure(k, func(context.Context, *Environment, []*cluster.Process, *rand.Rand) error {
					defer running.Add(-1)
					if running.Add(1) > 1 {
						return errors.New("two procedures at once")
					}
					for range 50 {
						if broken() > 0 && k.Takes == Majority {
							return errors.New("a fault overlaps a restore")
						}
						overlapped.Add(int64(broken()))
						time.Sleep(100 * time.Millisecond)
					}
					return nil
				})
			}
			restore := timed(&Kind{Name: "restore", Family: Recovery, Needs: Rewinds, Takes: Majority, Aim: allServers})
			rotate := timed(&Kind{Name: "rotate", Family: Certificates, Aim: server})
			c := offlineScheduler(t, seed, restore, rotate, s.kind("anyone", ItsTargets, anyone), s.kind("agent", Nothing, agent))
			c.Required, c.Spacing = []*Kind{restore, rotate}, 10*time.Second
			require.True(t, c.pending())
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			records, err := c.Run(ctx)
			require.NoError(t, err)
			require.False(t, c.pending())
			require.Positive(t, overlapped.Load())
			require.Equal(t, 1, Completed(records, "restore"))
			first := slices.IndexFunc(records, func(r Record) bool { return r.Family != Processes })
			require.Equal(t, "restore", records[first].Kind)
		})
	}
}

func TestAProcedureWithoutEffectEndsTheRunAndDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := offlineScheduler(t, 1, procedure(&Kind{Name: "idle", Aim: agent},
			func(ctx context.Context, _ *Environment, _ []*cluster.Process, _ *rand.Rand) error {
				return eventually(ctx, "an effect", func(context.Context) error { return errors.New("nothing changed") })
			}))
		records, err := c.Run(t.Context())
		require.ErrorIs(t, err, ErrUnavailable)
		require.NotEmpty(t, records)
		require.Zero(t, Completed(records, "idle"))
	})
}
