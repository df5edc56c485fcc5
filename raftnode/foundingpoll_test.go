package raftnode

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestAFounderNeedsEveryPeerUnlessTheClusterExists(t *testing.T) {
	for _, c := range []struct {
		a, b    foundingAnswer
		missing []raft.ServerID
	}{
		{acceptedByFounder, acceptedByFounder, nil},
		{acceptedByFounder, notAccepted, []raft.ServerID{"b"}},
		{acceptedBySurvivor, notAccepted, nil},
		{acceptedBySurvivor, rejectedBySurvivor, []raft.ServerID{"b"}},
	} {
		poll := foundingPoll{answers: map[raft.ServerID]foundingAnswer{"a": c.a, "b": c.b}}
		require.Equal(t, c.missing, poll.missing(), "%+v", c)
	}
}
