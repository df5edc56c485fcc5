//go:build full && fixture

package upgrade

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"context"
	"encoding/json"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/release"
	"github.com/weir-project/weir/jepsen/internal/upgrade/shardworker"
)

func TestGenerateFixture(t *testing.T) { generateMissing(t, release.All, archivePath, generate) }

// generateMissing runs a generator for each release that has no archive yet. It never replaces an archive.
func generateMissing(t *testing.T, releases []release.Release, path func(release.Release) string, write func(*testing.T, release.Release)) {
	for _, r := range releases {
		if _, err := os.Stat(path(r)); err != nil {
			t.Run(r.Version, func(t *testing.T) { write(t, r) })
		}
	}
}

func releasedBinary(t *testing.T, of release.Release) string {
	binary, err := of.Build(t.Context())
	require.NoError(t, err)
	return binary
}

func generate(t *testing.T, from release.Release) {
	workerBinary := filepath.Join(t.TempDir(), "worker")
	require.NoError(t, from.BuildProgram(t.Context(), shardworker.Dir, "./"+shardworker.Dir+"/run", workerBinary))
	c, sinks := newCluster(t, releasedBinary(t, from), 1000), allSinks()
	for _, s := range sinks {
		s.open(t, c)
	}
	parts := c.writeChangeLog()
	m := manifest{Remaining: parts[3:]}
	c.extendSource(parts[0])
	require.NoError(t, c.Start())
	g := c.createGroup(from, sinks)
	for _, s := range sinks {
		m.Requests = append(m.Requests, c.createChangefeed(s, ""))
		c.awaitWatermark(s.name, parts[0].TS)
	}
	// The changefeeds have used many epochs, so the shards' tokens are far above those that the earlier directories will issue.
	workers := []*process.Process{g.launch([]string{workerBinary}, "released", 0)}
	g.verify()
	workers = append(workers, g.startResizedGroups(from, workerBinary)...)
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		m.Events = c.events(ctx, t)
		require.True(t, slices.ContainsFunc(m.Events, func(e event) bool { return e.Kind == "failure" }), "%v", m.Events)
	})
	c.installSnapshot()

	// The responses above are in the snapshots; this one is only in the log.
	m.Requests = append(m.Requests, c.createChangefeed(sinks[0], "CHANGEFEED_EXISTS"))
	c.extendSource(parts[1])
	for _, s := range sinks {
		c.awaitWatermark(s.name, parts[1].TS)
	}
	g.verify()
	g.verifyResized(archivedCount)
	c.extendSource(parts[2])
	c.awaitWatermark(sinks[0].name, parts[1].TS+1)
	require.NoError(t, c.Agents[0].Freeze())
	c.recordState(&m)
	feed, err := c.api.Changefeed(t.Context(), sinks[0].name, nil)
	require.NoError(t, err)
	require.Less(t, feed.GetWatermark().GetTs(), parts[2].TS, "the changefeed caught up before the kill; run the generator again")
	for _, worker := range workers {
		require.NoError(t, worker.Kill())
	}
	c.killAll()

	for _, s := range sinks[1:] {
		require.NoError(t, os.WriteFile(c.path(s.name+".sql"), s.dump(t), 0o600))
	}
	c.archive(m, archivePath(from))
}

// awaitLevel waits until a new cluster has raised its feature level.
func (c *testCluster) awaitLevel(level uint32) {
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		status, err := c.api.Status(ctx, false, nil)
		require.NoError(t, err)
		require.GreaterOrEqual(t, status.GetLevel(), level)
	})
}

// recordState notes the feature level and state hash that the current build must arrive at.
func (c *testCluster) recordState(m *manifest) {
	status := c.status()
	m.Level, m.HashIndex = status.GetLevel(), status.GetHeader().GetIndex()
	hash := c.hashAt(m.HashIndex)
	m.HashA, m.HashB = hash[0], hash[1]
}

