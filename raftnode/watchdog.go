package raftnode

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

const (
	watchPeriod = 250 * time.Millisecond
	// slowFor is how long a disk is reported as slow after a slow write.
	slowFor            = time.Minute
	snapshotStuckAfter = 10 * time.Minute
	// The log is too long once it has exceeded logThresholds snapshot thresholds for as many snapshot intervals.
	logThresholds = 4
	// A transfer pauses commits, so one that fails is not repeated at once.
	transferRetry = 2 * time.Second
)

// DiskStatus is the condition of a server's disk.
type DiskStatus struct {
	// Low means that free space is below RequiredBytes, and Full that a write is waiting for space.
	Low, Full bool
	// Slow means that a write in the last minute took longer than the leader lease, or that a snapshot is stuck.
	Slow                                    bool
	FreeBytes, RequiredBytes, ReservedBytes uint64
	// Writes is the latency of writes to the log and stable stores.
	Writes Histogram
	// SnapshotRunning is the age of the snapshot being written, or 0.
	SnapshotRunning      time.Duration
	SnapshotFailures     uint64
	EntriesSinceSnapshot uint64
	// Repairs counts the times that this process found damaged data and replaced it.
	Repairs uint64
}

// Disk returns the condition of this server's disk, without accessing it.
func (n *Node) Disk() DiskStatus {
	r, snaps, last := n.watchdog.space.reading(), n.watchdog.snaps, n.raft.LastIndex()
	s := DiskStatus{
		Low: r.low, Full: n.guard.isFull(), FreeBytes: uint64(r.free), RequiredBytes: uint64(r.required), ReservedBytes: uint64(r.reserved),
		Writes: n.guard.writeLatency(), SnapshotFailures: snaps.failures.Load(), EntriesSinceSnapshot: last - min(last, snaps.index.Load()),
	}
	if n.disk != nil {
		s.Repairs = n.disk.found.repairs.Load()
	}
	if began := snaps.began.Load(); began != nil {
		s.SnapshotRunning = n.since(began)
	}
	s.Slow = !s.Full && n.guard.isHanging() || n.since(n.guard.lastSlow.Load()) < slowFor || s.SnapshotRunning >= snapshotStuckAfter
	return s
}

// watchdog periodically checks disk space, snapshots and, on the leader, the followers.
type watchdog struct {
	n     *Node
	log   hclog.Logger // suppresses repeats
	space *spaceMonitor
	snaps *snapshotMeter
	lag   lagWindow

	probes atomic.Pointer[spaceProbes]
	// shortage names the servers that are low on space, if this server leads and no majority has room.
	shortage atomic.Pointer[[]string]

	// The remaining fields belong to run.
	term           uint64        // 0 on a follower
	lastIndex      uint64        // at the previous check of the voters' space
	snapshot       uint64        // index of the newest snapshot
	logShort       clock.Reading // when the log was last short or compacted
	failedTransfer *clock.Reading
}

// newWatchdog also connects the stores to the disk's state.
func newWatchdog(n *Node) *watchdog {
	log := n.cfg.limitedLogger("watchdog")
	w := &watchdog{n: n, log: log, space: &spaceMonitor{cfg: &n.cfg, log: log, dir: n.identity.dir}, logShort: n.cfg.Clock.Now()}
	w.probes.Store(&spaceProbes{})
	n.guard.space, n.guard.stopped = w.space, n.inbox.done
	w.snaps = &snapshotMeter{SnapshotStore: n.snaps.SnapshotStore, cfg: &n.cfg, space: w.space}
	w.snaps.readNewest()
	n.snaps.SnapshotStore = w.snaps
	return w
}

func (w *watchdog) hasRoom() bool { return !w.space.reading().low && !w.n.guard.isFull() }

// reconfigure is the only caller of ReloadConfig, which replaces all settings at once.
func (w *watchdog) reconfigure() {
	have := w.n.raft.ReloadableConfig()
	want := have
	w.limitLogBytes(&want)
	w.n.stretchTimeouts(&want)
	if want == have {
		return
	}
	if err := w.n.raft.ReloadConfig(want); err != nil {
		w.log.Error("cannot adjust Raft's timeouts and the compaction of its log", "error", err)
	}
}

