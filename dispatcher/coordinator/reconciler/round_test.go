package reconciler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// rounds judges the results of successive comparisons.
type rounds struct {
	state feedState
	nowMS int64
}

func newRounds() *rounds {
	r := &rounds{nowMS: 1}
	r.state.follow(fsm.New().View(), fsm.Changefeed{Run: 1})
	return r
}

// judge returns whether a difference from a snapshot before asOf is repaired now.
func (r *rounds) judge(d *weirv1.CatalogDifference, watermark, asOf uint64) bool {
	current := &round{
		state: &r.state, feed: fsm.Changefeed{Status: fsm.ChangefeedRunning, Watermark: fsm.At(watermark)}, asOf: fsm.At(asOf),
		result: &weirv1.ReconciliationResult{Differences: []*weirv1.CatalogDifference{d}},
	}
	return len(current.judge(r.nowMS)) > 0
}

func (r *rounds) findings() []concern.Concern { return r.state.findings(r.nowMS, &Outcome{}) }

func difference(action weirv1.CatalogAction, version, changedAt uint64) *weirv1.CatalogDifference {
	return &weirv1.CatalogDifference{Action: action, TableId: 1, Reason: "SCHEMA_MISMATCH", Version: version, ChangedAt: changedAt}
}

func TestADifferenceCountsOnceItHasOutlastedTheWatermark(t *testing.T) {
	r, copyIt := newRounds(), weirv1.CatalogAction_CATALOG_ACTION_COPY
	require.False(t, r.judge(difference(copyIt, 1, 0), 10, 20), "it is new")
	require.False(t, r.judge(difference(copyIt, 1, 0), 19, 30), "the watermark has not reached the first snapshot")
	require.False(t, r.judge(difference(copyIt, 2, 0), 30, 40), "the table has changed meanwhile")
	require.False(t, r.judge(difference(copyIt, 2, 45), 40, 50), "a logged change is ahead")
	require.True(t, r.judge(difference(copyIt, 2, 45), 45, 60))
	require.Empty(t, r.findings(), "the repair gets its chance")

	r.nowMS += repairPatienceMS + 1
	require.True(t, r.judge(difference(copyIt, 2, 45), 60, 70))
	require.Len(t, r.findings(), 1)

	r.state.repairs[subjectOf(difference(copyIt, 2, 45))] = maxRepairs
	require.False(t, r.judge(difference(copyIt, 2, 45), 70, 80))
}

func TestWhatCannotBeRepairedIsReportedUntilItIsGone(t *testing.T) {
	r, d := newRounds(), difference(weirv1.CatalogAction_CATALOG_ACTION_REPORT, 1, 0)
	r.judge(d, 10, 20)
	require.Empty(t, r.findings())
	require.False(t, r.judge(d, 20, 30))
	require.Len(t, r.findings(), 1)
	r.state.observe(nil, fsm.At(40))
	require.Empty(t, r.findings())
}

func TestRoundsThatKeepFailingAreReported(t *testing.T) {
	r, failure := newRounds(), &apierror.TaskError{Failure: &weirv1.TaskFailure{Reason: "SINK_DENIED"}}
	r.state.noteResult(r.nowMS, failure)
	require.Empty(t, r.findings())
	r.nowMS += failurePatienceMS
	r.state.noteResult(r.nowMS, failure)
	findings := r.findings()
	require.Len(t, findings, 1)
	require.Equal(t, inspection.ReasonNotReconciled, findings[0].Reason)
	r.state.noteResult(r.nowMS, nil)
	require.Empty(t, r.findings())
}

func TestStoredFindingsLastUntilANewLeaderKnowsBetter(t *testing.T) {
	r, d := newRounds(), difference(weirv1.CatalogAction_CATALOG_ACTION_REPORT, 1, 0)
	require.False(t, r.state.refutesStored(), "no round has had a result")
	r.judge(d, 10, 20)
	r.judge(d, 15, 30)
	require.Empty(t, r.findings())
	require.False(t, r.state.refutesStored(), "the watermark has yet to confirm the difference")
	later := difference(weirv1.CatalogAction_CATALOG_ACTION_COPY, 1, 0)
	r.judge(later, 15, 40)
	require.True(t, r.state.refutesStored(), "no former leader has seen this difference")
}
