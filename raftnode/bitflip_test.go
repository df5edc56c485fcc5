//go:build full

package raftnode_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/raftnode"
)

// flipTargets returns groups of byte offsets in a file. Most of a log file is unused, and most of the rest is entries, so that
// bits chosen evenly would hardly ever hit the structure of a page.
func flipTargets(path, data string) [][]int {
	var all, used, headers []int
	for i := range len(data) {
		all = append(all, i)
		if data[i] != 0 {
			used = append(used, i)
		}
	}
	if filepath.Base(path) != "raft.db" {
		return [][]int{all}
	}
	size := os.Getpagesize()
	for page := 0; page < len(data); page += size {
		if binary.NativeEndian.Uint64([]byte(data[page:])[:8]) != uint64(page/size) {
			continue
		}
		// The first bytes of the root page also hold the term, the vote and the page number of the log.
		for i := range 288 {
			headers = append(headers, page+i)
		}
	}
	return [][]int{all, used, used, used, headers, headers, headers, headers}
}

func writeTree(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	require.NoError(t, os.RemoveAll(dir))
	for path, data := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
		require.NoError(t, os.WriteFile(path, []byte(data), 0o600))
	}
}

// memoryDir returns a directory on which thousands of syncs take no time, if the machine has one.
func memoryDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "weir-flips-") //nolint:usetesting // t.TempDir cannot choose the file system
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return dir
}

func TestFlippedBitsAreDetectedOrChangeNothing(t *testing.T) {
	cfg := single(t)
	cfg.DataDir, cfg.TrailingLogs, cfg.DiskReserve = filepath.Join(memoryDir(t), "s1"), 30, -1
	filled(t, cfg)
	s := run(t, cfg) // a second term and a second snapshot
	eventually(t, func() bool { return begun(s.node) })
	for i := range 80 {
		require.NoError(t, raftnode.Outcome(s.node.Propose(t.Context(), register(fmt.Sprintf("c%d", i)))))
		if i == 20 {
			require.NoError(t, s.node.Snapshot(t.Context()))
		}
	}
	require.NoError(t, s.stop(t))
	files := tree(t, cfg.DataDir)
	want, _, err := raftnode.ReadStored(cfg)
	require.NoError(t, err)
	require.Len(t, want.Values, 3)
	require.Len(t, files, 10, "FORMAT, identity.json, raft.db, raft.end and two snapshots of three files")

	type target struct {
		path    string
		offsets []int
	}
	var targets []target
	for _, path := range slices.Sorted(maps.Keys(files)) {
		for _, offsets := range flipTargets(path, files[path]) {
			targets = append(targets, target{path, offsets})
		}
	}
	flips := testflag.Runs(2000)
	random := rand.New(rand.NewPCG(testflag.Seed(), 1))
	var rejected, repaired, harmless, silent int
	for i := range flips {
		at := targets[i%len(targets)]
		offset, bit := at.offsets[random.IntN(len(at.offsets))], random.IntN(8)
		data := []byte(files[at.path])
		data[offset] ^= 1 << bit
		flipped := maps.Clone(files)
		flipped[at.path] = string(data)
		writeTree(t, cfg.DataDir, flipped)

		got, repairs, err := raftnode.ReadStored(cfg)
		where := fmt.Sprintf("bit %d at offset %d of %s", bit, offset, at.path)
		switch fault, isFault := errors.AsType[*raftnode.FaultError](err); {
		case err != nil:
			require.True(t, isFault && fault.Cause == raftnode.FaultDamaged, "%s: %v", where, err)
			require.Empty(t, changes(flipped, tree(t, cfg.DataDir)), where)
			rejected++
		case !assert.Equal(t, want, got, where):
			silent++
		case repairs > 0:
			repaired++
		default:
			harmless++
		}
	}
	t.Logf("%d flips: %d detected (%d of them repaired without a peer), %d changed nothing, %d changed the data silently",
		flips, rejected+repaired, repaired, harmless, silent)
	require.Positive(t, rejected)
	require.Positive(t, repaired)
}
