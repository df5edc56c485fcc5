package dispatcher

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

// B52: the lease ends while writes are slow and Close hangs for a minute. The shared gate closes first, without any hook,
// and no hook delays another. A process whose writers do not close aborts in time.
func TestField_B52_TheGateClosesBeforeAnyHookRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(10, 1))
		release := make(chan struct{})
		var (
			mu    sync.Mutex
			tests []error // lease checks by writers that continue afterwards
		)
		w.hook(stageWrite, func(_ context.Context, allow func() error) error { // ignores its context
			<-release
			err := allow()
			mu.Lock()
			defer mu.Unlock()
			tests = append(tests, err)
			return err
		})
		w.hook(stageClose, func(context.Context, func() error) error {
			time.Sleep(time.Minute)
			return nil
		})
		r := newRig(t, w, nil)
		r.leader.order(startOrder(1, 50), startOrder(2, 51), startOrder(3, 52))
		pass(time.Second)
		first := r.node.runtime.Current()
		r.leader.fence()
		pass(20 * time.Millisecond)
		require.ErrorIs(t, first.Gate.Allow(0), fence.ErrFenced, "before anything has been closed")
		require.Zero(t, first.Gate.InFlight(), "every writer was cancelled")
		pass(time.Second)
		require.Equal(t, fsm.Incarnation(42), r.node.Status().Incarnation, "hanging hooks delay no other")
		require.Empty(t, r.aborted())
		pass(DefaultLimits().CloseBound)
		require.NotEmpty(t, r.aborted(), "the process aborts at the deadline")

		close(release)
		pass(2 * time.Minute)
		require.Len(t, tests, 3)
		for _, err := range tests {
			require.Error(t, err)
		}
		require.Empty(t, w.writes())
		require.NoError(t, r.stop())
	})
}
