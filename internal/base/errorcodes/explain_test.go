package errorcodes

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/advice"
)

func TestPartsBecomeSentences(t *testing.T) {
	for given, want := range map[advice.Message]advice.Message{
		advice.With("no node is named n9", "list them with: weir node list"): advice.With("No node is named n9.", "List them with: weir node list"),
		// Nothing is guessed from the wording.
		advice.Sayf("the batch failed; write tcp: broken pipe"):                     advice.With("The batch failed; write tcp: broken pipe.", "Retry."),
		{Summary: "it is locked", NextStep: "end the session", Statement: "KILL 7"}: {Summary: "It is locked.", NextStep: "End the session: KILL 7", Statement: "KILL 7"},
	} {
		require.Equal(t, want, Explain("STALE_TERM", given))
	}
	require.Empty(t, Explain("", advice.Sayf("odd")).NextStep)
	require.Empty(t, Explain("STALE", advice.Sayf("odd")).NextStep)
}
