package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

func TestPolicySetNamesTheLimitsThatItChanges(t *testing.T) {
	f := shop()
	r := run(t, f, "policy", "set", "fail_after=7", "cancel_stuck=false")
	require.Equal(t, ExitOK, r.code, r.stderr)
	req, ok := f.request.(*weirv1.SetPolicyRequest)
	require.True(t, ok)
	require.Equal(t, []string{"fail_after", "cancel_stuck"}, req.GetUpdateFields())
}
