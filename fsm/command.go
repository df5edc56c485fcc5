package fsm

import "github.com/weir-project/weir/fsm/internal/wire"

// Command is a change to the state. The proposer chooses every nondeterministic value, so the result depends only on the
// command and the state.
type Command interface {
	// Kind returns the command's type tag in the log.
	Kind() CommandKind
	// Code encodes or decodes the fields in log order.
	Code(c *wire.Coder)
	// apply validates the command and then updates s. A rejected command leaves s unchanged.
	apply(s *State, x entryContext) Verdict
}

// Proposal is a command and the metadata added by its proposer.
type Proposal struct {
	// Term is the Raft term of the proposing leader. A server that forwards a request never sets it.
	Term uint64
	// Level is the feature level that the command needs; zero means 1.
	Level uint32
	// Request identifies the client's request across retries. An empty id disables deduplication.
	Request RequestID
	// RequestTimeMS is the log time at which the client first built the request. Clients learn the time from responses.
	RequestTimeMS uint64
	// WallMS is the proposer's wall clock in Unix milliseconds, for display only.
	WallMS int64
	// By is the requester, for display: a user, "scheduler" or "leader".
	By      string
	Command Command
	// Fingerprint is a hash of the client's request. Deduplication normally compares commands, but the leader plans some commands
	// from the source's contents, so their split keys and start positions can differ between retries. A non-zero Fingerprint is
	// compared instead. It is encoded and used only if Level is at least 3.
	Fingerprint Digest
	// SeenIndex is the log index of the state on which the requester has decided, or zero; see stale.go. It is encoded only if Level is
	// at least 9.
	SeenIndex uint64
}

// Entry is a log entry, which holds a batch of proposals.
type Entry struct {
	Index, Term uint64
	Proposals   []Proposal
}

// BeginTerm is a leader's first command; all later proposals must carry its term. It is accepted even if the state holds a
// higher term, as a restored state may.
type BeginTerm struct {
	Server ServerID
}

// GenerationWhy is the cause of a new generation.
type GenerationWhy uint8

// The reasons for a new generation.
const (
	GenerationBootstrap GenerationWhy = iota + 1
	GenerationRestore                 // restored from a backup
	GenerationRecover                 // recovered from a surviving server after loss of quorum
)

// BeginGeneration starts a generation, whose tokens exceed those of all earlier ones. After a restore or recovery it expires
// every known node and blocks placements for [HoldMS].
type BeginGeneration struct {
	Generation Generation // minutes of wall clock
	Cluster    string     // the cluster id that every RPC and every fence row carries
	Why        GenerationWhy
}

// AnnounceServer records a server's address and the highest feature level it supports.
type AnnounceServer struct {
	Server       ServerID
	Address      string // gRPC address
	HighestLevel uint32
}

// SetFeatureLevel raises the feature level. It is rejected unless every announced server supports the level.
type SetFeatureLevel struct {
	Level uint32
}

// SetPolicy replaces the replicated limits. If Policy.Scheduling is zero, the current scheduling settings are kept: clients of
// releases 0.1.0 and 0.2.0 do not know these settings, and would otherwise reset them. Use [UpdatePolicy] to reset them.
type SetPolicy struct {
	Policy Policy
}

// UpdatePolicy changes the named limits and keeps the others.
type UpdatePolicy struct {
	Settings []PolicySetting
}

// PolicySetting is a limit's name in the API, such as max_nodes, and its value. Booleans are 0 and 1.
type PolicySetting struct {
	Name  string
	Value uint64
}

// Tick advances state-machine time and renews the leases of the incarnations that it lists.
type Tick struct {
	// ElapsedMS is the time since the leader's previous tick. Apply limits it to [MaxTickMS], and ignores it in the first tick of
	// a term.
	ElapsedMS uint32
	// Bits is a bitmap of the incarnations whose leases are renewed. Bit i%8 of byte i/8 stands for incarnation Base+i.
	Base Incarnation
	Bits []byte
}

