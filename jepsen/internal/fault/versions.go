package fault

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/release"
)

func versionKinds() []*Kind {
	const how = "SIGTERM, and the other binary starts on the same data; it must catch up and announce its feature level"
	missing := func(env *Environment) string { return env.NoRelease }
	return []*Kind{
		procedure(&Kind{
			Name: "upgrade", Family: Versions, Needs: ControlsServers, OptIn: true, Takes: ItsTargets, Aim: running(true), Missing: missing,
			Does: "upgrades a server from the previous release to the build under test", How: how,
		}, func(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
			return env.switchTo(ctx, targets[0], env.Cluster.Binary())
		}),
		procedure(&Kind{
			Name: "rollback", Family: Versions, Needs: ControlsServers, OptIn: true, Takes: ItsTargets, Aim: running(false), Missing: missing,
			Does: "rolls a server that `upgrade` has upgraded back to the previous release", How: how,
		}, func(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
			return env.switchTo(ctx, targets[0], env.Release)
		}),
	}
}

// duringUpgrade rules out the restores in a run with upgrades. The build under test raises a restored cluster to its own feature level,
// which the servers of the release could not join.
func duringUpgrade(env *Environment) string {
	if env.Release != "" {
		return "a restore would raise the feature level, and end the upgrade"
	}
	return ""
}

// running returns a selector for a server that runs the released binary, or, if released is false, one that does not.
func running(released bool) targetSelector {
	return func(_ context.Context, env *Environment, free []*cluster.Process, r *rand.Rand) []*cluster.Process {
		return one(free, r, func(p *cluster.Process) bool {
			return p.Role == cluster.ServerRole && (p.Binary() == env.Release) == released
		})
	}
}

func (env *Environment) switchTo(ctx context.Context, server *cluster.Process, binary string) error {
	server.SetBinary(binary)
	if err := env.Restart(ctx, server); err != nil {
		return err
	}
	return env.awaitMember(ctx, server, "to announce the feature level of "+binary, func(m *weirv1.Member) bool {
		return m != nil && (m.GetHighestLevel() == release.Newest.Level) == (binary == env.Release)
	})
}

// FinishUpgrade upgrades the servers that still run the release, and raises the feature level.
func (env *Environment) FinishUpgrade(ctx context.Context) error {
	for _, p := range env.Cluster.Servers {
		if p.Binary() != env.Release {
			continue
		}
		if err := env.switchTo(ctx, p, env.Cluster.Binary()); err != nil {
			return err
		}
	}
	return eventually(ctx, "the feature level to rise", func(ctx context.Context) error {
		resp, err := env.Admin.UpgradeCluster(ctx, &weirv1.UpgradeClusterRequest{})
		if err == nil && resp.GetLevel() <= release.Newest.Level {
			err = fmt.Errorf("%w: the feature level is %d after the upgrade", ErrViolation, resp.GetLevel())
		}
		return err
	})
}
