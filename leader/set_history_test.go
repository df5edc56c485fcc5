package leader

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// A node that has stopped a placement retransmits only the final report, so that report must resolve the addition.
func TestFinalReportResolvesAnAdditionWithUnknownOutcome(t *testing.T) {
	s := newSetHistory()
	s.added = []addition{{feed: 1, pair: session.Pair{Dispatcher: 7, Epoch: 3}, from: fsm.At(10), index: inFlight}}
	s.versions[1] = []setVersion{{hash: 111, index: 19}, {hash: 222, index: 20}}

	stopped := fsm.PlacementReport{What: fsm.ReportStopped}
	stopped.Dispatcher, stopped.Epoch = 7, 3
	s.confirmApplied(&stopped, 20)

	for hash, want := range map[uint64]fsm.Position{111: fsm.At(10), 222: fsm.At(50)} {
		least, _ := s.currentMinimum(session.RunningSet{Changefeed: 1, SetHash: hash, Minimum: fsm.At(50)})
		require.Equal(t, want, least)
	}
}

// A new handler has reported no number, so a minimum from before its start must not count for it.
func TestAShardIsRecordedAsStartingAtZero(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(2)
		h.splitFeed("mysql://x")
		view, s := h.log.View(), newSetHistory()
		group, _ := view.Group("g")
		for row := range view.Dispatchers() {
			report := fsm.PlacementReport{
				What:       fsm.ReportRunning,
				Dispatcher: row.ID,
			}
			s.proposing(view, []fsm.PlacementReport{report})
		}
		var starts []fsm.Position
		for _, a := range s.added {
			if a.feed == group.ID {
				starts = append(starts, a.from)
			}
		}
		require.Equal(t, []fsm.Position{{}, {}}, starts)
	})
}
