package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestASyncPointInsideATransactionIsNotRecorded(t *testing.T) {
	for first, records := range map[uint64]int{19: 0, 20: 0, 21: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(Transaction{Position: rowsAt(22), FirstTS: first})
			r := newRig(t, w, nil)
			r.leader.reply = always(fsm.ReportCounted)
			o := triggerOrder(2, 51)
			o.Work.SyncPointEvery = 20
			r.leader.order(o)
			pass(time.Second)
			r.leader.orderBarriers(writeOrder(syncAt(20), 1, pairOf(2, 51)))
			pass(time.Second)
			require.Len(t, w.events(), records, "first part at %d", first)
			require.Equal(t, rowsAt(22), r.waitState(2).Position, "the barrier is passed either way")
			require.NoError(t, r.stop())
		})
	}
}
