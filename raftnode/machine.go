package raftnode

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// AppendObserver is notified when this process receives log entries. [fence.Appends] implements it.
type AppendObserver interface {
	// NoteAppends records the time at which entries first..last were received. It replaces any earlier time.
	NoteAppends(first, last uint64, at clock.Reading)
	// Learn records that all entries up to index were loaded from disk at startup or from a snapshot.
	Learn(index uint64, at clock.Reading)
}

// machine adapts fsm.State to raft.FSM. It decodes and applies entries, and publishes views.
type machine struct {
	clock   clock.Clock
	appends AppendObserver
	latch   *faultLatch
	faults  *FaultHooks
	observe func(fsm.Entry, []fsm.Verdict) // Config.Applied
	// cluster is the data directory's cluster id. If it is empty, onClusterID is called once the log supplies it.
	cluster     string
	onClusterID func(cluster string)
	// initialLevel is set if this process applied the entry that created the cluster.
	initialLevel atomic.Uint32
	// applied is the index up to which state contains the log. It is written under mu and read without it, so that a
	// long Apply does not block the inbox.
	applied atomic.Uint64
	// activeNodes is read without mu too; see stretch.go.
	activeNodes atomic.Int64
	// view caches a view of state until the next change. It is created on demand, because a view makes the following Apply
	// copy every tree node that it writes.
	view atomic.Pointer[fsm.View]
	// bulkBegan is when the bulk entry that is being applied began, and bulkEnded when the last long one ended. Both may be nil.
	bulkBegan, bulkEnded atomic.Pointer[clock.Reading]

	mu      sync.Mutex
	state   *fsm.State
	hashes  hashRing
	changed chan struct{} // closed at the next change; nil without waiters
}

func newMachine(cfg *Config, cluster string, latch *faultLatch) *machine {
	m := &machine{
		clock: cfg.Clock, appends: cfg.Appends, latch: latch, faults: cfg.Faults, cluster: cluster,
		state: fsm.New(), hashes: newHashRing(), observe: cfg.Applied,
	}
	m.hashes.put(0, m.state.Hash())
	return m
}

// applyResult is the response of an ApplyFuture: the verdicts, or the fatal error that stopped the server.
type applyResult struct {
	verdicts []fsm.Verdict
	fault    *FaultError
}

// Apply decodes a whole entry and then applies it. After a fatal error it does nothing.
func (m *machine) Apply(l *raft.Log) any {
	if f := m.latch.get(); f != nil {
		return applyResult{fault: f}
	}
	m.faults.apply(l.Index)
	entry, err := logcodec.DecodeEntry(l.Index, l.Term, l.Data)
	if err != nil {
		return applyResult{fault: m.latch.report(entryFault(l, err))}
	}
	m.faults.alterEntry(&entry)
	verdicts, fault := m.applyEntry(entry)
	if fault != nil {
		return applyResult{fault: m.latch.report(fault)}
	}
	return applyResult{verdicts: verdicts}
}

func entryFault(l *raft.Log, err error) *FaultError {
	f := &FaultError{
		Cause: FaultEntry, Err: err,
		What:   fmt.Sprintf("log entry %d of term %d cannot be applied by this version; nothing of it was applied", l.Index, l.Term),
		Advice: "run the version of weir that the other servers run; if they are the same, " + repairRejoin,
	}
	if _, unknown := errors.AsType[*logcodec.UnknownCommandError](err); unknown {
		f.Advice = "upgrade this server to the version of the others and start it again"
	}
	return f
}

func (m *machine) applyEntry(e fsm.Entry) (verdicts []fsm.Verdict, fault *FaultError) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer func() {
		// Latch the error before releasing the lock, so that no reader sees a partly applied state.
		if p := recover(); p != nil {
			fault = m.latch.report(&FaultError{
				Cause: FaultApply, What: fmt.Sprintf("applying log entry %d panicked: %v", e.Index, p),
				Advice: "keep the data directory and report the entry; the server will stop there again",
			})
		}
	}()
	verdicts = m.applyToState(e)
	if fault := m.checkCluster(); fault != nil {
		return nil, m.latch.report(fault)
	}
	if level := m.state.Meta().Level; level > fsm.HighestLevel {
		return nil, m.latch.report(&FaultError{
			Cause:  FaultEntry,
			What:   fmt.Sprintf("log entry %d raises the feature level to %d, and this version supports %d", e.Index, level, fsm.HighestLevel),
			Advice: "upgrade this server to the version of the others and start it again",
		})
	}
	if level := initialLevel(e, verdicts); level != 0 {
		m.initialLevel.Store(level)
	}
	if m.observe != nil {
		m.observe(e, verdicts)
	}
	m.publish(e.Index)
	m.hashes.put(e.Index, m.state.Hash())
	return verdicts, nil
}

