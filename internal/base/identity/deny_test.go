package identity_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/identity"
)

func TestExpand(t *testing.T) {
	agent := []identity.Identity{{Name: "db.example", Role: identity.Agent}}
	require.Equal(t, agent, identity.Expand("db.example.agent.weir"))
	require.Equal(t, agent, identity.Expand("db.example.agent"))
	require.Len(t, identity.Expand("db.example"), 5)
	for _, invalid := range []string{"", "a b", "*", "n1.agnet.weir"} {
		require.Empty(t, identity.Expand(invalid), invalid)
	}
}
