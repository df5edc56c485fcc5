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

// stopReportsWithASlowSink shuts down a node with two dispatchers, of which one takes a while to close its sink.
func stopReportsWithASlowSink(t *testing.T, delay time.Duration) (reports []fsm.PlacementReport) {
	t.Helper()
	w := newWorld(tx(10, 1))
	var closes atomic.Int32
	w.hook(stageClose, func(context.Context, func() error) error {
		if closes.Add(1) == 1 {
			time.Sleep(delay)
		}
		return nil
	})
	r := newRig(t, w, nil)
	r.leader.order(startOrder(1, 50), startOrder(2, 51))
	pass(time.Second)
	require.NoError(t, r.stop())
	require.Len(t, r.leader.goodbyes, 1)
	for _, p := range append(r.leader.reported(1, 50), r.leader.reported(2, 51)...) {
		if p.What != fsm.ReportRunning {
			reports = append(reports, p)
		}
	}
	return reports
}

func TestNoStopReportPrecedesAPromptGoodbye(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.Empty(t, stopReportsWithASlowSink(t, 500*time.Millisecond))
	})
}

func TestASlowSinkDoesNotDelayTheHandoverOfOtherDispatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports := stopReportsWithASlowSink(t, 5*time.Second)
		require.NotEmpty(t, reports)
		for _, p := range reports {
			require.Equal(t, fsm.EndedByGoodbye, p.Reason)
		}
	})
}
