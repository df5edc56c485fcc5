//go:build full

package raftnode_test

import (
	"flag"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/raftnode"
)

var (
	behindMB = flag.Int("raftnode.behind", 10, "how many megabytes the follower on the slow link is behind")
	linkMbit = flag.Int("raftnode.link", 6, "speed of the slow link, in Mbit/s")
)

// largeEntry is a Goodbye of an unknown node, of about that many megabytes. It is logged, and then rejected.
func largeEntry(megabytes int) fsm.Proposal {
	const high, size = 1 << 63, 32
	placement := fsm.PlacementPosition{Dispatcher: high, Epoch: high, HasPosition: true, Position: fsm.At(high)}
	return fsm.Proposal{Command: &fsm.Goodbye{Node: "nobody", Stopped: slices.Repeat([]fsm.PlacementPosition{placement}, megabytes*1e6/size)}}
}

// slowLink forwards connections to an address. All of them share the speed of one direction.
func slowLink(t *testing.T, from, to string, bytesPerSecond int) {
	listener, err := net.Listen("tcp", from)
	require.NoError(t, err)
	var routines sync.WaitGroup
	var link sync.Mutex
	var free time.Time
	t.Cleanup(func() {
		_ = listener.Close()
		routines.Wait()
	})
	forward := func(near, far net.Conn) {
		defer func() { _, _ = near.Close(), far.Close() }()
		for buffer := make([]byte, 16<<10); ; {
			n, err := near.Read(buffer)
			link.Lock()
			if idle := time.Now().Add(-10 * time.Millisecond); free.Before(idle) {
				free = idle
			}
			free = free.Add(time.Duration(n) * time.Second / time.Duration(bytesPerSecond))
			wait := time.Until(free)
			link.Unlock()
			time.Sleep(wait)
			if _, failed := far.Write(buffer[:n]); err != nil || failed != nil {
				return
			}
		}
	}
	routines.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", to)
			if err != nil {
				_ = near.Close()
				continue
			}
			routines.Go(func() { forward(near, far) })
			routines.Go(func() {
				_, _ = io.Copy(near, far)
				_ = near.Close()
			})
		}
	})
}

// With the default timing, an RPC has 3 s. The first entry alone needs longer than that.
func TestAFollowerCatchesUpOverASlowLink(t *testing.T) {
	tr := newTrio(t, func(cfg *raftnode.Config) {
		cfg.Timing.Multiplier, cfg.CommitTimeout, cfg.TrailingLogs = 1, 10*time.Second, raftnode.DefaultTrailingLogs
	})
	leader := tr.leader(t)
	behind := slices.DeleteFunc(slices.Sorted(maps.Keys(tr.servers)), func(id fsm.ServerID) bool { return id == leader })[0]
	require.NoError(t, tr.servers[behind].stop(t))
	delete(tr.servers, behind)
	for written := 0; written < *behindMB; {
		size := map[bool]int{true: 8, false: 2}[written == 0]
		// With one follower left, a slow write of a large entry can cost the leader its term. That is not the subject here.
		if _, err := tr.servers[tr.leader(t)].node.Propose(t.Context(), largeEntry(size)); err == nil {
			written += size
		}
	}
	last := tr.servers[tr.leader(t)].node.AppliedIndex()

	cfg, speed := tr.configs[behind], *linkMbit*1e6/8
	advertised := cfg.RaftBind
	cfg.RaftBind = process.FreeAddresses(t, 1)[0]
	slowLink(t, advertised, cfg.RaftBind, speed)
	began, needed := time.Now(), time.Duration(*behindMB)*1e6*time.Second/time.Duration(speed)
	tr.servers[behind] = run(t, cfg)
	require.Eventually(t, func() bool { return tr.servers[behind].node.AppliedIndex() >= last }, 3*needed+30*time.Second, 50*time.Millisecond)
	t.Logf("caught up with %d MB in %v; the link needs %v", *behindMB, time.Since(began).Round(time.Second), needed)
	require.Greater(t, time.Since(began), needed*9/10, "a snapshot has replaced the entries")
	tr.settle(t)
	for id, s := range tr.servers {
		require.NoError(t, s.stop(t), id)
	}
}

func TestLargeEntriesMakeASnapshotDueAndShortenTheLog(t *testing.T) {
	cfg := single(t)
	cfg.SnapshotInterval, cfg.CommitTimeout, cfg.TrailingLogs = 50*time.Millisecond, 10*time.Second, raftnode.DefaultTrailingLogs
	s := run(t, cfg)
	eventually(t, func() bool { return begun(s.node) })
	entry := largeEntry(2)
	for range 190 {
		_, err := s.node.Propose(t.Context(), entry)
		require.NoError(t, err)
	}
	eventually(t, func() bool { return s.node.Disk().EntriesSinceSnapshot < 40 })
	require.Less(t, s.node.Raft().ReloadableConfig().TrailingLogs, uint64(150))
	require.NoError(t, s.stop(t))
}
