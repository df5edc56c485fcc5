package fsm

// NodeStatus is the state of a node's newest incarnation.
type NodeStatus uint8

// The states of an incarnation; they only move forward.
const (
	NodeStatusLive    NodeStatus = iota + 1 // ticks renew its lease; may be assigned work
	NodeStatusFenced                        // its lease is no longer renewed and will expire
	NodeStatusExpired                       // its lease has expired
	NodeStatusGone                          // shut down gracefully
	NodeStatusExited                        // its process is known to have exited
)

// Node is a worker and its newest incarnation. Earlier incarnations own nothing.
type Node struct {
	Name        NodeName
	Incarnation Incarnation
	Status      NodeStatus
	// LastTick is the index of the last entry that has renewed the lease: a tick, the registration, or the start of a term.
	// From level 4 on, the leader may have renewed it again since.
	LastTick     uint64
	RegisteredAt uint64 // log index
	RegisteredMS uint64 // state-machine time
	// The following fields are copied from RegisterNode.
	Address               string
	LeaseMS               uint32
	ClockClass            uint8
	Protocol              uint32
	BootID                string
	LockDevice, LockInode uint64
	// FenceWhy is the reason given in FenceNode.
	FenceWhy string
	// EndedAt is the log index at which the incarnation ended.
	EndedAt uint64
	// Draining persists across incarnations until it is cleared. DrainSince, DrainBy and DrainFrom are the log index, the
	// requester and the number of placements at the start of the drain.
	Draining   bool
	DrainSince uint64
	DrainBy    string
	DrainFrom  uint32
	// DrainedAt is the entry in which the current incarnation confirmed that it holds nothing; zero until then.
	DrainedAt uint64
	// NodeSettings persist across incarnations. They are zero below level 4.
	NodeSettings
	// Group is the shard group that the incarnation has joined, or empty for a node that runs changefeeds.
	Group string
	// WarmUpMS, Resizable, Receipts, FailsafeMS and Barriers are copied from RegisterNode.
	WarmUpMS   uint32
	Resizable  bool
	Receipts   bool
	FailsafeMS uint32
	Barriers   BarrierSupport
	// Checkpoints is Barriers for checkpoints, and CheckpointEveryMS the interval that the worker proposes. Both are zero below level 9.
	Checkpoints       BarrierSupport
	CheckpointEveryMS uint64
	// ChangedAt is the log index at which its drain was last cleared; see stale.go. It is zero below level 9.
	ChangedAt uint64
}

// Server is a control-plane server as it announced itself.
type Server struct {
	ID           ServerID
	Address      string // gRPC
	HighestLevel uint32
	AnnouncedAt  uint64 // log index
	Membership
}

// ChangefeedStatus is the lifecycle state of a changefeed.
type ChangefeedStatus uint8

// The states of a changefeed.
const (
	ChangefeedRunning ChangefeedStatus = iota + 1
	ChangefeedIsPaused
	ChangefeedIsRemoving // waiting for its dispatchers to stop, or for source cleanup
	ChangefeedIsFailed   // stopped by an error; see Changefeed.Reason
	ChangefeedIsCreating // reserved while its slot is created; it has no tables yet
)

