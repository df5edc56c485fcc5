package checker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func TestHistoriesAreCheckedAcrossRestores(t *testing.T) {
	restores := history.Restores{{At: 100, Index: 10}, {At: 200, Index: 12}}
	ok := func(request string, at int64, index, operator uint64) *history.Operation {
		return &history.Operation{
			Request: request, Call: at, Return: at + 1, Spec: history.Spec{Kind: history.Move},
			Answer: history.Response{Outcome: history.OK, Index: index, Operator: operator},
		}
	}
	tooOld := func(request string) *history.Operation {
		op := ok(request, 220, 14, 0)
		op.Answer.Outcome, op.Answer.Reason = history.Rejected, "REQUEST_TOO_OLD"
		return op
	}
	for name, tc := range map[string]struct {
		last  *history.Operation
		legal bool
	}{
		"an index is reused":                 {ok("new", 220, 14, 9), true},
		"a surviving verdict is replayed":    {ok("kept", 220, 10, 1), true},
		"a lost request is too old":          {tooOld("lost"), true},
		"a surviving verdict is forgotten":   {tooOld("kept"), false},
		"a lost request is applied again":    {ok("lost", 220, 20, 2), false},
		"an operator id is reused":           {ok("new", 220, 14, 2), false},
		"a new request precedes the restore": {ok("new", 220, 12, 9), false},
	} {
		ops := []*history.Operation{ok("kept", 10, 10, 1), ok("lost", 20, 20, 2), ok("second", 110, 11, 3), ok("third", 210, 13, 4), tc.last}
		restores.Rebase(ops)
		found := checker.RealTime(ops).Violations
		found = append(found, checker.UniqueEffects(ops).Violations...)
		require.Equal(t, tc.legal, len(found) == 0, "%s: %v", name, found)
	}
}

func TestOnlyAnUndoneSplitWidensARange(t *testing.T) {
	whole, half := evidence.Entry{Table: "t"}, evidence.Entry{Table: "t", Span: evidence.Span{To: "80"}}
	require.False(t, checker.Widened([]evidence.Entry{whole, whole, half, half, {Table: "other"}}))
	require.True(t, checker.Widened([]evidence.Entry{whole, half, whole}))
}