// checkCluster compares the cluster of the log with that of the data directory. Requires m.mu.
func (m *machine) checkCluster() *FaultError {
	named := m.state.Meta().Cluster
	switch {
	case named == "" || named == m.cluster:
		return nil
	case m.cluster == "":
		m.cluster = named
		if m.onClusterID != nil {
			m.onClusterID(named)
		}
		return nil
	default:
		return &FaultError{
			Cause: FaultCluster, What: fmt.Sprintf("the log belongs to cluster %s and the data directory to cluster %s", named, m.cluster),
			Advice: "start the server with the data directory and the peers of one cluster",
		}
	}
}

// publish makes the state up to index visible. Requires m.mu.
func (m *machine) publish(index uint64) {
	m.view.Store(nil)
	m.applied.Store(max(m.applied.Load(), index))
	m.activeNodes.Store(int64(m.state.ActiveNodeCount()))
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// StoreConfiguration moves the applied index past a membership entry. The library takes no snapshot until the state machine has
// seen the latest such entry, and without this method it would see nothing until the next command.
func (m *machine) StoreConfiguration(index uint64, _ raft.Configuration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.publish(index)
}

// Snapshot captures a view in O(1). The view is persisted concurrently with later applies.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	view, fault := m.View()
	if fault != nil {
		return nil, fault
	}
	return &snapshot{view: view}, nil
}

// Restore decodes a whole snapshot before replacing the state, so an unreadable snapshot leaves the state unchanged.
func (m *machine) Restore(r io.ReadCloser) (err error) {
	defer func() { err = errors.Join(err, r.Close()) }()
	if f := m.latch.get(); f != nil {
		return f
	}
	state, err := readSnapshot(r)
	if err != nil {
		return m.latch.report(&FaultError{
			Cause: FaultSnapshot, Err: err, What: "a snapshot cannot be read",
			Advice: "compare the versions of the servers; if they are the same, " + repairRejoin,
		})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	index := state.Meta().Index
	if m.appends != nil {
		m.appends.Learn(index, m.clock.Now())
	}
	m.state, m.hashes = state, newHashRing()
	m.applied.Store(index)
	m.publish(index)
	m.hashes.put(index, state.Hash())
	if fault := m.checkCluster(); fault != nil {
		return m.latch.report(fault)
	}
	return nil
}

// readSnapshot converts a decoder panic into an error, since the input comes from disk or the network.
func readSnapshot(r io.Reader) (s *fsm.State, err error) {
	defer func() {
		if p := recover(); p != nil {
			s, err = nil, fmt.Errorf("read snapshot: %v", p)
		}
	}()
	return logcodec.ReadSnapshot(r)
}

// View returns the current state, or the fatal error that makes it unavailable.
func (m *machine) View() (*fsm.View, *FaultError) {
	if view := m.view.Load(); view != nil && m.latch.get() == nil {
		return view, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.latch.get(); f != nil {
		return nil, f
	}
	return m.cacheView(), nil
}

// cacheView returns a view of the current state. Requires m.mu.
func (m *machine) cacheView() *fsm.View {
	if m.view.Load() == nil {
		m.view.Store(m.state.View())
	}
	return m.view.Load()
}

// Applied returns the last applied index.
func (m *machine) Applied() uint64 { return m.applied.Load() }

// HashAt returns the state hash at index, if it is retained. A diverged server still reports its hashes; see [divergedLinger].
func (m *machine) HashAt(index uint64) (fsm.Digest, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fault := m.latch.get()
	if index > m.applied.Load() || fault != nil && fault.Cause != FaultDiverged {
		return fsm.Digest{}, false
	}
	return m.hashes.at(index)
}

// Changed returns a channel that is closed when the next entry or snapshot is applied.
func (m *machine) Changed() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

// snapshot adapts a view to raft.FSMSnapshot.
type snapshot struct{ view *fsm.View }

// Persist writes the view. It cancels the sink only on error: canceling after success would discard the snapshot although
// the log is compacted.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	if err := logcodec.WriteSnapshot(sink, s.view); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return sink.Close()
}

// Release does nothing: views are garbage collected.
func (*snapshot) Release() {}
