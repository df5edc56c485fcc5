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
	if c.status().GetLeader() != "s1" {
		c.weir("cluster", "transfer", "s1")
	}
	// Without s2, nothing is acknowledged before s3 has stored it.
	c.kill("s2")
	load.runFor(5)
	old := c.status().GetGeneration()
	c.kill("s1", "s3")
	load.stop()
	sink := sqliteSink(t, "moved")
	sink.collectTokens(t)

	before := checksums(t, "s3.data")
	c.weir("server", "restore", "--id=s3", "--data=s3.recovered", "--from=s3.data", "--dry-run")
	require.NoDirExists(t, workPath("s3.recovered"))
	c.weir("server", "restore", "--id=s3", "--data=s3.recovered", "--from=s3.data")
	require.Equal(t, before, checksums(t, "s3.data"), "the surviving directory is only read")
	c.startServer("s3", binary, "s3.recovered", "--peer", c.peer("s3"))
	c.join("s4", "s4.data")
	c.join("s5", "s5.data")
	c.awaitVoters("s3", "s4", "s5")
	feed.verify()
	count(t, "older tokens rejected", c.tryOlderTokens(sink), 30)
	recovered := c.status()
	require.Greater(t, recovered.GetGeneration(), old)

	c.restart("s1", binary)
	c.restart("s2", binary)
	// A restarted agent tries the old majority's addresses first.
	for _, name := range agents {
		c.stop(name)
		c.restart(name, binary)
	}
	for _, id := range []string{"s1", "s2"} {
		require.Equal(t, exitWrongCluster, c.exitCode(id), "exit code of %s", id)
	}
	c.awaitAgents()
	feed.verify()
	c.awaitVoters("s3", "s4", "s5")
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
