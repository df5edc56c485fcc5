package checker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func TestGapsCoverChangesWhileATableWasDropped(t *testing.T) {
	claim := func(dispatcher uint64, epoch evidence.Epoch, arrived uint64) evidence.Call {
		return evidence.Call{
			Kind: "claim", Outcome: "accepted", Table: "public.t", Dispatcher: dispatcher, Epoch: epoch, Claim: 1, Arrived: arrived,
		}
	}
	write := func(epoch evidence.Epoch, ts uint64) evidence.Entry {
		return evidence.Entry{Op: "write", Table: "t", Epoch: epoch, Claim: 1, TS: ts}
	}
	gaps := func(entries []evidence.Entry, calls ...evidence.Call) []changelog.Gap {
		return checker.Gaps(entries, &evidence.Agents{Calls: calls})["t"]
	}
	wrote := []evidence.Entry{write(1, 20), write(1, 30)}
	require.Equal(t, []changelog.Gap{{From: 30, To: 40}}, gaps(wrote, claim(2, 2, 40), claim(1, 1, 10)))
	require.Empty(t, gaps(wrote, claim(1, 1, 10), claim(2, 2, 30)), "the successor resumed at its predecessor's position")
	require.Empty(t, gaps(wrote, claim(1, 1, 10), claim(1, 2, 40)), "changes skipped by one dispatcher are not a gap")

	unknown := claim(3, 3, 90)
	unknown.Outcome = "unknown"
	require.Equal(t, []changelog.Gap{{From: 30, To: 40}, {From: 50, To: 60}},
		gaps(append(wrote, write(2, 50)), claim(1, 1, 10), claim(2, 2, 40), unknown, claim(3, 4, 60)))
}