// Changefeed is a replication job, or a shard group; see [Changefeed.IsGroup].
type Changefeed struct {
	ID             ChangefeedID
	Name           string
	Status         ChangefeedStatus
	Source, Sink   string
	SinkFenced     bool
	SinkMaxWriteMS uint32
	Start          Position
	// Run is part of every barrier key and every record at the sink. A rewind issues a new run. Runs are never shared, even
	// by changefeeds of the same name.
	Run       uint64
	CreatedAt uint64 // log index
	// SyncPointEvery is the sync point interval in units of ts; zero disables sync points.
	SyncPointEvery uint64
	// SyncPointAfter is the position after which sync points exist. It is initially the run's start. When the interval changes,
	// it becomes the highest position of any dispatcher, because a sync point that one dispatcher has already passed could never
	// complete.
	SyncPointAfter Position
	// Trigger is the dispatcher that reads the source's schema changes. It replicates no rows and is removed last.
	Trigger DispatcherID
	// Watermark is the position up to which all changes are downstream. It never decreases within a run. In a group, its ts is the
	// number that all shards have reached.
	Watermark   Position
	WatermarkAt uint64 // log index of its last advance
	// Chain is the position of the newest barrier that the trigger has reported, or that a group has opened. Granted is that of a
	// changefeed's newest barrier for which a write permission was granted.
	Chain, Granted Position
	// StatusAt and StatusBy are the log index and requester of the last status change. Reason, Detail and FailedBy describe
	// a failure.
	StatusAt       uint64
	StatusBy       string
	Reason, Detail string
	FailedBy       DispatcherID
	// RewindFloor is the position of the newest irreversible schema change whose barrier record has been evicted. The changefeed
	// cannot be rewound below it. It is zero at level 1.
	RewindFloor Position
	Cleanup     Cleanup
	Scope       Scope
	// Verification is zero below level 4.
	Verification Verification
	// Placement is zero below level 4.
	Placement PlacementRules
	// Group is set if the row is a shard group, which has no source, sink or trigger.
	Group GroupSpec
	// LagThresholdMS is zero for the default, and below level 4.
	LagThresholdMS uint64
	// MaxPerWorker limits the shards of one worker of a group. It is zero for no limit, and below level 5.
	MaxPerWorker  uint32
	WorkerCrashes WorkerCrashes
	Catalog       Catalog
	Resizing      Resizing
	// Protected keeps a group from being removed. It is false below level 6.
	Protected bool
	// Tolerance is zero below level 8.
	Tolerance Tolerance
	// HasAction means that a group's barriers need an action; see group_action.go. ResumedMS is the state-machine time at which the
	// group or some of its shards were last resumed. Reached is the lowest number of its running shards at WatermarkAt, which is above
	// the watermark while shards are being added; see watermark.go. All three are zero below level 9.
	HasAction          bool
	ResumedMS, Reached uint64
	Checkpoints        Checkpoints
	// ChangedAt is the log index of the last request that has changed its settings or tables, or has resumed shards; see stale.go. It is
	// zero below level 9.
	ChangedAt uint64
}

// Table is a table of a changefeed, or a shard of a group.
type Table struct {
	ID           TableID
	Changefeed   ChangefeedID
	Schema, Name string
	// Trigger marks the pseudo-table that owns the changefeed's trigger dispatcher.
	Trigger bool
	// Dropping means that the name has been released and the dispatchers are being removed.
	Dropping  bool
	CreatedAt uint64 // log index
	// Start is the position at which the table joined the changefeed. Barriers up to it do not concern the table. It is zero
	// for the trigger, for the changefeed's first tables, and for tables that were added below level 4.
	Start Position
	// Origin is the position at which the table began in this run, if that is not the changefeed's start. The sink must have
	// every later position of the table's dispatchers. It is zero below level 4.
	Origin Position
	// Difference is zero below level 4.
	Difference Difference
	Parked     Parking
	Crashes    ShardCrashes
	Identity   Identity
	Descent    Descent
	// Cursors is empty below level 7.
	Cursors Cursors
	// Notes is empty below level 8.
	Notes Notes
}

// Phase is the state of a dispatcher's placement.
type Phase uint8

// The phases of a placement.
const (
	Absent   Phase = iota + 1 // not placed
	Starting                  // a start is ordered
	Running                   // reported running
	Stopping                  // a stop is ordered
)

// Dispatcher replicates one span of a table. It has at most one placement.
type Dispatcher struct {
	ID    DispatcherID
	Table TableID
	Span  Span
	// Position is where the next placement starts. Stop reports and barrier reports of the current placement advance it, and a
	// new placement raises it to the watermark. It does not follow the progress of a running dispatcher, which is not replicated.
	Position Position
	Phase    Phase
	// Waits means that the current placement has reported being blocked at the barrier after Position.
	Waits bool
	// Leaving means that a removal is in the slot. The dispatcher neither writes nor passes barriers. A barrier that it has not
	// reached still waits until it has stopped, because it may write earlier rows until then.
	Leaving bool
	// HasRun means that the placement was reported running, and so is in its node's running set.
	HasRun bool
	// Incarnation and Epoch are zero when absent.
	Incarnation Incarnation
	Epoch       Epoch
	// Slot is the dispatcher's running operator, or zero.
	Slot OpID
	// PlacedAt is the entry that ordered the placement's start; zero when absent. PhaseAt is the entry that caused the
	// phase, PhaseMS its state-machine time.
	PlacedAt, PhaseAt uint64
	PhaseMS           uint64
	// Failures counts failed starts, unordered stops and the losses of a crash loop since a placement last ran for Policy.HealthyMS.
	// FailedMS is the state-machine time of the latest. The scheduler's backoff uses them; admission does not.
	Failures uint32
	FailedMS uint64
}

