//go:build full

package upgrade

import (
	"archive/zip"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/release"
)

// The tests run one at a time, because every archive has the same addresses.
func TestMain(m *testing.M) { os.Exit(process.Main(m, 1)) }

func TestContinueFromRelease(t *testing.T) {
	t.Parallel()
	for _, from := range release.All {
		t.Run(from.Version, func(t *testing.T) { continueFrom(t, process.Weir(t), archivePath(from)) })
	}
}

func archivePath(of release.Release) string { return filepath.Join("testdata", of.Version+".zip") }

func continueFrom(t *testing.T, binary, fixture string) {
	c := newCluster(t, binary, 0)
	m := c.extract(fixture)
	var sinks, missing []*sink
	for _, s := range allSinks() {
		require.True(t, t.Run("restore "+s.name, func(t *testing.T) {
			s.open(t, c)
			s.restore(t, c)
			s.archived = len(s.ledger(t))
		}))
		if s.db == nil {
			missing = append(missing, s)
		} else {
			sinks = append(sinks, s)
		}
	}

	var g *group
	if m.Level >= groupsLevel {
		g = c.openGroup(sinks, m.Level)
		if m.Level >= cursorLevel {
			g.requireReleasedCursors()
			g.addEvents(archivedCount)
		}
		g.verifyFences()
	}

	require.NoError(t, c.Start())
	require.Equal(t, [2]uint64{m.HashA, m.HashB}, c.hashAt(m.HashIndex), "the state differs from the released build's")
	for _, s := range missing {
		_, err := c.api.PauseChangefeed(t.Context(), s.name)
		require.NoError(t, err)
	}
	c.verifyReplays(m.Requests)
	c.replicate(m.Remaining[0], sinks)
	if g != nil {
		c.verifyHistory(m.Events)
		defer g.startWorker()()
		g.verify()
	}
	if m.Level >= barrierLevel {
		g.verifyBarriers()
	}
	if m.Level >= resizeLevel { // each language takes over the rows that the other has written
		defer g.startResizedPython(evenWorker, archivedCount)()
		defer g.startResizedGo(oddWorker, archivedCount)()
		g.verifyResized(archivedCount)
	}
	if m.Level >= cursorLevel {
		g.verifyEvents()
	}
	c.requireLevelOfPreviousRelease()

	c.upgrade()
	// The restart replays a log that has entries of both builds and their feature levels.
	index := c.status().GetHeader().GetIndex()
	hash := c.hashAt(index)
	c.killAll()
	require.NoError(t, c.Start())
	require.Equal(t, hash, c.hashAt(index))
	c.verifyReplays(m.Requests)
	c.replicate(m.Remaining[1], sinks)
	if g != nil {
		g.verify()
	}
	if m.Level >= resizeLevel {
		g.resize(archivedCount / 2)
	}
	if m.Level >= cursorLevel { // the merged shards find the release's rows of their count, whose positions are outdated
		g.addEvents(archivedCount)
		g.verifyEvents()
	}
}

func (c *testCluster) extract(fixture string) (m manifest) {
	archive, err := zip.OpenReader(fixture)
	require.NoError(c.t, err)
	require.NoError(c.t, os.CopyFS(c.dir, archive))
	require.NoError(c.t, archive.Close())
	require.NoError(c.t, json.Unmarshal(c.read(manifestFile), &m))
	return m
}

// requireLevelOfPreviousRelease checks that the leader has raised an archive's level just as far as it must. A rollback stays possible.
func (c *testCluster) requireLevelOfPreviousRelease() {
	require.Equal(c.t, previousRelease.Level, c.status().GetLevel())
}

var previousRelease = release.All[len(release.All)-1]

// upgrade retries because the command is rejected until every server has announced its version.
func (c *testCluster) upgrade() {
	c.eventually(func(ctx context.Context, t *assert.CollectT) {
		output, err := exec.CommandContext(ctx, c.Binary(), "cluster", "upgrade", "--servers", strings.Join(c.Addresses(), ",")).CombinedOutput()
		require.NoError(t, err, "%s", output)
	})
	status := c.status()
	require.Greater(c.t, status.GetLevel(), uint32(1))
	for _, member := range status.GetMembers() {
		require.Equal(c.t, member.GetHighestLevel(), status.GetLevel())
	}
}

// verifyReplays retries old requests, which must get their first responses.
func (c *testCluster) verifyReplays(requests []request) {
	require.NotEmpty(c.t, requests)
	for _, r := range requests {
		req := &weirv1.CreateChangefeedRequest{}
		require.NoError(c.t, proto.Unmarshal(r.Body, req))
		r.Response.Replayed = true
		require.Equal(c.t, r.Response, c.send(req))
	}
}

func (c *testCluster) replicate(to part, sinks []*sink) {
	c.extendSource(to)
	want, err := changelog.Replay(c.path(sourceLog))
	require.NoError(c.t, err)
	for _, s := range sinks {
		c.awaitWatermark(s.name, to.TS)
		s.verify(c.t, want)
	}
}
