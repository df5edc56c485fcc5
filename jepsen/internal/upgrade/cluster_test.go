//go:build full

package upgrade

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
)

const (
	manifestFile = "manifest.json"
	completeLog  = "complete.wal2json"
	sourceLog    = "source.wal2json"
)

// manifest is what the released build reported before it was killed.
type manifest struct {
	// HashIndex lies after every server's snapshot, so the hash covers both the restore and the replay.
	HashIndex    uint64
	HashA, HashB uint64
	Level        uint32
	Requests     []request
	// Remaining are the parts of the change log that the released build never saw.
	Remaining []part `json:",omitempty"`
	// Events are the start of the cluster's history. Their log entries are compacted, so only the history files have them.
	Events []event `json:",omitempty"`
	// Backup is the output of `weir backup verify`.
	Backup map[string]any `json:",omitempty"`
}

// request is a serialized CreateChangefeedRequest and its first response.
type request struct {
	Body     []byte
	Response response
}

type response struct {
	Index    uint64
	Reason   string
	Replayed bool
}

// part ends at byte End of the change log, with the transaction at position TS.
type part struct {
	End int64
	TS  uint64
}

// subnet is fixed because the Raft configuration and the sink URIs in the fixtures contain addresses.
const subnet = "127.254.40."

type fixedHosts struct{}

func (fixedHosts) Address(server string) string       { return subnet + strings.TrimPrefix(server, "s") }
func (fixedHosts) On(_ string, do func() error) error { return do() }

// testCluster is three servers, a spare machine and an agent whose working directory is dir.
type testCluster struct {
	*cluster.Cluster
	t   *testing.T
	dir string
	api *client.Client
}

// newCluster starts no process. It waits for any other test run on this machine that is using the subnet.
//
//nolint:unparam // the generator of archives, which has a build tag of its own, passes another threshold
func newCluster(t *testing.T, binary string, snapshotThreshold int) *testCluster {
	c := &testCluster{t: t, dir: t.TempDir()}
	require.EventuallyWithT(t, func(try *assert.CollectT) {
		lock, err := net.Listen("tcp", subnet+"1:7300")
		require.NoError(try, err)
		t.Cleanup(func() { require.NoError(t, lock.Close()) })
	}, 5*time.Minute, 100*time.Millisecond)
	var err error
	c.Cluster, err = cluster.New(cluster.Config{
		Dir: c.dir, Binary: binary, Servers: 3, Spares: 1, Agents: 1, Hosts: fixedHosts{},
		SnapshotThreshold: snapshotThreshold, SnapshotInterval: time.Second, TrailingLogs: 64,
	})
	require.NoError(t, err)
	c.api, err = client.New(client.Config{Addresses: c.Addresses(), By: "upgrade-test"})
	require.NoError(t, err)
	t.Cleanup(func() {
		c.api.Close()
		c.Stop(0)
		for _, p := range c.WithSpares() {
			if output, err := os.ReadFile(p.LogFile); t.Failed() && err == nil {
				t.Logf("last output of %s:\n%s", p.Name, output[max(0, len(output)-3000):])
			}
		}
	})
	return c
}

func (c *testCluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *testCluster) read(name string) []byte {
	raw, err := os.ReadFile(c.path(name))
	require.NoError(c.t, err)
	return raw
}

// eventually retries a check until it passes, and fails at once if a process exits.
func (c *testCluster) eventually(check func(ctx context.Context, t *assert.CollectT)) {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer cancel()
		if len(c.Crashed()) == 0 {
			check(ctx, t)
		}
	}, 2*time.Minute, 10*time.Millisecond)
	require.Empty(c.t, c.Crashed())
}

func (c *testCluster) killAll() {
	for _, p := range c.WithSpares() {
		if p.Running() {
			_, err := p.Kill()
			require.NoError(c.t, err)
		}
	}
}

// status waits for a leader.
func (c *testCluster) status() (status *weirv1.GetStatusResponse) {
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		var err error
		status, err = c.api.Status(ctx, false, nil)
		require.NoError(t, err)
	})
	return status
}

// hashAt returns the state hash at an index, which must be the same on all running servers.
func (c *testCluster) hashAt(index uint64) [2]uint64 {
	require.Empty(c.t, c.Crashed())
	var hashes [][2]uint64
	for _, server := range c.Machines() {
		if !server.Running() {
			continue
		}
		address := c.Address(server)
		c.eventually(func(ctx context.Context, t *assert.CollectT) {
			hash, err := c.api.HashAt(ctx, address, index)
			require.NoError(t, err)
			hashes = append(hashes, [2]uint64{hash.GetA(), hash.GetB()})
		})
		require.Equal(c.t, hashes[0], hashes[len(hashes)-1], "state hash of %s at entry %d", address, index)
	}
	return hashes[0]
}

// extendSource appends to the source until it ends with the given part.
func (c *testCluster) extendSource(to part) {
	file, err := os.OpenFile(c.path(sourceLog), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(c.t, err)
	_, err = file.Write(c.read(completeLog)[len(c.read(sourceLog)):to.End])
	require.NoError(c.t, err)
	require.NoError(c.t, file.Close())
}

func (c *testCluster) awaitWatermark(changefeed string, ts uint64) {
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		feed, err := c.api.Changefeed(ctx, changefeed, nil)
		require.NoError(t, err)
		require.GreaterOrEqual(t, feed.GetWatermark().GetTs(), ts, "%v", feed)
	})
}

// send returns the cluster's verdict on a request, whether accepted or rejected.
func (c *testCluster) send(req *weirv1.CreateChangefeedRequest) response {
	resp, err := c.api.CreateChangefeed(c.t.Context(), req)
	if err == nil {
		return response{Index: resp.GetHeader().GetIndex(), Replayed: resp.GetHeader().GetReplayed()}
	}
	var rejection *client.Error
	require.ErrorAs(c.t, err, &rejection)
	index, parseErr := strconv.ParseUint(rejection.Facts["index"], 10, 64)
	require.NoError(c.t, parseErr, "no verdict: %v", err)
	return response{Index: index, Reason: rejection.Reason, Replayed: rejection.Facts["replayed"] == "true"}
}
