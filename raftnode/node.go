package raftnode

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
)

// Node is the local member of the Raft cluster. Its methods are safe for concurrent use.
type Node struct {
	cfg      Config
	log      hclog.Logger
	peerLog  hclog.Logger // suppresses repeats
	raft     *raft.Raft
	machine  *machine
	latch    *faultLatch
	identity *identityStore

	disk       *disk    // nil without a data directory
	conns      *stream  // nil without a network
	advertised sync.Map // fsm.ServerID to the Raft address in its latest handshake
	conflicts  sync.Map // fsm.ServerID to the directoryConflict of its latest handshake

	transport *transport
	inbox     *inbox
	progress  *progressWire
	logs      *logStore
	stable    *stableStore
	snaps     *snapshotStore
	guard     *diskGuard
	watchdog  *watchdog
	states    *stateCheck
	release   func() error // closes the stores

	archive    archive       // earlier states
	rebuilding chan struct{} // semaphore that serializes StateAt

	proposer   *proposer
	gate       *readGate
	lead       *leadership
	clusterIDs chan string                   // receives the cluster id once, when the log supplies it
	contact    atomic.Pointer[clock.Reading] // when this server last committed an entry as leader

	stopping chan struct{} // closed when the node begins to stop
	stopOnce sync.Once
	mu       sync.Mutex
	taken    bool          // Run or Close has been called
	finished chan struct{} // closed when shutdown is complete
	closeErr error
}

// Parts supplies a node's stores and transport, for tests. Wire must support pre-vote and closing, as the library's
// transports do. Peer identities are not checked.
type Parts struct {
	Wire      wire
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	// DirectoryID identifies the stores, as the id of a data directory does. Keep it across restarts, or else the cluster takes the
	// server for one that has lost its log. The default is a random id.
	DirectoryID string
}

// Open verifies and loads the data directory and starts Raft. If the log or the snapshot is damaged, it first tries to replace
// them with the leader's state, which can take some seconds. The server responds to its peers immediately, but proposes and
// acts as leader only once Run is called. On failure existing data is unchanged, and the error names the file or address and
// the remedy.
func Open(cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n, err := open(cfg)
	damage, ok := errors.AsType[*damageError](err)
	if !ok || damage.extent != damagedState {
		return n, err
	}
	if err := repairFromLeader(&cfg, damage); err != nil {
		return nil, err
	}
	n, err = open(cfg)
	if err == nil {
		n.disk.found.repaired(cfg.Logger, damage.cause())
	}
	return n, err
}

func open(cfg Config) (_ *Node, err error) {
	id, fresh, err := loadIdentity(&cfg)
	if err != nil {
		return nil, err
	}
	if err := checkClusterFile(&cfg, id, fresh); err != nil {
		return nil, err
	}
	var unwind closers
	defer func() {
		if err != nil {
			err = errors.Join(err, unwind.close())
		}
	}()
	conns, err := listen(&cfg)
	if err != nil {
		return nil, err
	}
	unwind.add(conns.Close)
	if fresh {
		if err := initDataDir(cfg.DataDir, id); err != nil {
			return nil, err
		}
	}
	d, err := openDisk(&cfg, id)
	if err != nil {
		return nil, err
	}
	unwind.add(d.close)
	known := &identityStore{dir: cfg.DataDir, id: id}
	tcp := newTCP(&cfg, conns)
	unwind.add(tcp.Close)
	n, err := start(cfg, known, Parts{Wire: tcp, Logs: d.logs, Stable: d.values, Snapshots: d.snaps})
	if err != nil {
		return nil, d.explain(err)
	}
	n.release, n.conns, n.disk = d.close, conns, d
	consultPeers := n.holdUntilNoObjection()
	conns.start(n)
	conns.routines.Go(consultPeers)
	return n, nil
}

// OpenWith starts a node on stores and a transport that the caller owns; the node closes the transport, not the stores.
func OpenWith(cfg Config, parts Parts) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validateCommon(); err != nil {
		return nil, err
	}
	directory := cmp.Or(parts.DirectoryID, randomID())
	known := &identityStore{id: identity{Server: cfg.ID, Cluster: cfg.Cluster, DirectoryID: directory, Joiner: cfg.Join}}
	if err := discardBelowGap(parts.Logs, parts.Snapshots); err != nil {
		return nil, err
	}
	return start(cfg, known, parts)
}

// closers is a stack of cleanup functions.
type closers struct{ list []func() error }

func (c *closers) add(f func() error) { c.list = append(c.list, f) }

func (c *closers) close() error {
	var err error
	for _, f := range slices.Backward(c.list) {
		err = errors.Join(err, f())
	}
	return err
}

const logCacheSize = 512

