//go:build nightly

package operations

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
)

const (
	groupName  = "tenants"
	shardCount = 4
	// shardScript appends the owner's token to the shard's file. It holds a lock on that file, so a second owner notices the first.
	shardScript = `exec 9>>"$WEIR_SHARD.tokens"
		flock --nonblock 9 || echo overlap >&9
		while echo "$WEIR_TOKEN" >&9; do sleep 0.25; done`
)

var groupWorkers = []string{"g1", "g2"}

// shardGroup is a group whose workers are `weir run`, so that they can be of any release that has groups.
type shardGroup struct {
	c       *testCluster
	workers map[string]*process.Process
}

func (c *testCluster) startGroup(binary string) *shardGroup {
	g := &shardGroup{c: c, workers: map[string]*process.Process{}}
	for _, name := range groupWorkers {
		g.startWorker(name, binary)
	}
	g.verify()
	return g
}

func (g *shardGroup) startWorker(name, binary string) {
	cmd := exec.Command(binary, "run", groupName, "--shards", strconv.Itoa(shardCount), "--name", name,
		"--servers", strings.Join(g.c.addresses(founders), ","), "--", "sh", "-c", shardScript)
	cmd.Dir = workPath()
	worker, err := process.StartLogged(cmd, workPath(name+".log"))
	require.NoError(g.c.t, err)
	g.workers[name] = worker
	g.c.awaitNodes([]string{groupName + "/" + name})
}

// swapWorkers replaces one worker after the other. While one is down, the other must take over all shards.
func (g *shardGroup) swapWorkers(binary string) {
	for _, name := range groupWorkers {
		require.NoError(g.c.t, g.workers[name].Signal(syscall.SIGTERM), name)
		g.workers[name].RequireExit(g.c.t, 0)
		g.verify()
		g.startWorker(name, binary)
	}
}

// verify checks that every shard does new work under the token that the cluster shows for it, that its tokens never went back,
// and that it never had two owners. It returns the number of times that a shard has changed its owner.
func (g *shardGroup) verify() (handoffs int) {
	for shard := range shardCount {
		name := strconv.Itoa(shard)
		before := len(g.tokens(name))
		var lines []string
		eventually(g.c.t, func(ctx context.Context, t *assert.CollectT) {
			lines = g.tokens(name)
			require.Contains(t, lines[before:], g.currentToken(ctx, t, name), "new work of shard %s", name)
		})
		var tokens []uint64
		for _, line := range slices.Compact(lines) {
			token, err := strconv.ParseUint(line, 10, 64)
			require.NoError(g.c.t, err, "shard %s had two owners", name)
			tokens = append(tokens, token)
		}
		require.IsIncreasing(g.c.t, tokens, "tokens of shard %s", name)
		handoffs += len(tokens) - 1
	}
	return handoffs
}

// tokens returns the lines of a shard's file, which is missing until the shard has had an owner.
func (g *shardGroup) tokens(shard string) []string {
	raw, _ := os.ReadFile(workPath(shard + ".tokens"))
	return strings.Fields(string(raw))
}

func (g *shardGroup) currentToken(ctx context.Context, t require.TestingT, name string) (token string) {
	for shard, err := range g.c.api.Shards(ctx, &weirv1.ListShardsRequest{Group: groupName}) {
		require.NoError(t, err)
		if shard.GetName() == name {
			token = strconv.FormatUint(shard.GetToken(), 10)
		}
	}
	return token
}