// writeChangeLog writes five parts. Few keys make later parts update and delete the rows of earlier ones.
func (c *testCluster) writeChangeLog() (parts []part) {
	tables := changelog.MainTables()
	for i := range tables {
		tables[i].Keys = 100
	}
	log, err := changelog.Create(c.path(completeLog), tables, 1)
	require.NoError(c.t, err)
	for _, rows := range []int{150, 50, 400, 100, 100} {
		require.NoError(c.t, log.Truncate(2))
		require.NoError(c.t, log.Append(rows))
		require.NoError(c.t, log.Touch())
		parts = append(parts, part{End: int64(len(c.read(completeLog))), TS: log.Position()})
	}
	require.NoError(c.t, log.Close())
	return parts
}

func (c *testCluster) createChangefeed(s *sink, wantReason string) request {
	header, err := c.api.NewRequest(c.t.Context())
	require.NoError(c.t, err)
	req := &weirv1.CreateChangefeedRequest{
		Header: header, Name: s.name, Source: "wal2json:" + sourceLog + "?follow=true", Sink: s.uri, SinkFenced: true,
		Start: &weirv1.Position{Ts: changelog.Start}, SyncPointEvery: 3000,
		Tables: []*weirv1.TableSpec{
			{Schema: "public", Name: "accounts", SplitKeys: [][]byte{changelog.IntegerKey(150)}},
			{Schema: "public", Name: "orders"},
			{Schema: "public", Name: "lines"},
		},
	}
	body, err := proto.Marshal(req)
	require.NoError(c.t, err)
	resp := c.send(req)
	require.Equal(c.t, wantReason, resp.Reason)
	return request{Body: body, Response: resp}
}

// installSnapshot keeps s3 down until it can catch up only from a snapshot.
func (c *testCluster) installSnapshot() {
	_, err := c.Servers[2].Kill()
	require.NoError(c.t, err)
	header, err := c.api.NewRequest(c.t.Context())
	require.NoError(c.t, err)
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		// Each retry of one request takes a log entry and adds nothing to the state.
		_, _ = weirv1.NewOperatorsClient(c.api).CancelOperator(ctx, &weirv1.CancelOperatorRequest{Header: header, OpId: math.MaxInt64})
		require.Contains(t, string(c.read("s1.log")), "compacting logs")
		require.Contains(t, string(c.read("s2.log")), "compacting logs")
	})
	require.NoError(c.t, c.Start())
	c.eventually(func(_ context.Context, t *assert.CollectT) {
		require.Contains(t, string(c.read("s3.log")), "Installed remote snapshot")
	})
}

// clientDirectives are lines of a dump that older client programs reject.
var clientDirectives = regexp.MustCompile(`(?m)^(\\(un)?restrict |/\*M?!999999).*\n`)

func (s *sink) dump(t *testing.T) []byte {
	command := []string{"pg_dump", "--no-owner"}
	if s.kind == database.MariaDB {
		command = []string{"mariadb-dump", "--skip-comments", "--hex-blob"}
	}
	return clientDirectives.ReplaceAll(s.runClient(t, nil, command[0], command[1:]...), nil)
}

// archive leaves out the output of the processes, which contains paths of this machine.
func (c *testCluster) archive(m manifest, path string) {
	raw, err := json.MarshalIndent(m, "", "  ")
	require.NoError(c.t, err)
	require.NoError(c.t, os.WriteFile(c.path(manifestFile), raw, 0o600))
	for _, p := range c.WithSpares() {
		require.NoError(c.t, os.RemoveAll(p.LogFile))
	}
	require.NoError(c.t, os.Remove(c.Ledger("n1")))
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	w.RegisterCompressor(zip.Deflate, func(out io.Writer) (io.WriteCloser, error) { return flate.NewWriter(out, flate.BestCompression) })
	require.NoError(c.t, w.AddFS(os.DirFS(c.dir)))
	require.NoError(c.t, w.Close())
	require.NoError(c.t, os.WriteFile(path, archive.Bytes(), 0o644))
}