func (w *watchdog) run(ctx context.Context) {
	if w.space.enabled() {
		var disk group // may hang with the disk
		disk.Go(func() { w.every(ctx, func() { w.space.check(w.snaps.size.Load()) }) })
		defer w.n.waitIdle(&disk, w.n.cfg.CommitTimeout)
	}
	w.every(ctx, func() {
		w.checkSnapshots()
		w.reconfigure()
		term, leads := w.n.lead.leading()
		if term != w.term {
			w.term = term
			w.probes.Store(&spaceProbes{})
			w.shortage.Store(nil)
			w.lag.reset()
		}
		if leads {
			w.checkFollowers()
			w.checkVoterSpace()
			w.leaveLowDisk(ctx)
		}
	})
}

func (w *watchdog) every(ctx context.Context, check func()) {
	check()
	for range w.n.every(ctx, watchPeriod) {
		check()
	}
}

func (w *watchdog) checkSnapshots() {
	s := w.n.Disk()
	if s.SnapshotRunning >= snapshotStuckAfter {
		w.log.Error("a snapshot is stuck, so the log is not compacted: check the disk, then restart this server", "running", s.SnapshotRunning)
	}
	if s.EntriesSinceSnapshot/logThresholds < w.n.cfg.SnapshotThreshold || w.snaps.index.Load() != w.snapshot {
		w.logShort, w.snapshot = w.n.cfg.Clock.Now(), w.snaps.index.Load()
	} else if w.n.since(&w.logShort)/logThresholds > w.n.cfg.SnapshotInterval {
		w.log.Error("the log keeps growing because no snapshot completes: check the disk and earlier snapshot errors",
			"entries", s.EntriesSinceSnapshot, "failures", s.SnapshotFailures)
	}
}

// checkVoterSpace decides whether new work is accepted.
func (w *watchdog) checkVoterSpace() {
	if !w.space.enabled() {
		return
	}
	probes, peers := w.probes.Load(), w.n.otherVoters()
	last := w.n.raft.LastIndex()
	growing := last > w.lastIndex+1
	w.lastIndex = last
	var low []string
	if !w.hasRoom() {
		low = append(low, string(w.n.cfg.ID))
	}
	withRoom := 1 - len(low)
	for _, peer := range peers {
		switch probes.of(fsm.ServerID(peer.ID)) {
		case spaceLow:
			low = append(low, string(peer.ID))
		case spaceEnough, spaceUnknown:
			withRoom++
		case spaceUnreachable:
		}
		// While the log does not grow, the statuses that the state check fetches every second are recent enough.
		if growing || !w.hasRoom() || probes.of(fsm.ServerID(peer.ID)) != spaceEnough {
			probes.start(w.n, fsm.ServerID(peer.ID))
		}
	}
	if len(low) > 0 && 2*withRoom <= len(peers)+1 {
		slices.Sort(low)
		w.shortage.Store(&low)
		w.log.Warn("rejecting new work until a majority of the servers has disk space", "low", low)
	} else if w.shortage.Swap(nil) != nil {
		w.log.Info("accepting new work again")
	}
}

// leaveLowDisk moves leadership off a server that is low on space. The target must be known to have room, so leadership
// stays where it is when no server has any.
func (w *watchdog) leaveLowDisk(ctx context.Context) {
	if w.hasRoom() || w.n.guard.isHanging() || w.n.since(w.failedTransfer) < transferRetry {
		return
	}
	for _, peer := range w.n.otherVoters() {
		id := fsm.ServerID(peer.ID)
		if w.probes.Load().of(id) != spaceEnough || !w.n.caughtUp(id) {
			continue
		}
		w.log.Info("transferring leadership to a server with disk space", "peer", id)
		err := w.n.transferTo(ctx, id, w.n.lead.stepDownTimeout())
		if err == nil {
			return
		}
		w.failedTransfer = new(w.n.cfg.Clock.Now())
		w.log.Warn("leadership stays on a server that is low on disk space", "error", err)
	}
}
