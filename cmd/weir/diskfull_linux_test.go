//go:build nightly

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/diskspace"
	"github.com/weir-project/weir/internal/testing/process"
)

const inMountNamespace = "WEIR_TEST_MOUNT_NAMESPACE"

// TestDiskFull fills and frees the disks of three server processes under load. Nothing restarts a server that exits.
func TestDiskFull(t *testing.T) {
	if os.Getenv(inMountNamespace) == "" {
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestDiskFull$", "-test.v")
		cmd.Env = append(os.Environ(), inMountNamespace+"=1", process.BinaryVariable+"="+process.Weir(t))
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		child, err := process.Start(cmd)
		if errors.Is(err, os.ErrPermission) {
			t.Skip("mounting small file systems in a private mount namespace needs root")
		}
		require.NoError(t, err)
		require.NoError(t, child.Wait())
		return
	}
	c := startDiskCluster(t)
	stopLoad := c.load(t)
	for _, greedy := range []bool{false, true} {
		for _, victims := range []string{"leader", "follower", "both"} {
			c.fillAndFree(t, victims, greedy)
		}
	}
	for _, s := range c.servers {
		c.restartOnFullDisk(t, s)
	}

	acknowledged := stopLoad()
	feeds, err := c.api.Changefeeds(t.Context(), nil)
	require.NoError(t, err)
	stored := map[string]bool{}
	for _, f := range feeds {
		stored[f.GetName()] = true
	}
	for name, accepted := range acknowledged {
		require.Equal(t, accepted, stored[name], name)
	}
	t.Logf("%d requests accepted and all stored; %d rejected with DISK_SPACE_LOW and none stored; no server exited",
		c.accepted.Load(), c.rejected.Load())
	require.Greater(t, c.accepted.Load(), int64(100))
}

type diskServer struct {
	id, address, mount, fileSystem string
	args                           []string
	*process.Process               // the latest incarnation
}

// mountDisk mounts a small file system, or tmpfs if that kind cannot be made here.
func (s *diskServer) mountDisk(t *testing.T) {
	image := filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.WriteFile(image, nil, 0o600))
	require.NoError(t, os.Truncate(image, 320<<20))
	if exec.Command("mkfs."+s.fileSystem, "-q", image).Run() != nil || exec.Command("mount", "-o", "loop", image, s.mount).Run() != nil {
		s.fileSystem = "tmpfs"
		require.NoError(t, syscall.Mount("tmpfs", s.mount, "tmpfs", 0, "size=64m"))
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(s.mount, syscall.MNT_DETACH)) })
}

func (s *diskServer) start(t *testing.T) { s.Process = startWeir(t, s.args...) }

// fill takes all free space. A greedy filler also takes whatever is freed later, such as the reserve.
func (s *diskServer) fill(t *testing.T, greedy bool) (free func()) {
	f, err := os.Create(filepath.Join(s.mount, "filler"))
	require.NoError(t, err)
	var size int64
	take := func(piece int64) {
		for piece >= 1024 {
			if err := syscall.Fallocate(int(f.Fd()), 0, size, piece); err == nil {
				size += piece
			} else if !errors.Is(err, syscall.EINTR) {
				piece /= 4
			}
		}
	}
	take(16 << 20)
	ctx, cancel := context.WithCancel(t.Context())
	var filler sync.WaitGroup
	filler.Go(func() {
		for ; greedy && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			take(256 << 10)
		}
	})
	return func() {
		cancel()
		filler.Wait()
		require.NoError(t, errors.Join(f.Close(), os.Remove(f.Name())))
	}
}

type diskCluster struct {
	servers            []*diskServer
	api                *client.Client
	accepted, rejected atomic.Int64
	rejection          atomic.Value
}

func startDiskCluster(t *testing.T) *diskCluster {
	c, addresses := &diskCluster{}, process.FreeAddresses(t, 6)
	for i, fileSystem := range []string{"tmpfs", "ext4", "xfs"} {
		s := &diskServer{id: fmt.Sprint("s", i+1), address: addresses[i], mount: t.TempDir(), fileSystem: fileSystem}
		s.args = []string{
			"server", "--plaintext", "--id", s.id, "--data", filepath.Join(s.mount, "data"), "--snapshot-threshold", "200", "--snapshot-interval", "1s",
		}
		for p := range 3 {
			s.args = append(s.args, fmt.Sprintf("--peer=s%d=%s=%s", p+1, addresses[3+p], addresses[p]))
		}
		s.mountDisk(t)
		free := s.fill(t, false)
		s.start(t)
		s.AwaitOutput(t, "starts as soon as space is freed")
		free()
		c.servers = append(c.servers, s)
	}
	var err error
	c.api, err = client.New(client.Config{Addresses: addresses[:3]})
	require.NoError(t, err)
	t.Cleanup(c.api.Close)
	return c
}

// load creates changefeeds. stop returns whether each request with a known outcome was accepted.
func (c *diskCluster) load(t *testing.T) (stop func() map[string]bool) {
	ctx, cancel := context.WithCancel(t.Context())
	outcomes, dir := map[string]bool{}, t.TempDir()
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			name := fmt.Sprint("f", i)
			_, err := c.api.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
				Name: name, Source: "wal2json:" + filepath.Join(dir, "log"), Sink: "sqlite:" + filepath.Join(dir, name), SinkFenced: true,
			})
			if err == nil {
				outcomes[name] = true
				c.accepted.Add(1)
			} else if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == "DISK_SPACE_LOW" && e.Class == client.Rejected {
				outcomes[name] = false
				c.rejection.Store(e.Message)
				c.rejected.Add(1)
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	return func() map[string]bool {
		cancel()
		writer.Wait()
		return outcomes
	}
}

