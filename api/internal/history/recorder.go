package history

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/host"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	// period is the time between rounds. Delays are counted in rounds, because the wall clock can jump.
	period   = 5 * time.Second
	periodMS = int64(period / time.Millisecond)
	// Observing health reads every dispatcher and node, so the leader skips one round for each of these numbers of them.
	dispatchersPerRound = 50_000
	nodesPerRound       = 3000
	// diskPatience bounds the wait for the files, at startup and at shutdown.
	diskPatience = time.Second
)

// Source is the server whose history is recorded.
type Source interface {
	// Observe is called only on the leader. It fails only if ctx ends.
	Observe(ctx context.Context, view *fsm.View) ([]*weirv1.Concern, []Sample, error)
	// Expand replaces the references to the text of nodes, so that an event keeps the text beyond the leader's memory.
	Expand(e *weirv1.HistoryEvent) *weirv1.HistoryEvent
	// Peers returns the other members.
	Peers() map[fsm.ServerID]weirv1.HistoryClient
	// DiskLow reports whether the remaining disk space must be left to the Raft log.
	DiskLow() bool
}

// Recorder keeps one server's history. Its methods are safe for concurrent use.
type Recorder struct {
	host    *host.Host
	source  Source
	dir     string
	process string
	store   *store
	applied appliedLog
	loaded  chan struct{} // closed when the files have been read, or diskPatience has passed
	decoded atomic.Pointer[decodedConcerns]
	// firstDates maps a concernKey to the date that it has been shown with, until the history has it.
	firstDates sync.Map

	// Only the goroutine of Run uses these.
	cursors        map[fsm.ServerID]*weirv1.PullHistoryRequest
	concerns       concernTracker
	unobserved     int // rounds since health was observed
	isolatedRounds int
	isolatedMS     int64

	mu sync.Mutex
	// derived is the log index up to which events have been derived.
	derived uint64
	lanes   [laneCount]lane
}

// New returns a recorder that keeps its files in dir. If dir is empty, it records nothing.
func New(h *host.Host, source Source, dir string) *Recorder {
	return &Recorder{host: h, source: source, dir: dir, process: rand.Text(), store: newStore(h.Wall), loaded: make(chan struct{})}
}

// Run records until the context ends.
func (r *Recorder) Run(ctx context.Context) {
	if r.dir == "" {
		return
	}
	saves, stop := r.startFiles()
	defer stop()
	ticker := r.host.Timers.NewTicker(period)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
		r.round(ctx)
		select {
		case saves <- struct{}{}:
		default: // the disk is slow, and the save that is queued will include this round
		}
	}
}

// startFiles loads the files, and then saves whenever it is signaled. stop saves once more. If the disk hangs, the goroutine
// is abandoned, so that the server can still exit.
func (r *Recorder) startFiles() (saves chan struct{}, stop func()) {
	saves = make(chan struct{}, 1)
	read, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		f := files{dir: r.dir, store: r.store, log: r.host.Logger.Named("history")}
		f.update(false)
		close(read)
		for open := true; open; {
			_, open = <-saves
			f.update(!r.source.DiskLow())
		}
	}()
	r.awaitDisk(read)
	close(r.loaded)
	return saves, func() {
		r.collect()
		close(saves)
		r.awaitDisk(done)
	}
}

func (r *Recorder) awaitDisk(done <-chan struct{}) {
	timer := r.host.Timers.NewTimer(diskPatience)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C():
		r.host.Logger.Warn("the history files are slow; continuing without waiting for them", "directory", r.dir)
	}
}

// round pulls first, so that a new leader knows how far its predecessor got.
func (r *Recorder) round(ctx context.Context) {
	if view, _, ok := r.host.Local(); ok {
		r.pull(ctx, view.Meta().Cluster)
	}
	r.checkContact()
	r.observe(ctx)
	r.mu.Lock()
	for i := range r.lanes {
		r.lanes[i].nextRound()
	}
	r.mu.Unlock()
	r.collect()
}