// OpResult is the outcome of an operator.
type OpResult uint8

// The results of operators; zero while it runs.
const (
	OpDone     OpResult = iota + 1
	OpFailed            // the destination failed, stopped or was lost
	OpCanceled          // by CancelOperator or by a pause
	OpReplaced          // by a removal
)

// Destination is a node, bound to the incarnation that it had at admission; both are zero for none.
type Destination struct {
	Node        NodeName
	Incarnation Incarnation
}

// Operator is a running or finished change to a dispatcher, or, for a Merge, to several.
type Operator struct {
	ID   OpID
	Kind OperatorKind
	// Dispatcher is the operator's subject; for a Merge, the first source in key order.
	Dispatcher DispatcherID
	Changefeed string
	Table      string
	// From is the placement that is stopped first (Move, Remove, Stop), To the destination (Add, Move).
	From            NodeName
	FromIncarnation Incarnation
	To              NodeName
	ToIncarnation   Incarnation
	// Epoch is that of the placement the operator started or, until it starts one, of the placement it is stopping.
	Epoch Epoch
	// Warming means that the operator has stopped nothing yet, because a destination warms up. It is false below level 5.
	Warming bool
	// Warm means that the destination of a warming Move is ready, and waits for [HandOver]. It is false below level 6.
	Warm bool
	// Superseded means that a resize to another count came after this split or merge had begun to stop its shards. It is false below level 6.
	Superseded bool
	// Moved means that a Move's origin has stopped and its destination has been ordered to start.
	Moved bool
	// Aborting means that the operator will finish with AbortResult, leaving the dispatcher absent, once the stop is
	// confirmed.
	Aborting    bool
	AbortResult OpResult
	// Drop marks a removal caused by dropping a table or removing a changefeed.
	Drop bool
	By   string
	// Since and SinceMS are the admission's log index and state-machine time.
	Since   uint64
	SinceMS uint64
	// Result, Reason, Detail, Ended and EndedMS are set when it has ended.
	Result  OpResult
	Reason  string
	Detail  string
	Ended   uint64
	EndedMS uint64
	// ReplacedBy is the removal that took its place.
	ReplacedBy OpID
	// DeadlineMS is the state-machine time at which the operator counts as stuck. StuckAt is the log index of the tick that
	// marked it, or zero. A missed deadline does not reassign work.
	DeadlineMS uint64
	StuckAt    uint64
	// Spans and Targets are the spans and destinations of a Split's children. Targets may be empty.
	Spans   []Span
	Targets []Destination
	// Sources are a Merge's dispatchers, in key order.
	Sources []DispatcherID
	// Made are the dispatchers that a Split or a Merge has created.
	Made []DispatcherID
	// Count and Children describe the new shards of a Split or a Merge in a group. They are zero below level 5.
	Count    uint32
	Children []Child
	// Cause is why a Stop was ordered for a shard. It is zero below level 9.
	Cause StopCause
}