// RegisterNode starts an incarnation of a node. It counts as the incarnation's first tick.
type RegisterNode struct {
	Node    NodeName
	Address string // for display, and for routing requests to the owner of a shard
	// LeaseMS is the node's lease duration. It determines how long the leader waits before reassigning the node's work.
	LeaseMS uint32
	// ClockClass names the drift bound of the clocks that the node reads.
	ClockClass uint8
	Protocol   uint32
	// BootID, LockDevice and LockInode identify the host's boot and the node's lock file.
	BootID                string
	LockDevice, LockInode uint64
	// Gone names the node's previous incarnation. The registering process holds the lock file that this incarnation held, which
	// proves that it has exited. If it has not ended yet, the registration ends it without waiting for its lease; see exit.go.
	Gone Exit
	// Declared holds the labels and weight that the node was started with. They are applied like a [ConfigureNode], but
	// atomically with the registration, so that the scheduler cannot place work according to the node's old labels.
	Declared NodeSettings
	// Group is the shard group that the node joins, if any. Node must then be a [WorkerName].
	Group string
	// WarmUpMS is how long a move waits for this worker to warm up before it stops the origin.
	WarmUpMS uint32
	// Resizable declares that the worker handles shards of any count.
	Resizable bool
	// Receipts declares that the server at Address confirms the requests that are routed to it.
	Receipts bool
	// FailsafeMS is how long after the end of its lease the worker may continue fenced work.
	FailsafeMS uint32
	Barriers   BarrierSupport
	// Checkpoints and CheckpointEveryMS need [Level9].
	Checkpoints       BarrierSupport
	CheckpointEveryMS uint64
}

// PlacementPosition is a placement and the position it reached.
type PlacementPosition struct {
	Dispatcher  DispatcherID
	Epoch       Epoch
	HasPosition bool
	Position    Position
}

// Goodbye ends an incarnation after a graceful shutdown. The node guarantees that all its sink calls have returned and that
// it will start nothing more.
type Goodbye struct {
	Node        NodeName
	Incarnation Incarnation
	Stopped     []PlacementPosition
}

// FenceNode stops renewing an incarnation's lease. The node pauses at its lease deadline and is then expired.
type FenceNode struct {
	Node        NodeName
	Incarnation Incarnation // zero selects the node's current incarnation
	Why         string
}

// ExpireNode ends an incarnation so that its work can be reassigned. It is a compare-and-set on the last tick that renewed
// the lease.
type ExpireNode struct {
	Node        NodeName
	Incarnation Incarnation
	ExpectTick  uint64 // log index
}

// TableSpec describes a table to add, whole or pre-split.
type TableSpec struct {
	Schema, Name string
	// SplitKeys are the inner bounds of the spans, strictly ascending; none means one span.
	SplitKeys []string
}

// CreateChangefeed creates a changefeed. Its dispatchers are initially absent.
type CreateChangefeed struct {
	Name, Source, Sink string
	// SinkFenced is set if the sink checks fencing tokens. Otherwise SinkMaxWriteMS must bound the duration of a write.
	SinkFenced     bool
	SinkMaxWriteMS uint32
	Start          Position
	// Tables may be empty; AddTables and schema changes add tables later.
	Tables []TableSpec
	// SyncPointEvery is the sync point interval in units of ts: there is one at each multiple above Start. Zero disables
	// them.
	SyncPointEvery uint64
	// Scope has the patterns that selected Tables.
	Scope     Scope
	Placement PlacementRules
}

// PauseChangefeed stops every dispatcher of a changefeed and keeps its state.
type PauseChangefeed struct{ Name string }

// ResumeChangefeed allows the dispatchers of a paused or failed changefeed to be placed again.
type ResumeChangefeed struct {
	Name string
	// If HasFrom is set, From must not be above the watermark. A position below it is a rewind, which requires Force and
	// starts a new run.
	HasFrom bool
	From    Position
	Force   bool
	// Recopy starts a new run at From, which may be any position of the stage StageNone. HasFrom and Force are then ignored.
	Recopy bool
}

// UpdateChangefeed changes settings of a paused or failed changefeed whose dispatchers have all stopped.
type UpdateChangefeed struct {
	Name string
	// Source replaces the source's URI, unless empty.
	Source string
	// If HasSyncPoints is set, SyncPointEvery replaces the sync point interval.
	HasSyncPoints  bool
	SyncPointEvery uint64
}

// RemoveChangefeed removes a changefeed and its tables. The name is released when the removal completes.
type RemoveChangefeed struct{ Name string }

// AddTables adds tables to a changefeed at Start. A zero Start selects the earliest allowed position: the watermark or the
// newest barrier that was granted a write permission, whichever is later. A table that is dropped and added again therefore
// misses the changes in between.
type AddTables struct {
	Changefeed string
	Start      Position
	Tables     []TableSpec
	// Scope has the patterns that selected Tables.
	Scope Scope
}

// TableRef names a table of a changefeed.
type TableRef struct{ Schema, Name string }

