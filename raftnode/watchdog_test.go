package raftnode_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
	"github.com/weir-project/weir/raftnode/raftnodetest"
)

// Free bytes of a simulated disk. The default threshold for its size is 512 MiB.
const (
	diskEmpty = 100 << 30
	diskLow   = 100 << 20
	diskFull  = 0
)

// watched is a cluster with simulated disks and a shared log output.
type watched struct {
	*raftnodetest.Cluster
	free sync.Map
	mu   sync.Mutex
	out  bytes.Buffer
}

func newWatched(t *testing.T, servers int, configure ...func(*raftnode.Config)) *watched {
	w := &watched{}
	w.Cluster = raftnodetest.New(t, raftnodetest.Options{Servers: servers, Configure: func(cfg *raftnode.Config) {
		free := func() int64 {
			v, _ := w.free.LoadOrStore(cfg.ID, int64(diskEmpty))
			return v.(int64)
		}
		write := func() error {
			if free() == diskFull {
				return &fs.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
			}
			return nil
		}
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &w.out, Mutex: &w.mu, Level: hclog.Warn})
		cfg.Faults = &raftnode.FaultHooks{
			DiskSpace: func() (int64, int64) { return free(), diskEmpty },
			StoreLogs: func(uint64, uint64) error { return write() }, StoreStable: func(string) error { return write() },
		}
		for _, f := range configure {
			f(cfg)
		}
	}})
	w.Ready()
	time.Sleep(2 * time.Second) // announcements and the feature level
	return w
}

func (w *watched) setFree(free int64, servers ...*raftnodetest.Server) {
	for _, s := range servers {
		w.free.Store(s.ID, free)
	}
}

func (w *watched) logged(text string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Count(w.out.String(), text)
}

func (w *watched) commit(t *testing.T, p fsm.Proposal) {
	t.Helper()
	require.NoError(t, raftnode.Outcome(w.Propose(within(t, 5*time.Second), p)))
}

func TestLowDiskMovesLeadershipToTheServerWithRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newWatched(t, 3)
		for _, roomy := range append(c.Servers(), c.Server("s2"), c.Server("s1")) {
			term := c.Leader().Node().Leadership().Term
			c.setFree(diskLow, c.Servers()...)
			time.Sleep(2 * time.Second)
			c.setFree(diskEmpty, roomy)
			time.Sleep(3 * time.Second)
			require.Equal(t, roomy.ID, c.Leader().ID)
			require.LessOrEqual(t, roomy.Node().Leadership().Term, term+2)
		}
	})
}

func TestLowDiskRejectsOnlyNewWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newWatched(t, 3)
		leader := c.Leader()
		term := leader.Node().Leadership().Term
		a := c.Follower(leader.ID)
		b := c.Follower(leader.ID, a.ID)
		c.setFree(diskLow, a)
		time.Sleep(time.Second)
		c.commit(t, create("first", "r1"))

		c.setFree(diskLow, b)
		time.Sleep(time.Second)
		_, err := leader.Node().Propose(t.Context(), create("second", "r2"))
		require.ErrorContains(t, err, fmt.Sprintf("server %s and of server %s is nearly full; free space", a.ID, b.ID))

		c.setFree(diskLow, leader)
		time.Sleep(10 * time.Second)
		move := fsm.AdmitOperator{Op: fsm.OpMove, FromAny: true}
		for _, command := range []fsm.Command{
			&move, &fsm.AdmitMany{Items: []fsm.AdmitOperator{{Op: fsm.OpRemove}, {Op: fsm.OpSplit}}}, &fsm.AddTables{}, &fsm.ResumeChangefeed{},
		} {
			_, err = leader.Node().Propose(t.Context(), fsm.Proposal{Request: "new", Command: command})
			require.ErrorIs(t, err, raftnode.ErrDiskSpaceLow, "%T", command)
		}
		for i, command := range []fsm.Command{
			tick().Command, register("n1").Command, &fsm.ReportPlacements{}, &fsm.PauseChangefeed{}, &fsm.RemoveChangefeed{}, &fsm.DropTables{},
			&fsm.AdmitOperator{Op: fsm.OpAdd}, &fsm.AdmitOperator{Op: fsm.OpRemove}, &fsm.AnnounceServer{}, &fsm.StartDrain{},
		} {
			_, err = leader.Node().Propose(t.Context(), fsm.Proposal{Request: fsm.RequestID(fmt.Sprint("allowed", i)), Command: command})
			require.NoError(t, err, "%T", command)
		}
		_, err = leader.Node().Propose(t.Context(), fsm.Proposal{Command: &move})
		require.NoError(t, err, "the scheduler's own moves")
		verdicts, err := leader.Node().Propose(t.Context(), create("first", "r1"))
		require.NoError(t, raftnode.Outcome(verdicts, err))
		require.True(t, verdicts[0].Replayed)

		c.setFree(513<<20, leader)
		time.Sleep(time.Second)
		require.True(t, leader.Node().Disk().Low, "just above the threshold is not a recovery")
		c.setFree(diskEmpty, leader)
		time.Sleep(time.Second)
		c.setFree(diskEmpty, a)
		time.Sleep(time.Second)
		c.commit(t, create("second", "r2"))
		require.Equal(t, term, leader.Node().Leadership().Term, "leadership moved although no other server had room")
	})
}