func (c *diskCluster) await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for begin := time.Now(); !condition(); time.Sleep(25 * time.Millisecond) {
		require.Less(t, time.Since(begin), process.WaitLimit, "waiting for %s", what)
		for _, s := range c.servers {
			require.True(t, s.Running(), "%s exited", s.id)
		}
	}
}

func (c *diskCluster) awaitMore(t *testing.T, what string, count *atomic.Int64) {
	t.Helper()
	target := count.Load() + 10
	c.await(t, what, func() bool { return count.Load() >= target })
}

func (c *diskCluster) status(t *testing.T, s *diskServer) *weirv1.GetServerStatusResponse {
	status, _ := c.api.ServerStatus(t.Context(), s.address)
	return status
}

// leader waits for a leader that is not excluded, and returns its position.
func (c *diskCluster) leader(t *testing.T, excluded ...*diskServer) (i int) {
	t.Helper()
	c.await(t, "a leader", func() bool {
		i = slices.IndexFunc(c.servers, func(s *diskServer) bool {
			return !slices.Contains(excluded, s) && c.status(t, s).GetRole() == weirv1.Role_ROLE_LEADER
		})
		return i >= 0
	})
	return i
}

// recovered waits until new work is accepted, and every server has its reserve and the same state.
func (c *diskCluster) recovered(t *testing.T) time.Duration {
	t.Helper()
	begin := time.Now()
	c.awaitMore(t, "accepted requests", &c.accepted)
	index := c.status(t, c.servers[c.leader(t)]).GetAppliedIndex()
	for _, s := range c.servers {
		c.await(t, "the recovery of "+s.id, func() bool {
			status := c.status(t, s)
			return status.GetAppliedIndex() >= index && status.GetDisk().GetState() < weirv1.DiskState_DISK_STATE_LOW &&
				diskspace.Reserved(filepath.Join(s.mount, "data")) > 0
		})
	}
	c.await(t, "equal state hashes", func() bool {
		status, _ := c.api.Status(t.Context(), true, nil)
		return status.GetHashesEqual() && !slices.ContainsFunc(status.GetMembers(), func(m *weirv1.Member) bool { return m.GetHash() == nil })
	})
	return time.Since(begin).Round(time.Millisecond)
}

func (c *diskCluster) fillAndFree(t *testing.T, who string, greedy bool) {
	c.recovered(t)
	i := c.leader(t)
	leader, follower := c.servers[i], c.servers[(i+1)%3]
	victims := map[string][]*diskServer{"leader": {leader}, "follower": {follower}, "both": {follower, leader}}[who]
	report, want := who+", filled once", weirv1.DiskState_DISK_STATE_LOW
	if greedy {
		report, want = who+", kept full", weirv1.DiskState_DISK_STATE_FULL
	}
	var frees []func()
	for _, s := range victims {
		// A running server could release its reserve during the fill, which would then take that too.
		pause(t, s.PID())
		frees = append(frees, s.fill(t, greedy))
		require.NoError(t, s.Signal(syscall.SIGCONT))
		report += ", " + s.fileSystem
	}
	if begin := time.Now(); who == "leader" || who == "both" && !greedy {
		c.leader(t, victims...)
		report += fmt.Sprint("; new leader after ", time.Since(begin).Round(time.Millisecond))
	}
	for _, s := range victims {
		c.await(t, fmt.Sprint(want, " on ", s.id), func() bool { return c.status(t, s).GetDisk().GetState() == want })
	}
	switch {
	case who != "both":
		c.awaitMore(t, "accepted requests", &c.accepted)
	case greedy:
		time.Sleep(6 * time.Second) // longer than a hung write is tolerated
	default:
		c.awaitMore(t, "rejected requests", &c.rejected)
		require.Contains(t, c.rejection.Load(), "server "+follower.id)
		feeds, err := c.api.Changefeeds(t.Context(), nil)
		require.NoError(t, err)
		_, err = c.api.PauseChangefeed(t.Context(), feeds[0].GetName())
		require.NoError(t, err)
		printed := process.Run(t, 0, process.Command(t, "cluster", "status", "--servers", leader.address))
		require.Regexp(t, `low \(.* free, needs .*\)`, printed)
	}
	for _, free := range frees {
		free()
	}
	t.Logf("%s; recovered %v after space was freed", report, c.recovered(t))
}

func (c *diskCluster) restartOnFullDisk(t *testing.T, s *diskServer) {
	for _, withReserve := range []bool{true, false} {
		require.NoError(t, s.Signal(syscall.SIGTERM))
		s.RequireExit(t, 0)
		want := "serving"
		if !withReserve {
			require.True(t, diskspace.Release(filepath.Join(s.mount, "data")))
			want = "the disk is full"
		}
		free := s.fill(t, !withReserve)
		s.start(t)
		s.AwaitOutput(t, want)
		free()
		t.Logf("start on full %s, with reserve: %v; recovered %v after space was freed", s.fileSystem, withReserve, c.recovered(t))
	}
}