// DropTables stops replicating tables of a changefeed.
type DropTables struct {
	Changefeed string
	Tables     []TableRef
}

// OperatorKind is the type of an operator.
type OperatorKind uint8

// The kinds of operators.
const (
	OpAdd OperatorKind = iota + 1
	OpMove
	OpRemove
	OpStop // created when a changefeed pauses or fails; cannot be requested
	OpSplit
	OpMerge
)

// AdmitOperator requests an operator on one dispatcher or, for a Merge, on several.
type AdmitOperator struct {
	Op OperatorKind
	// Dispatcher is zero for a Merge.
	Dispatcher DispatcherID
	// From is the node that a Move expects to own the dispatcher. FromAny accepts any owner instead. A Move with neither requires
	// the dispatcher to be absent, and acts as an Add.
	From    NodeName
	FromAny bool
	// To is the destination of an Add or a Move; it is bound to the node's live incarnation at admission.
	To NodeName
	// ExpectEpoch, if not zero, must equal the epoch of the current placement; for a Merge that of the first source.
	ExpectEpoch Epoch
	// A Split gives either Spans, which tile the dispatcher's span in key order, or SplitKeys, their inner bounds. Targets
	// is empty or has an entry for each child. A child with a non-empty target is added there if the node can take work when
	// the parent has stopped.
	Spans     []Span
	SplitKeys []string
	Targets   []NodeName
	// Sources, of a Merge, are adjacent dispatchers of one table, in any order.
	Sources []DispatcherID
}

// AdmitMany requests several operators in one command. Each gets its own verdict. With AllOrNothing, one rejection rejects
// the batch.
type AdmitMany struct {
	Items        []AdmitOperator
	AllOrNothing bool
}

// StartDrain marks a node as draining: it gets no new work, and the scheduler moves its dispatchers away. The mark survives
// restarts of the node until ClearDrain.
type StartDrain struct{ Node NodeName }

// ClearDrain ends a drain.
type ClearDrain struct{ Node NodeName }

// ConfirmDrain records that the node's current incarnation has reported holding no dispatchers.
type ConfirmDrain struct {
	Node        NodeName
	Incarnation Incarnation
}

// ReportBarrier carries a batch of barrier reports from one node.
type ReportBarrier struct {
	Node        NodeName
	Incarnation Incarnation
	Reports     []BarrierReport
}

// DecideBarrier resolves a barrier whose write has an unknown outcome, or skips a sync point. Permission must be the number
// of the last write permission, so a decision based on stale state is rejected.
type DecideBarrier struct {
	Key        BarrierKey
	Permission uint64
	Decision   BarrierDecision
}

// NodeMinimum is the lowest position in a node's running set of one changefeed.
type NodeMinimum struct {
	Incarnation Incarnation
	// SetHash is the sum of PairHash over that running set.
	SetHash uint64
	Minimum Position
}

// AdvanceCheckpoint raises a changefeed's watermark. Nodes must hold a minimum for each current running set, and To must not
// exceed any of them or [State.CheckpointBound].
type AdvanceCheckpoint struct {
	Changefeed ChangefeedID
	Run        uint64
	To         Position
	Nodes      []NodeMinimum // by incarnation, strictly ascending
}

// CancelOperator cancels an operator by id, so it cannot affect a later operator in the same slot.
type CancelOperator struct {
	Op OpID
}

// ReportKind is the kind of a placement report.
type ReportKind uint8

// The kinds of placement reports.
const (
	ReportRunning ReportKind = iota + 1
	ReportStopped
	ReportStartFailed
	// ReportWarm says that the destination of an operator has warmed up. It has the id of that operator in place of an epoch.
	// A ReportStartFailed with that id says that the warm-up has failed.
	ReportWarm
)

// PlacementReport is a node's report on one placement. ReportStopped and ReportStartFailed guarantee that there will be no
// more writes under the epoch: the call that opens the sink and all other sink calls have returned.
type PlacementReport struct {
	PlacementPosition
	// What is the kind of the report.
	What ReportKind
	// Fatal means that placing the dispatcher again would fail in the same way. The changefeed then fails with Reason, or the
	// shard is parked.
	Fatal  bool
	Reason string // stable reason code of a failure, empty for none
	Detail string // human-readable message
	Notes  Notes
}

// ReportPlacements carries a batch of placement reports from one node.
type ReportPlacements struct {
	Node        NodeName
	Incarnation Incarnation
	Reports     []PlacementReport
}
