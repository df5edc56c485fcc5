package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

// A command proposed in another term had no effect, so log show must mark it.
func TestLogShowsWhatWasProposedInAnotherTerm(t *testing.T) {
	tick := &fsm.Tick{ElapsedMS: 5}
	row := show.RecordRow(7, 3, "commands", fsm.Entry{Proposals: []fsm.Proposal{{Term: 3, Command: tick}, {Term: 2, Command: tick}}})
	require.Zero(t, row.Commands[0].StampedTerm)
	require.Equal(t, uint64(2), row.Commands[1].StampedTerm)
}
