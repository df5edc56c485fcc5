package commands

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

func TestClearingAnActionIsNotProposedBelowItsLevel(t *testing.T) {
	_, err := updateGroup(fsm.New().View(), &weirv1.UpdateGroupRequest{Name: "g", ClearAction: true})
	var rejection *apierror.RejectedError
	require.ErrorAs(t, err, &rejection)
	require.Equal(t, fsm.FeatureLevel, rejection.Verdict.Reason)
}
