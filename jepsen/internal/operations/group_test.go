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
	"github.com/weir-project/weir/jepsen/internal/python"
	"github.com/weir-project/weir/jepsen/internal/release"
)

const (
	groupName = "tenants"
	// keyCount is the highest count that the group has. A shard has the keys that equal its number, modulo its count.
	keyCount = 4
	// shardScript appends the owner's token to the file of each of the shard's keys. It holds a lock on that file, so a second owner
	// notices the first, even if its shard has another count.
	shardScript = `for key in $(seq "$WEIR_SHARD" "$WEIR_SHARD_COUNT" 3); do (
			exec 9>>"$key.tokens"
			flock --nonblock 9 || echo overlap >&9
			while echo "$WEIR_TOKEN" >&9; do sleep 0.25; done
		) & done; wait`
	pythonWorker = "python"
)

var groupWorkers = []string{"g1", "g2"}

// shardGroup is a group whose workers are `weir run`, so that they can be of either version. One more has the previous release's
// Python package.
type shardGroup struct {
	c       *testCluster
	count   int
	workers map[string]*process.Process
}

func (c *testCluster) startGroup(binary string) *shardGroup {
	g := &shardGroup{c: c, count: keyCount, workers: map[string]*process.Process{}}
	for _, name := range groupWorkers {
		g.startWorker(name, binary)
	}
	g.startPython()
	g.verify()
	return g
}

func (g *shardGroup) startWorker(name, binary string) {
	command := []string{binary, "run", groupName, "--shards", strconv.Itoa(keyCount), "--name", name, "--servers", g.servers(), "--resizable"}
	g.launch(name, append(command, "--", "sh", "-c", shardScript))
}

// startPython starts the worker that is never replaced. It gets the even keys, whatever the count, because new shards inherit pins.
func (g *shardGroup) startPython() {
	t := g.c.t
	command, err := python.ReleasedCommand(t.Context(), release.Newest, workPath(), "jepsen/internal/operations/testdata/keyworker.py")
	require.NoError(t, err)
	g.launch(pythonWorker, append(command, groupName, pythonWorker, g.servers(), strconv.Itoa(keyCount)))
	for key := 0; key < keyCount; key += 2 {
		g.c.weir("group", "pin", groupName, strconv.Itoa(key), pythonWorker)
	}
}

func (g *shardGroup) servers() string { return strings.Join(g.c.addresses(founders), ",") }

func (g *shardGroup) launch(name string, command []string) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = workPath()
	worker, err := process.StartLogged(cmd, workPath(name+".log"))
	require.NoError(g.c.t, err)
	g.workers[name] = worker
	g.c.awaitNodes([]string{groupName + "/" + name})
}

// resize merges the shards in pairs, or splits them again.
func (g *shardGroup) resize() {
	if g.count == keyCount {
		g.count /= 2
	} else {
		g.count *= 2
	}
	g.c.weir("group", "resize", groupName, "--shards", strconv.Itoa(g.count), "--wait", "--timeout=2m")
	g.verify()
}

// swapWorkers replaces one `weir run` after the other. While one is down, the remaining workers must take over its shards.
func (g *shardGroup) swapWorkers(binary string) {
	for _, name := range groupWorkers {
		require.NoError(g.c.t, g.workers[name].Signal(syscall.SIGTERM), name)
		g.workers[name].RequireExit(g.c.t, 0)
		g.verify()
		g.startWorker(name, binary)
	}
}

// verify checks that every key gets new work under the token that the cluster shows for its shard, that its tokens never went back,
// and that it never had two owners. It returns the number of times that a key has changed its owner.
func (g *shardGroup) verify() (handoffs int) {
	for key := range keyCount {
		before := len(g.tokens(key))
		var lines []string
		eventually(g.c.t, func(ctx context.Context, t *assert.CollectT) {
			lines = g.tokens(key)
			shard := g.shardOf(ctx, t, key)
			require.Contains(t, lines[before:], strconv.FormatUint(shard.GetToken(), 10), "new work for key %d", key)
			if key%2 == 0 {
				require.Equal(t, groupName+"/"+pythonWorker, shard.GetNode())
			}
		})
		var tokens []uint64
		for _, line := range slices.Compact(lines) {
			token, err := strconv.ParseUint(line, 10, 64)
			require.NoError(g.c.t, err, "key %d had two owners", key)
			tokens = append(tokens, token)
		}
		require.IsIncreasing(g.c.t, tokens, "tokens of key %d", key)
		handoffs += len(tokens) - 1
	}
	return handoffs
}

// tokens returns the lines of a key's file, which is missing until the key has had an owner.
func (g *shardGroup) tokens(key int) []string {
	raw, _ := os.ReadFile(workPath(strconv.Itoa(key) + ".tokens"))
	return strings.Fields(string(raw))
}

func (g *shardGroup) shardOf(ctx context.Context, t require.TestingT, key int) *weirv1.Shard {
	byName := map[string]*weirv1.Shard{}
	for shard, err := range g.c.api.Shards(ctx, &weirv1.ListShardsRequest{Group: groupName}) {
		require.NoError(t, err)
		byName[shard.GetName()] = shard
	}
	require.Len(t, byName, g.count)
	return byName[strconv.Itoa(key%g.count)]
}
