package call

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

// A slow request is retried by the client, and the retry is answered from the first attempt's verdict.
func TestOnlyARequestThatTheUserRepeatsIsCalledAlreadyApplied(t *testing.T) {
	for generated, want := range map[bool]string{true: "", false: ReplayNote + "\n"} {
		var stderr strings.Builder
		x := &Call{Env: Env{Stdout: io.Discard, Stderr: &stderr}, Sent: request{generated: generated}}
		require.NoError(t, x.PrintDone(&weirv1.ResponseHeader{Replayed: true}, Done{}, "created"))
		require.Equal(t, want, stderr.String())
	}
}