func TestFullDiskStallsServersUntilSpaceIsFreed(t *testing.T) {
	for _, tc := range []struct{ servers, full int }{{1, 1}, {3, 1}, {3, 2}, {3, 3}} {
		t.Run(fmt.Sprintf("%d of %d", tc.full, tc.servers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newWatched(t, tc.servers)
				old := c.Leader()
				for ids := []fsm.ServerID{old.ID}; len(ids) < tc.full; {
					s := c.Follower(ids...)
					c.setFree(diskFull, s)
					ids = append(ids, s.ID)
				}
				c.setFree(diskFull, old)
				_, err := old.Node().Propose(within(t, 3*time.Second), tick())
				require.Error(t, err)
				synctest.Wait()
				require.True(t, old.Node().Disk().Full)
				if 2*tc.full < tc.servers {
					require.False(t, old.Node().Leadership().Leading)
					c.commit(t, create("during", "r1"))
				}
				time.Sleep(40 * time.Second)
				c.setFree(diskEmpty, c.Servers()...)
				time.Sleep(4 * time.Second)
				c.commit(t, create("after", "r2"))
				c.Settle()
			})
		})
	}
}

func TestFullDiskDoesNotBlockShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newWatched(t, 3)
		old := c.Leader()
		c.setFree(diskFull, c.Servers()...)
		_, _ = old.Node().Propose(within(t, 3*time.Second), tick())
		for _, s := range c.Servers() {
			require.NoError(t, c.Shutdown(s.ID))
		}
	})
}

func TestFailedSyncsAndIOErrorsStayFatal(t *testing.T) {
	for _, err := range []error{syscall.ENOSPC, &fs.PathError{Op: "sync", Err: syscall.ENOSPC}, &fs.PathError{Op: "write", Err: syscall.EIO}} {
		synctest.Test(t, func(t *testing.T) {
			b := &broken{logs: func() error { return err }}
			c := raftnodetest.New(t, raftnodetest.Options{Servers: 1, Configure: b.configure})
			s := c.Ready()
			b.who.Store(&s.ID)
			_, _ = s.Node().Propose(t.Context(), tick())
			require.ErrorIs(t, endsWith(t, c, s), err)
		})
	}
}

func TestSlowWritesAndStuckSnapshotsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		result := make(chan error)
		c := newWatched(t, 1, func(cfg *raftnode.Config) {
			cfg.SnapshotThreshold = 2
			cfg.Faults.StoreLogs = func(uint64, uint64) error {
				time.Sleep(time.Duration(delay.Swap(0)))
				return nil
			}
			cfg.Faults.StoreSnapshot = func() error { return <-result }
		})
		node := c.Leader().Node()
		delay.Store(int64(400 * time.Millisecond))
		for range 10 {
			c.commit(t, tick())
		}
		d := node.Disk()
		require.True(t, d.Slow)
		require.Equal(t, d.Writes.Count, d.Writes.Buckets[512*time.Millisecond])
		require.Equal(t, d.Writes.Count-1, d.Writes.Buckets[256*time.Millisecond])

		time.Sleep(150 * time.Second)
		require.False(t, node.Disk().Slow)
		require.Equal(t, 1, c.logged("the log keeps growing"))
		require.Zero(t, c.logged("a snapshot is stuck"))
		time.Sleep(9 * time.Minute)
		require.True(t, node.Disk().Slow)
		require.Positive(t, c.logged("a snapshot is stuck"))

		result <- syscall.EIO
		close(result)
		time.Sleep(61 * time.Second)
		d = node.Disk()
		require.False(t, d.Slow)
		require.Zero(t, d.EntriesSinceSnapshot)
		require.EqualValues(t, 1, d.SnapshotFailures)
	})
}

func TestLaggingFollowerIsReportedAndCatchesUpWithoutBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newWatched(t, 3)
		leader := c.Leader()
		away := c.Follower(leader.ID)
		other := c.Follower(leader.ID, away.ID)
		require.NoError(t, c.Crash(away.ID))
		c.commit(t, tick())
		require.Contains(t, leader.Node().FollowerLags(), raftnode.FollowerLag{ID: away.ID, Entries: 1})
		time.Sleep(22 * time.Second)
		require.ElementsMatch(t, []raftnode.FollowerLag{{ID: away.ID, Entries: 1, Lagging: true}, {ID: other.ID}}, leader.Node().FollowerLags())
		require.Equal(t, 1, c.logged("a follower is lagging"))

		c.Restart(away.ID)
		time.Sleep(500 * time.Millisecond)
		synctest.Wait() // the restarted server may announce itself at this instant
		require.Contains(t, leader.Node().FollowerLags(), raftnode.FollowerLag{ID: away.ID})
		require.NoError(t, c.Shutdown(other.ID))
		require.NoError(t, raftnode.Outcome(leader.Node().Propose(within(t, 100*time.Millisecond), tick())))
	})
}

func TestStepDownSkipsAFollowerThatJustDied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newWatched(t, 3)
		old := c.Leader()
		require.NoError(t, c.Crash(c.Follower(old.ID).ID)) // the library's choice among equal logs
		begin := time.Now()
		old.Node().StepDown("test")
		c.Leader(old.ID)
		require.Less(t, time.Since(begin), raftnode.Timing{}.Election())
	})
}

// hashicorp/raft #696, simulated by a TimeoutNow that never returns.
func TestTransferThatNeverEndsStopsTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		defer close(hang)
		var victim atomic.Value
		c := newWatched(t, 3, func(cfg *raftnode.Config) {
			cfg.Faults.Send = func(_ fsm.ServerID, rpc raftnode.RPC) error {
				if rpc == raftnode.RPCTimeoutNow {
					<-hang
				}
				if id := victim.Load(); rpc == raftnode.RPCRequestPreVote && id != nil && id != cfg.ID {
					return raft.ErrTransportShutdown // only the victim wins elections
				}
				return nil
			}
		})
		old := c.Leader()
		victim.Store(old.ID)
		old.Node().StepDown("test")
		require.ErrorContains(t, endsWith(t, c.Cluster, old), "transfer never ended")
	})
}
