//go:build nightly

package operations

import (
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

const exitRemoved = 77

func TestMembership(t *testing.T) { isolated(t, membership) }

// membership grows three servers to five, shrinks them to three, and replaces each founder in a different condition.
func membership(t *testing.T) {
	binary := os.Getenv(binaryVar)
	c := startTLSCluster(t)
	feed, load := c.startFileFeed(), c.startFullLoad()
	load.runFor(2)

	members := slices.Clone(founders)
	var joins, removals, leaderChanges, quietExits int
	join := func(ids ...string) {
		for _, id := range ids {
			c.join(id, id+".data")
			members = append(members, id)
			joins++
		}
		c.weir("cluster", "members", "--wait", "--voters", strconv.Itoa(len(members)), "--timeout=1m")
		c.awaitVoters(members...)
	}
	remove := func(id string) {
		c.weir("cluster", "remove", id)
		members = slices.DeleteFunc(members, func(member string) bool { return member == id })
		c.awaitVoters(members...)
		removals++
	}
	transfer := func(id string) {
		if c.status().GetLeader() != id {
			c.weir("cluster", "transfer", id)
			require.Equal(t, id, c.status().GetLeader())
			leaderChanges++
		}
	}
	// exitsQuietly checks that the term stays the same from before the step until well after the server's exit.
	exitsQuietly := func(id string, step func()) {
		term := c.status().GetTerm()
		step()
		require.Equal(t, exitRemoved, c.exitCode(id), "exit code of %s", id)
		load.runFor(2)
		require.Equal(t, term, c.status().GetTerm(), "removed server %s caused an election", id)
		quietExits++
	}

	join("s4", "s5")
	transfer("s4")
	exitsQuietly("s5", func() { remove("s5") })
	transfer("s1")
	exitsQuietly("s4", func() { remove("s4") })

	t.Log("s1 is killed while it leads, and restarts after its replacement")
	c.kill("s1")
	require.NotEqual(t, "s1", c.status().GetLeader())
	leaderChanges++
	remove("s1")
	join("s6")
	exitsQuietly("s1", func() { c.restart("s1", binary) })

	t.Log("s2 is replaced during a partition, which then heals")
	transfer("s3")
	exitsQuietly("s2", func() {
		c.site.sh("ip link set s2 nomaster")
		remove("s2")
		join("s7")
		require.True(t, c.processes["s2"].Running(), "s2 learned of its removal despite the partition")
		c.site.sh("ip link set s2 master lan")
	})

	t.Log("s3, the last address that clients and agents were given, is removed while it leads")
	term := c.status().GetTerm()
	remove("s3")
	require.Equal(t, exitRemoved, c.exitCode("s3"))
	require.Equal(t, term+1, c.status().GetTerm(), "removing the leader takes one leadership transfer")
	leaderChanges++
	join("s8")
	exitsQuietly("s3", func() { c.restart("s3", binary) })

	t.Log("clients and agents must know more of the new servers than the leader")
	leader := c.status().GetLeader()
	c.kill(leader)
	load.runFor(2)
	leaderChanges++
	c.awaitAgents()
	feed.verify()
	c.restart(leader, binary)
	c.awaitVoters("s6", "s7", "s8")

	load.finish(t)
	count(t, "servers joined", joins, 5)
	count(t, "servers removed", removals, 5)
	count(t, "leader changes", leaderChanges, 3)
	count(t, "removed servers that exited without an election", quietExits, 5)
}