// leaderView returns nil unless this server is the leader and has a quorum.
func (r *Recorder) leaderView() *fsm.View {
	view, err := r.host.LeaderView()
	if contact, _ := r.host.Contact(); err != nil || !contact {
		return nil
	}
	return view
}

// observe records what only the leader's memory shows: concerns and measurements.
func (r *Recorder) observe(ctx context.Context) {
	view := r.leaderView()
	if view == nil {
		r.unobserved = 0
		r.forgetDates(nil)
		return
	}
	r.unobserved++
	if r.unobserved <= view.DispatcherCount()/dispatchersPerRound+view.ActiveNodeCount()/nodesPerRound {
		return
	}
	spanMS := int64(r.unobserved) * periodMS
	r.unobserved = 0
	concerns, samples, err := r.source.Observe(ctx, view)
	if after := r.leaderView(); err != nil || after == nil || after.Meta().Term != view.Meta().Term {
		return // a deposed leader has no health, so every concern would seem to have ended
	}
	nowMS := r.host.Wall()
	r.store.addSamples(nowMS-spanMS, spanMS, samples)
	r.submit(concernLane, r.concerns.update(r.store, view.Meta(), concerns, nowMS-spanMS, nowMS)...)
	r.forgetDates(concerns)
}

// checkContact records an outage while it lasts, when no leader can. An election does not span two rounds.
func (r *Recorder) checkContact() {
	contact, _ := r.host.Contact()
	if contact && r.isolatedRounds >= 2 {
		r.submit(leaderLane, &event{
			UnixMs: r.host.Wall(), Kind: kindLeader, Server: string(r.host.ID),
			Summary: fmt.Sprintf("Server %s is in contact with a leader again.", r.host.ID),
		})
	}
	if contact {
		r.isolatedRounds = 0
		return
	}
	r.isolatedRounds++
	switch r.isolatedRounds {
	case 1:
		r.isolatedMS = r.host.Wall()
	case 2:
		r.submit(leaderLane, &event{
			UnixMs: r.isolatedMS, Kind: kindLeader, Server: string(r.host.ID), Severity: actionRequired, Reason: outcome.ReasonServerFenced,
			Summary:  fmt.Sprintf("Server %s has no contact with a leader.", r.host.ID),
			NextStep: "Check that a majority of the servers is running, and that they can reach each other.",
		})
	}
}

func (r *Recorder) submit(to laneID, events ...*event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range events {
		r.add(to, e)
	}
}

// add queues an event. r.mu must be held.
func (r *Recorder) add(to laneID, e *event) {
	if mayQuoteNode(e) {
		expanded := r.source.Expand(e)
		e.Cause = expanded.GetCause()
		if e.GetGroup() == "" { // an agent's message has a next step
			e.NextStep = expanded.GetNextStep()
		}
	}
	r.lanes[to].add(e)
}

// collect stores the events that are due. On the leader, it first derives those of the entries that no leader has covered.
func (r *Recorder) collect() {
	r.mu.Lock()
	defer r.mu.Unlock()
	// A higher index than this server has applied may be from another log, if the files were copied to a restored cluster.
	if latest := r.store.snapshot()[eventStream].latest; latest != nil && latest.index <= r.host.AppliedIndex() {
		r.derived = max(r.derived, latest.index)
	}
	if view := r.leaderView(); view != nil && view.Meta().Index > r.derived {
		times, events := r.applied.between(r.derived, view)
		events = append(events, outcomesOf(view, times)...)
		slices.SortStableFunc(events, func(a, b routedEvent) int { return cmp.Compare(a.GetIndex(), b.GetIndex()) })
		for _, e := range events {
			r.add(e.lane, e.event)
		}
		r.derived = view.Meta().Index
	}
	r.applied.forget(r.derived)
	var due []*record
	for id := range laneCount {
		due = append(due, r.lanes[id].take(r.derived, id == failureLane)...)
	}
	r.store.add(due...)
}

// refresh prepares for a query, which at the leader must show every request that has completed.
func (r *Recorder) refresh(ctx context.Context) error {
	if r.dir == "" {
		return nil
	}
	select {
	case <-r.loaded:
		r.collect()
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
