package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

func (f *fixture) actionsWith(feed fsm.Changefeed, difference string) (reasons []string) {
	in := f.input()
	in.Differences = []concern.Concern{{Reason: difference, NeedsAction: true}}
	for _, c := range Evaluate(in, feed).Concerns {
		if c.NeedsAction {
			reasons = append(reasons, c.Reason)
		}
	}
	return reasons
}

func TestReconciliationsThatKeepFailingNeedAction(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	feed, _ := f.state.Changefeed("f")
	require.Equal(t, []string{inspection.ReasonNotReconciled}, f.actionsWith(feed, inspection.ReasonNotReconciled))
}

func TestNoDifferenceFromADivergedSourceIsListed(t *testing.T) {
	f := newFixture(t, fsm.At(1))
	feed, _ := f.state.Changefeed("f")
	require.Equal(t, []string{"UNKNOWN_TABLE"}, f.actionsWith(feed, "UNKNOWN_TABLE"))
	feed.Status, feed.Reason = fsm.ChangefeedIsFailed, "SOURCE_DIVERGED"
	require.Equal(t, []string{"SOURCE_DIVERGED"}, f.actionsWith(feed, "UNKNOWN_TABLE"))
}
