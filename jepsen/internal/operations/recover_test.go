//go:build nightly

package operations

import (
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const exitWrongCluster = 75

func TestRecoverFromOneDirectory(t *testing.T) {
	t.Parallel()
	isolated(t, recoverFromOneDirectory)
}

// recoverFromOneDirectory rebuilds a cluster from a follower that was killed under load. Then the lost majority returns.
func recoverFromOneDirectory(t *testing.T) {
	binary := os.Getenv(binaryVar)
	c := startTLSCluster(t)
	feed, load := c.startFileFeed(), c.startLightLoad()
	// The roles follow the first election. A transfer would add an election, which a slow disk can make its target lose.
	leader := c.status().GetLeader()
	followers := slices.DeleteFunc([]string{"s1", "s2", "s3"}, func(id string) bool { return id == leader })
	require.Len(t, followers, 2)
	first, survivor := followers[0], followers[1]
	// Without the first follower, nothing is acknowledged before the survivor has stored it.
	c.kill(first)
	load.runFor(5)
	old := c.status().GetGeneration()
	c.kill(leader, survivor)
	load.abandon()
	sink := sqliteSink(t, "moved")
	sink.collectTokens(t)

	data, recoveredData := survivor+".data", survivor+".recovered"
	before := checksums(t, data)
	c.weir("server", "restore", "--id="+survivor, "--data="+recoveredData, "--from="+data, "--dry-run")
	require.NoDirExists(t, workPath(recoveredData))
	c.weir("server", "restore", "--id="+survivor, "--data="+recoveredData, "--from="+data)
	require.Equal(t, before, checksums(t, data), "the surviving directory is only read")
	c.startServer(survivor, binary, recoveredData, "--peer", c.peer(survivor))
	c.join("s4", "s4.data")
	c.join("s5", "s5.data")
	c.awaitVoters(survivor, "s4", "s5")
	feed.verify()
	count(t, "older tokens rejected", c.tryOlderTokens(sink), 30)
	recovered := c.status()
	require.Greater(t, recovered.GetGeneration(), old)

	c.restart(leader, binary)
	c.restart(first, binary)
	// A restarted agent tries the old majority's addresses first.
	for _, name := range agents {
		c.stop(name)
		c.restart(name, binary)
	}
	for _, id := range []string{leader, first} {
		require.Equal(t, exitWrongCluster, c.exitCode(id), "exit code of %s", id)
	}
	c.awaitAgents()
	feed.verify()
	c.awaitVoters(survivor, "s4", "s5")
	require.Equal(t, recovered.GetTerm(), c.status().GetTerm(), "the old majority caused an election")
	kept, _ := load.verify(math.MaxUint64)
	count(t, "acknowledged verdicts found unchanged", kept, max(load.acknowledged(), 5*lightRate))
}

// checksums lists the files of a directory with a checksum of each.
func checksums(t *testing.T, dir string) []string {
	output, err := exec.Command("find", workPath(dir), "-type", "f", "-exec", "cksum", "{}", "+").Output()
	require.NoError(t, err)
	require.NotEmpty(t, output)
	return slices.Sorted(strings.Lines(string(output)))
}
