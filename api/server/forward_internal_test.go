package server

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/internal/base/identity"
)

func TestALeaderThatPredatesTeamsIsRecognized(t *testing.T) {
	ann := identity.Identity{Name: "ann", Role: identity.GroupOperator, Groups: "orders"}
	const release040 = `certificate s1.server.weir cannot call on behalf of "ann.group-operator.weir"; remove the weir-caller metadata`
	require.True(t, predatesTeams(ann, status.Error(codes.PermissionDenied, release040)))
	require.False(t, predatesTeams(ann, status.Error(codes.PermissionDenied, outsideScope(ann, "mail").Error())))
}
