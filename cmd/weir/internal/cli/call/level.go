package call

import (
	"context"
	"slices"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// requireSupportedCluster rejects a change to a cluster below [fsm.MinLevel]. Only a server of an earlier release responds at such a level.
// It would ignore the fields that it does not know, and apply the rest of the request.
func requireSupportedCluster(ctx context.Context, api *client.Client) error {
	status, err := api.Status(ctx, false, nil)
	if err != nil || status.GetLevel() >= fsm.MinLevel {
		return err
	}
	return CommandError(client.Rejected, fsm.FeatureLevel.String(),
		"the cluster is at feature level %d, and this version changes only clusters from level %d on", status.GetLevel(), fsm.MinLevel).
		Next("upgrade every server, or run: weir cluster upgrade")
}

// RejectPartialUpgrade rejects an upgrade that stopped at a level below the one that some server supports. A leader of an
// earlier release answers with success at its own highest level, which would hide that the rollout is unfinished.
func RejectPartialUpgrade(ctx context.Context, api *client.Client, reached uint32) error {
	if reached >= fsm.HighestLevel {
		return nil
	}
	s, err := api.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	limitedByLeader := slices.ContainsFunc(s.GetMembers(), func(m *weirv1.Member) bool {
		return m.GetId() == s.GetLeader() && m.GetHighestLevel() <= reached
	})
	if !limitedByLeader {
		return nil
	}
	for _, m := range s.GetMembers() {
		if m.GetVoter() && m.GetHighestLevel() > reached {
			return CommandError(client.Rejected, fsm.FeatureLevel.String(),
				"the cluster is at feature level %d, the highest that its leader supports, and server %s supports level %d",
				reached, m.GetId(), m.GetHighestLevel()).
				Next("upgrade every server first")
		}
	}
	return nil
}
