//go:build nightly

package operations

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/release"
)

func TestRollingUpgrade(t *testing.T) {
	for _, from := range release.All {
		t.Run(from.Version, func(t *testing.T) { isolated(t, rollingUpgrade, withRelease(t, from)) })
	}
}

// rollingUpgrade upgrades a release, rolls it back, upgrades it again and only then raises the feature level.
func rollingUpgrade(t *testing.T) {
	previous, current := os.Getenv(releaseVar), os.Getenv(binaryVar)
	c := startCluster(t, nil, previous)
	level := c.status().GetLevel()
	feed, load := c.startFileFeed(), c.startFullLoad()
	load.runFor(2)

	var swaps, leaderChanges, kills int
	restart := func(id, binary string) {
		// The new leader is read while the server is still down. After its restart, the old leader could be elected again.
		require.NotEqual(t, id, c.status().GetLeader())
		c.restart(id, binary)
		c.weir("cluster", "members", "--wait", "--timeout=1m")
		c.awaitVoters(founders...)
		load.runFor(1)
	}
	for _, binary := range []string{current, previous, current} {
		leader := c.status().GetLeader()
		followers := slices.DeleteFunc(slices.Clone(founders), func(id string) bool { return id == leader })
		for i, id := range append([]string{leader}, followers...) {
			if c.status().GetLeader() == id {
				leaderChanges++
			}
			c.stop(id)
			restart(id, binary)
			swaps++
			if i > 0 {
				continue
			}
			// The leader crashes while the cluster runs both versions.
			victim := c.status().GetLeader()
			c.kill(victim)
			restart(victim, c.processes[victim].binary)
			kills++
			leaderChanges++
			output, code := c.try("cluster", "upgrade")
			require.NotZero(t, code, "the level was raised while a server ran the previous release: %s", output)
		}
		for _, name := range agents {
			c.stop(name)
			c.restart(name, binary)
			c.awaitAgents()
			swaps++
		}
		feed.verify()
		require.Equal(t, level, c.status().GetLevel())
	}
	c.weir("cluster", "upgrade")
	require.Greater(t, c.status().GetLevel(), level)
	load.runFor(1)

	load.finish(t)
	feed.verify()
	c.awaitVoters(founders...)
	count(t, "binaries swapped", swaps, 15)
	count(t, "leader changes", leaderChanges, 4)
	count(t, "leaders killed with SIGKILL", kills, 1)
}
