//go:build nightly

package operations

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/release"
)

// rolloutRate is the number of moves requested each second. It keeps operators in flight during every restart. The full load
// would saturate a slow machine, where the test would then take many times as long and have as many more verdicts to verify.
const rolloutRate = 50

func TestRollingUpgrade(t *testing.T) {
	isolated(t, rollingUpgrade, withRelease(t, release.Newest), withReleasedConsumer(t))
}

// rollout is a cluster with running work, whose processes change their binaries one at a time.
type rollout struct {
	*testCluster
	feed      *fileFeed
	load      *load
	group     *shardGroup
	consumers *consumers
	// level is the release's feature level, which the cluster must keep.
	level uint32

	swaps, leaderChanges, kills, resizes int
}

// rollingUpgrade upgrades the previous release, rolls it back, upgrades it again and only then raises the feature level.
func rollingUpgrade(t *testing.T) {
	previous, current := os.Getenv(releaseVar), os.Getenv(binaryVar)
	r := &rollout{testCluster: startCluster(t, nil, previous), level: release.Newest.Level}
	eventually(t, func(ctx context.Context, t *assert.CollectT) { // a new cluster raises its level shortly after its start
		status, err := r.api.Status(ctx, false, nil)
		require.NoError(t, err)
		require.Equal(t, r.level, status.GetLevel())
	})
	r.group, r.consumers = r.startGroup(previous), r.startConsumers()
	r.startWorkers()
	r.feed, r.load = r.startFileFeed(), r.startLoad(rolloutRate, 2*rolloutRate, 1, workers)
	r.resizeGroup()
	r.load.runFor(2)

	for i, binary := range []string{current, previous, current} {
		r.swapServers(binary)
		if i < 2 { // once with old workers and new servers, and once the other way round
			r.consumers.surviveOutage()
		}
		r.resizeGroup() // the nodes still run the other version, and the next servers must continue from this resize
		r.swapNodes(binary)
		r.verifyWork()
		require.Equal(t, r.level, r.status().GetLevel())
	}
	r.weir("cluster", "upgrade")
	require.Equal(t, r.highestLevel(), r.status().GetLevel())
	r.resizeGroup()
	r.load.runFor(1)

	r.load.finish(t)
	r.feed.verify()
	r.awaitVoters(founders...)
	count(t, "binaries swapped", r.swaps, 15)
	count(t, "leader changes", r.leaderChanges, 4)
	count(t, "leaders killed with SIGKILL", r.kills, 1)
	count(t, "handoffs of keys", r.group.verify(), 3*keyCount)
	count(t, "resizes", r.resizes, 5)
	count(t, "events handled exactly once", r.consumers.finish(), 100)
}

// swapServers begins with the leader.
func (r *rollout) swapServers(binary string) {
	leader := r.status().GetLeader()
	r.swapServer(leader, binary)

	// The leader crashes while the cluster runs both versions.
	victim := r.status().GetLeader()
	r.kill(victim)
	r.restartServer(victim, r.processes[victim].binary)
	r.kills++
	r.leaderChanges++
	r.verifyWork()
	if r.highestLevel() > r.level {
		output, code := r.try("cluster", "upgrade")
		require.NotZero(r.t, code, "the level was raised while a server ran the previous release: %s", output)
	}

	for _, id := range slices.DeleteFunc(slices.Clone(founders), func(id string) bool { return id == leader }) {
		r.swapServer(id, binary)
	}
}

func (r *rollout) swapServer(id, binary string) {
	if r.status().GetLeader() == id {
		r.leaderChanges++
	}
	r.stop(id)
	r.restartServer(id, binary)
	r.swaps++
}

func (r *rollout) restartServer(id, binary string) {
	// The new leader is read while the server is still down. After its restart, the old leader could be elected again.
	require.NotEqual(r.t, id, r.status().GetLeader())
	r.restart(id, binary)
	r.weir("cluster", "members", "--wait", "--timeout=1m")
	r.awaitVoters(founders...)
	r.load.runFor(1)
}

func (r *rollout) swapNodes(binary string) {
	for _, name := range agents {
		r.stop(name)
		r.restart(name, binary)
		r.awaitAgents()
		r.swaps++
	}
	r.group.swapWorkers(binary)
	r.consumers.swapWorkers(binary)
}

func (r *rollout) resizeGroup() {
	r.group.resize()
	r.resizes++
	r.consumers.resize(r.group.count)
}

func (r *rollout) verifyWork() {
	r.feed.verify()
	r.group.verify()
	r.consumers.verify()
}

// highestLevel returns the highest feature level that any server supports. It is the release's own as long as the current build
// has added none.
func (r *rollout) highestLevel() (level uint32) {
	for _, member := range r.status().GetMembers() {
		level = max(level, member.GetHighestLevel())
	}
	return level
}