// start builds a node and starts Raft; on error nothing runs.
func start(cfg Config, known *identityStore, parts Parts) (*Node, error) {
	n := &Node{
		cfg: cfg, log: cfg.Logger, peerLog: cfg.limitedLogger("peers"), identity: known,
		latch: newFaultLatch(), clusterIDs: make(chan string, 1),
		stopping: make(chan struct{}), finished: make(chan struct{}), release: func() error { return nil },
		archive: archive{logs: parts.Logs, snaps: parts.Snapshots}, rebuilding: make(chan struct{}, 1),
	}
	guard := &diskGuard{
		latch: n.latch, log: cfg.Logger.Named("disk"), clock: cfg.Clock, timers: cfg.Timers,
		slow: cfg.Timing.Lease(), deadline: cfg.StoreDeadline,
	}
	n.logs = &logStore{
		LogStore: parts.Logs, guard: guard, clock: cfg.Clock, appends: cfg.Appends, faults: cfg.Faults, mayOverlap: n.mayOverlap,
		onDamage: n.stopIfNeeded,
	}
	cache, err := raft.NewLogCache(logCacheSize, n.logs)
	if err != nil {
		return nil, fmt.Errorf("create the log cache: %w", err)
	}
	logs := logCache{cache, n.logs}
	n.guard = guard
	n.stable = &stableStore{StableStore: parts.Stable, logs: n.logs, guard: guard, faults: cfg.Faults}
	n.snaps = &snapshotStore{SnapshotStore: parts.Snapshots, logs: logs, covered: &n.logs.covered}
	n.inbox = newInbox(n, logs)
	n.progress = newProgressWire(parts.Wire, cfg.Clock)
	n.transport = &transport{wire: inboxWire{n.progress, n.inbox}, logs: n.logs, faults: cfg.Faults}
	n.machine = newMachine(&n.cfg, known.self().Cluster, n.latch)
	n.machine.onClusterID = func(cluster string) { n.clusterIDs <- cluster } // never blocks: called at most once
	n.proposer, n.gate, n.lead = newProposer(&n.cfg), newReadGate(n), newLeadership(n)
	n.watchdog, n.states = newWatchdog(n), newStateCheck(n)

	rc := cfg.raftConfig()
	if err := n.bootstrap(rc, logs); err != nil {
		return nil, err
	}
	if err := n.correctBootstrap(logs); err != nil {
		return nil, err
	}
	if err := n.catchUpTerm(); err != nil {
		return nil, err
	}
	if err := n.learnLog(parts.Logs); err != nil {
		return nil, err
	}
	n.raft, err = newRaft(rc, n, logs)
	if err != nil {
		return nil, err
	}
	n.connect()
	n.warnChangedPeers()
	go n.inbox.run(parts.Wire.Consumer())
	return n, nil
}

// connect wires the proposer to the running Raft instance.
func (n *Node) connect() {
	n.proposer.apply = n.raft.Apply
	n.proposer.leading, n.proposer.committed = n.lead.leading, n.noteCommit
}

// bootstrap writes the initial configuration entry, identical on every server, if this server has no Raft state.
func (n *Node) bootstrap(rc *raft.Config, logs raft.LogStore) error {
	has, err := raft.HasExistingState(logs, n.stable, n.snaps)
	if err != nil {
		return fmt.Errorf("look for existing state: %w", err)
	}
	if !has {
		if n.identity.hasLog() {
			return damaged(damagedVotes, "the data directory "+n.cfg.DataDir+" has lost its log", nil)
		}
		if n.identity.stored().Joiner {
			return nil
		}
		if err := raft.BootstrapCluster(rc, logs, n.stable, n.snaps, n.transport, n.cfg.configuration()); err != nil {
			return fmt.Errorf("bootstrap the cluster: %w", err)
		}
	}
	return n.identity.markHasLog()
}

// catchUpTerm raises the stored term to that of the newest snapshot. A repair installs the leader's snapshot before its term, and may
// have been interrupted in between. With the lower term, this server would acknowledge the entries of a deposed leader.
func (n *Node) catchUpTerm() error {
	snapshots, err := n.snaps.List()
	if err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	term, _ := n.stable.GetUint64([]byte(keyCurrentTerm)) // 0 before the first term
	if len(snapshots) == 0 || snapshots[0].Term <= term {
		return nil
	}
	return n.stable.SetUint64([]byte(keyCurrentTerm), snapshots[0].Term)
}

// learnLog uses the startup time as the append time of the entries on disk, whose real times are unknown.
func (n *Node) learnLog(logs raft.LogStore) error {
	last, err := logs.LastIndex()
	if err != nil {
		return fmt.Errorf("read the last log index: %w", err)
	}
	if n.cfg.Appends != nil && last > 0 {
		n.cfg.Appends.Learn(last, n.cfg.Clock.Now())
	}
	return nil
}

// newRaft starts the library in a separate goroutine, because the library panics on some kinds of corruption and a failed
// write exits the calling goroutine; see [stableStore].
func newRaft(rc *raft.Config, n *Node, logs raft.LogStore) (r *raft.Raft, err error) {
	err = errors.New("start Raft: its term could not be stored")
	done := make(chan struct{})
	n.stable.running.Store(true)
	go func() {
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				r, err = nil, fmt.Errorf("start Raft: %v", p)
			}
		}()
		r, err = raft.NewRaft(rc, n.machine, logs, n.stable, n.snaps, n.transport)
	}()
	<-done
	n.snaps.running.Store(true)
	if err == nil {
		return r, nil
	}
	if f := n.latch.get(); f != nil {
		if f.Cause == FaultStore { // the data is intact, so the advice to replace the server would be wrong
			return nil, f
		}
		return nil, &unreadableSnapshotError{fault: f}
	}
	return nil, fmt.Errorf("start Raft: %w", err)
}

// unreadableSnapshotError reports a snapshot that passes its checksum but cannot be decoded.
type unreadableSnapshotError struct{ fault *FaultError }

// Error returns the message of the underlying FaultError.
func (e *unreadableSnapshotError) Error() string { return e.fault.Error() }

// Unwrap returns the underlying FaultError.
func (e *unreadableSnapshotError) Unwrap() error { return e.fault }
