package bubble

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// The trigger stands for the tables that are not being copied. The source has a sync point every five seconds.
func TestACopyDoesNotHoldUpTheOtherDispatchersAtSyncPoints(t *testing.T) {
	withHealthRig(t, "copy", func(r *healthRig) {
		r.agent("n1", "out")
		r.await(healthCopying, "INITIAL_COPY")
		time.Sleep(15 * time.Second)
		r.handOverLeadership()
		time.Sleep(15 * time.Second)

		view := r.AwaitLeader().View()
		feed, _ := view.Changefeed("f")
		trigger, _ := view.Dispatcher(feed.Trigger)
		require.GreaterOrEqual(r.t, trigger.Position.TS, uint64(50))
		require.LessOrEqual(r.t, len(slices.Collect(view.Barriers(feed.ID))), 1, "skipped sync points do not stay open")
		require.Less(r.t, feed.Watermark.TS, uint64(10), "the watermark waits for the copy")
		resultAt := func(ts uint64) fsm.BarrierResult {
			b, _ := r.AwaitLeader().View().BarrierRecord(fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.At(ts)})
			return b.Result
		}
		require.Equal(r.t, fsm.BarrierSkipped, resultAt(50))

		r.fault.Store("")
		r.await(healthOK, "")
		time.Sleep(20 * time.Second)
		require.Equal(r.t, fsm.BarrierWritten, resultAt(trigger.Position.TS/10*10+30))
	})
}