// Barrier is an open barrier or the record of an ended one.
type Barrier struct {
	Key    BarrierKey
	Spec   BarrierSpec
	Status BarrierStatus
	// Result is set when it has been written or skipped, and when it has ended.
	Result BarrierResult
	// TriggerSaid means that the trigger has reported waiting at this barrier. It has then passed all its earlier barriers.
	TriggerSaid bool
	// Permission is the number of the last write permission, zero if none was issued; Writer, WriterEpoch and
	// WriterIncarnation are its holder. It is live while Status is BarrierInWriting.
	Permission        uint64
	Writer            DispatcherID
	WriterEpoch       Epoch
	WriterIncarnation Incarnation
	// NotBegun and Unknown record the holder's last report about a write that it did not complete: that it never started the
	// write, or that it does not know the outcome.
	NotBegun, Unknown bool
	// OpenedAt, GrantedAt, WrittenAt and EndedAt are log indexes, zero for not yet; OpenedMS is state-machine time.
	OpenedAt, GrantedAt, WrittenAt, EndedAt uint64
	OpenedMS                                uint64
	OpenedBy                                DispatcherID
	// DeadlineMS and StuckAt are as in an operator.
	DeadlineMS uint64
	StuckAt    uint64
	// Notes lists effects that could not be applied, or explains why the barrier ended unwritten.
	Notes string
	// Seq orders the records of changefeeds by their end.
	Seq uint64
	// The remaining fields are set only for a group's barrier. By has opened it.
	Name, By string
	// BegunAt is the log index of the first permission, and GrantedMS and EndedMS are state-machine time.
	BegunAt, GrantedMS, EndedMS uint64
	// Arrived is the number of arrivals once those are final, and until then zero.
	Arrived uint32
	// Canceling means that the barrier ends as void when its permission does.
	Canceling bool
	// Repeated means that an earlier barrier of the same name had committed the action.
	Repeated bool
	// Token is that of the last permission, and Watermark the group's at the first. They are zero below level 9, as is Cancellation,
	// whose sentence is then in Notes.
	Token        Epoch
	Watermark    uint64
	Cancellation Cancellation
	// Checkpoint means that the shards do not wait; see group_checkpoint.go. Watermark is then the group's at the opening.
	Checkpoint bool
	// StoredBytes is an upper bound on the size of the arrivals while those are not final. It is zero below level 9.
	StoredBytes uint32
	// ExemptsLatecomers is set in a group of named shards; see group_latecomers.go.
	ExemptsLatecomers bool
	Round             Round
	// DelaysMarker means that a shard has arrived from a barrier in its stream, whose turn is next. It is false below level 9.
	DelaysMarker bool
	Record       ReportRecord
}

// Request is a verdict that is retained to deduplicate retries.
type Request struct {
	ID RequestID
	// Seq is the order in which requests were applied, and are evicted.
	Seq uint64
	// Body is the digest of the request's content.
	Body    Digest
	TimeMS  uint64 // the proposal's RequestTimeMS; eviction raises the request floor above it
	KeptMS  uint64 // state-machine time of the verdict
	Verdict Verdict
}

// PlacementRecord is an ended placement in a dispatcher's ownership history.
type PlacementRecord struct {
	Dispatcher  DispatcherID
	Epoch       Epoch
	Node        NodeName
	Incarnation Incarnation
	// HasRun means that the placement was reported running.
	HasRun bool
	// PlacedAt and EndedAt are the entries that ordered its start and confirmed its end; EndedMS is the state-machine
	// time of the end, WallMS its proposer's wall clock (for display).
	PlacedAt, EndedAt uint64
	EndedMS           uint64
	WallMS            int64
	// Reason and Detail describe why the placement ended.
	Reason, Detail string
	// Operator and OperatorKind name the operator that ended it, if one did. Detail then follows from them, and is not
	// stored.
	Operator     OpID
	OperatorKind OperatorKind
	// Cause is that of the operator.
	Cause StopCause
	// Position is where the next placement starts.
	Position Position
	// Seq orders records by their end.
	Seq uint64
	// Group is a shard's group, and RanMS how long the shard had been running, unless it was ordered to stop. Both are zero for
	// a changefeed's dispatcher, and below level 5.
	Group ChangefeedID
	RanMS uint64
}

// Meta holds the cluster-wide counters and settings.
type Meta struct {
	Cluster    string
	Generation Generation
	// GenerationWhy and GenerationAt are the cause and log index of the generation. Placements are blocked until
	// state-machine time HoldUntilMS, because nodes of earlier generations may still write.
	GenerationWhy GenerationWhy
	GenerationAt  uint64
	HoldUntilMS   uint64
	Level         uint32
	Policy        Policy
	// Index and RaftTerm are those of the last entry applied.
	Index, RaftTerm uint64
	// Term, Leader and BeganAt are the term, server and log index of the last BeginTerm. TickedTerm is the term of the last
	// Tick.
	Term       uint64
	Leader     ServerID
	BeganAt    uint64
	TickedTerm uint64
	// TimeMS is state-machine time: the sum of the elapsed times of ticks.
	TimeMS uint64
	// The last numbers issued.
	LastEpoch       Epoch // epochs and op ids
	LastIncarnation Incarnation
	LastDispatcher  DispatcherID
	LastChangefeed  ChangefeedID
	LastTable       TableID
	LastRequest     uint64
	LastRecord      uint64
	LastRun         uint64
	// RequestBaseMS is the offset of request time from state-machine time. The verdicts of requests built before
	// RequestFloorMS may have been evicted.
	RequestBaseMS, RequestFloorMS uint64
}
