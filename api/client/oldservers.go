package client

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
)

// membersFromStatus lists the members through a server of release 0.1.0, which lacks ListMembers.
func (c *Client) membersFromStatus(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.MemberState, error) {
	const maxBehind = 64 // as documented for MemberState.caught_up
	s, err := c.Status(ctx, true, read)
	var members []*weirv1.MemberState
	for _, m := range s.GetMembers() {
		members = append(members, &weirv1.MemberState{
			Id: m.GetId(), Address: m.GetAddress(), RaftAddress: m.GetRaftAddress(), Voter: m.GetVoter(), Leader: m.GetId() == s.GetLeader(),
			MatchedIndex: m.GetAppliedIndex(), CaughtUp: m.GetInContact() && m.GetAppliedIndex()+maxBehind >= s.GetHeader().GetIndex(),
		})
	}
	return members, err
}
