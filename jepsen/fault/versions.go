package fault

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
)

func versionKinds() []*Kind {
	const how = "SIGTERM, and the other binary starts on the same data; it must catch up and announce its feature level"
	missing := func(s *Scene) string { return s.NoRelease }
	return []*Kind{
		procedure(&Kind{
			Name: "upgrade", Family: Versions, Needs: ControlsServers, OptIn: true, Takes: ItsTargets, Aim: running(true), Missing: missing,
			Does: "upgrades a server from the last release to the build under test", How: how,
		}, func(ctx context.Context, s *Scene, targets []*cluster.Process, _ *rand.Rand) error {
			return s.switchTo(ctx, targets[0], s.Cluster.Binary())
		}),
		procedure(&Kind{
			Name: "rollback", Family: Versions, Needs: ControlsServers, OptIn: true, Takes: ItsTargets, Aim: running(false), Missing: missing,
			Does: "rolls a server that `upgrade` has upgraded back to the last release", How: how,
		}, func(ctx context.Context, s *Scene, targets []*cluster.Process, _ *rand.Rand) error {
			return s.switchTo(ctx, targets[0], s.Release)
		}),
	}
}

// running aims at a server that runs the release, or at one that does not.
func running(released bool) targetSelector {
	return func(_ context.Context, s *Scene, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
		return one(free, r, func(p *cluster.Process) bool {
			return p.Role == cluster.ServerRole && (p.Binary() == s.Release) == released
		})
	}
}

func (s *Scene) switchTo(ctx context.Context, server *cluster.Process, binary string) error {
	server.SetBinary(binary)
	if err := s.Restart(ctx, server); err != nil {
		return err
	}
	return s.awaitMember(ctx, server, "to announce the feature level of "+binary, func(m *weirv1.Member) bool {
		return m != nil && (m.GetHighestLevel() == s.Level) == (binary == s.Release)
	})
}

// FinishUpgrade upgrades the servers that still run the release, and raises the feature level.
func (s *Scene) FinishUpgrade(ctx context.Context) error {
	for _, p := range s.Cluster.Servers {
		if p.Binary() != s.Release {
			continue
		}
		if err := s.switchTo(ctx, p, s.Cluster.Binary()); err != nil {
			return err
		}
	}
	return eventually(ctx, "the feature level to rise", func(ctx context.Context) error {
		resp, err := s.Admin.UpgradeCluster(ctx, &weirv1.UpgradeClusterRequest{})
		if err == nil && resp.GetLevel() <= s.Level {
			err = fmt.Errorf("%w: the feature level is %d after the upgrade", ErrViolation, resp.GetLevel())
		}
		return err
	})
}
