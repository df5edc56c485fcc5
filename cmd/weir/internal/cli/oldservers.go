package cli

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// This file lets the CLI work with servers of releases 0.1.0 (feature level 1) and 0.2.0 (up to level 3). Those servers ignore
// the fields that they do not know, so a command has to ask before it relies on one.

// agentsRunTasks reports whether the cluster is at feature level 3, from which the leader gives tasks to agents.
func agentsRunTasks(ctx context.Context, api *client.Client, read *weirv1.ReadOptions) (bool, error) {
	status, err := api.Status(ctx, false, read)
	return status.GetLevel() >= fsm.Level3, err
}

// requireLevel rejects a command with FEATURE_LEVEL unless the cluster is at the level.
func requireLevel(ctx context.Context, api *client.Client, level uint32) error {
	status, err := api.Status(ctx, false, nil)
	if err != nil || status.GetLevel() >= level {
		return err
	}
	v := fsm.Verdict{Reason: fsm.FeatureLevel, Facts: fsm.FeatureLevelFacts(status.GetLevel(), level)}
	return rejectedBy(v)
}

// mutateAtLevel4 is mutate for a request that a server below level 4 would misread, or fail without naming the remedy.
func (x *call) mutateAtLevel4(m Mutation, req proto.Message, do sendFunc) error {
	return x.mutateAtLevel(fsm.Level4, m, req, do)
}

func (x *call) mutateAtLevel(level uint32, m Mutation, req proto.Message, do sendFunc) error {
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		if err := requireLevel(ctx, api, level); err != nil {
			return err
		}
		return x.mutateWith(ctx, api, m, req, do)
	})
}

// supportsSetting reports whether the server that returned the policy knows a setting. A server sets every optional field
// that it knows.
func supportsSetting(policy *weirv1.Policy, name string) bool {
	m := policy.ProtoReflect()
	f := m.Descriptor().Fields().ByName(protoreflect.Name(name))
	return !f.HasPresence() || m.Has(f)
}

// outdatedServer explains the error of a server that lacks a method. It names a server that has yet to be upgraded, if there
// is one.
func outdatedServer(ctx context.Context, api *client.Client, cause error) error {
	s, err := api.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	for _, m := range s.GetMembers() {
		if m.GetVoter() && m.GetHighestLevel() < fsm.HighestLevel {
			return &client.Error{
				Class: client.Rejected, Reason: fsm.FeatureLevel.String(),
				Explanation: advice.Sayf("server %s has not announced feature level %d", m.GetId(), fsm.HighestLevel).
					Next("upgrade every server first"),
			}
		}
	}
	return cause
}

// rejectPartialUpgrade rejects an upgrade that stopped at a level below the one that some server supports. A leader of an
// earlier release answers with success at its own highest level, which would hide that the rollout is unfinished.
func rejectPartialUpgrade(ctx context.Context, api *client.Client, reached uint32) error {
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
			return &client.Error{
				Class: client.Rejected, Reason: fsm.FeatureLevel.String(),
				Explanation: advice.Sayf("the cluster is at feature level %d, the highest that its leader supports, and server %s supports level %d",
					reached, m.GetId(), m.GetHighestLevel()).
					Next("upgrade every server first"),
			}
		}
	}
	return nil
}
