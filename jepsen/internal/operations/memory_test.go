//go:build nightly

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
)

// TestServersFitTheChartsRequest measures the table of docs/operate/capacity.md. All shards fail for the time in WEIR_SOAK, as in an
// outage of their database, and are then moved until the servers retain as much as they ever will.
func TestServersFitTheChartsRequest(t *testing.T) {
	if soakTime(t) == 0 {
		t.Skipf("set %s to a duration", soakVar)
	}
	values, err := os.ReadFile("../../../deploy/helm/weir/values.yaml")
	require.NoError(t, err)
	requested := mebibytes(t, string(values), `(?s)\nserver:.*?memory: (\d+)Mi`, 1)
	for _, count := range []int{1000, 10_000} {
		t.Run(strconv.Itoa(count), func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				c := startTLSCluster(t)
				for _, id := range founders { // with the default distance between snapshots
					c.processes[id] = member{c.processes[id].Process, c.processes[id].binary, slices.DeleteFunc(c.processes[id].args, func(arg string) bool {
						return strings.HasPrefix(arg, "--snapshot-") || strings.HasPrefix(arg, "--trailing-")
					})}
					c.restartWith(id)
				}
				g := c.startIdleGroup("idle", count)
				c.peakMemory("running")
				g.failing.Store(true)
				c.weir("group", "pause", g.name, "--yes", "--timeout=1m") // the next owners fail
				g.awaitRunning(0)
				c.weir("group", "resume", g.name, "--timeout=1m")
				time.Sleep(soakTime(t))
				g.failing.Store(false)
				c.weir("group", "resume", g.name, "--timeout=1m")
				g.awaitRunning(count)
				c.peakMemory("after the outage")
				g.fillRetention()
				require.LessOrEqual(t, c.peakMemory("with the retention full"), requested)
			})
		})
	}
}

func mebibytes(t *testing.T, text, pattern string, perMebibyte int) int {
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	require.NotNil(t, found, pattern)
	n, err := strconv.Atoi(found[1])
	require.NoError(t, err)
	return n / perMebibyte
}

// peakMemory returns the most that a server has had resident, in MiB.
func (c *testCluster) peakMemory(phase string) int {
	var peaks []int
	for _, id := range founders {
		require.True(c.t, c.processes[id].Running(), id)
		peaks = append(peaks, mebibytes(c.t, readFile(c.t, fmt.Sprintf("/proc/%d/status", c.processes[id].PID())), `VmHWM:\s*(\d+)`, 1024))
	}
	c.t.Logf("%s: the servers have peaked at %v MiB, and %s leads", phase, peaks, c.status().GetLeader())
	return slices.Max(peaks)
}

// idleGroup has two workers in the test's process, whose handlers do nothing.
type idleGroup struct {
	c       *testCluster
	name    string
	count   int
	failing atomic.Bool
	running atomic.Int64
	stop    func()
}

func (c *testCluster) startIdleGroup(name string, count int) *idleGroup {
	ctx, cancel := context.WithCancel(c.t.Context())
	var workers sync.WaitGroup
	g := &idleGroup{c: c, name: name, count: count, stop: func() {
		cancel()
		workers.Wait()
	}}
	c.t.Cleanup(g.stop)
	c.site.sh("bin/weir tls issue worker " + g.name)
	for _, worker := range []string{"a", "b"} {
		config := shards.Config{
			Group: g.name, Name: worker, Count: count, Servers: c.addresses(founders), TLS: c.tls(g.name + ".worker"), Logger: hclog.NewNullLogger(),
		}
		workers.Go(func() { assert.NoError(c.t, shards.Run(ctx, config, g.handle)) })
	}
	g.awaitRunning(count)
	return g
}

func (g *idleGroup) handle(ctx context.Context, _ *shards.Shard) error {
	if g.failing.Load() {
		return errors.New(strings.Repeat("long ", 200))
	}
	g.running.Add(1)
	defer g.running.Add(-1)
	<-ctx.Done()
	return nil
}

func (g *idleGroup) awaitRunning(count int) {
	require.Eventually(g.c.t, func() bool { return g.running.Load() == int64(count) }, 5*time.Minute, 50*time.Millisecond)
}

func (c *testCluster) policy() *weirv1.Policy {
	response, err := weirv1.NewClusterClient(c.api).GetPolicy(c.t.Context(), &weirv1.GetPolicyRequest{})
	require.NoError(c.t, err)
	return response.GetPolicy()
}

// fillRetention moves the shards until each has as many former owners as the policy keeps, and the cache of requests is full.
func (g *idleGroup) fillRetention() {
	policy, ctx := g.c.policy(), g.c.t.Context()
	var moved atomic.Int64
	for moved.Load() < int64(max(g.count*int(policy.GetKeepHistoryEach()), int(policy.GetKeepRequests()))) {
		var moves errgroup.Group
		moves.SetLimit(128)
		for shard, err := range g.c.api.Shards(ctx, &weirv1.ListShardsRequest{Group: g.name, PageSize: 5000}) {
			require.NoError(g.c.t, err)
			to := map[bool]string{true: "/b", false: "/a"}[shard.GetNode() == g.name+"/a"]
			moves.Go(func() error {
				_, err := g.c.api.AdmitOperator(ctx, &weirv1.OperatorSpec{
					Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: shard.GetDispatcher(), FromAny: true, To: g.name + to,
				})
				if rejection, ok := errors.AsType[*client.Error](err); ok && rejection.Class == client.Rejected {
					return nil // its previous move is still running
				}
				moved.Add(1)
				return err
			})
		}
		require.NoError(g.c.t, moves.Wait())
	}
	g.awaitRunning(g.count)
}
