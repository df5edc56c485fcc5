package dispatcher

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// preparingSource counts the calls of [Preparer] that have not ended.
type preparingSource struct {
	fakeSource
	kept, preparing atomic.Int32
}

func (s *preparingSource) KeepConnections(string) func() {
	s.kept.Add(1)
	return func() { s.kept.Add(-1) }
}

func (s *preparingSource) PrepareRead(ctx context.Context, _ SourceSpec) {
	s.preparing.Add(1)
	defer s.preparing.Add(-1)
	<-ctx.Done()
	time.Sleep(1500 * time.Millisecond)
}

func TestASourcePreparesDuringTheClaimAndNoLongerThanThePlacement(t *testing.T) {
	for name, claimErr := range map[string]error{"stopped": nil, "fenced": &FencedError{}} {
		synctest.Test(t, func(t *testing.T) {
			w, claimed := newWorld(tx(10, 1)), make(chan struct{})
			w.hook(stageClaim, func(context.Context, func() error) error {
				<-claimed
				return claimErr
			})
			source := &preparingSource{fakeSource: fakeSource{w}}
			r := newRig(t, w, func(c *Config) { c.Sources = func(string) (Source, error) { return source, nil } })
			r.leader.order(startOrder(1, 50))
			pass(time.Second)
			require.EqualValues(t, 1, source.kept.Load(), name)
			require.EqualValues(t, 1, source.preparing.Load(), name)

			close(claimed)
			pass(time.Second)
			require.Zero(t, source.kept.Load(), name)
			if claimErr == nil {
				require.Len(t, w.writes(), 1, "the first write does not wait for the preparation")
				r.leader.order(stopOrder(1, 50))
				pass(time.Second)
			}
			require.Subset(t, []fsm.ReportKind{fsm.ReportRunning}, r.leader.kinds(1, 50), "the placement has not ended yet")
			pass(time.Second)
			require.Zero(t, source.preparing.Load(), name)
			require.NoError(t, r.stop())
		})
	}
}
