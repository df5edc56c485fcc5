package fsm

// Reason is the outcome of a command. The numbers are stored with verdicts and the codes are part of the API, so neither may
// be changed or reused.
type Reason uint8

// The reasons, in the order they were introduced. A command succeeded only if its reason is Accepted.
const (
	Accepted Reason = iota + 1
	// Rejections common to all commands.
	StaleTerm
	FeatureLevel
	NotBootstrapped
	RequestTooOld
	RequestTooNew
	RequestIDReused
	Malformed
	LimitReached
	// Cluster.
	AlreadyBootstrapped
	// Nodes.
	UnknownNode
	NodeLive
	NodeFenced
	NodeExpired
	StaleIncarnation
	StaleExpire
	// Changefeeds and tables.
	UnknownChangefeed
	ChangefeedExists
	ChangefeedPaused
	ChangefeedNotPaused
	ChangefeedRemoving
	UnknownTable
	TableExists
	// Operators.
	UnknownDispatcher
	EpochMismatch
	OperatorExists
	AlreadyOwned
	NotOwner
	SameNode
	RangeRemoving
	NoSuchOperator
	OperatorFinished
	NotCancellable
	// Answers to individual reports.
	ReportCounted
	ReportInert
	ReportStale
	// Nodes.
	NodeDraining
	NodeNotDraining
	NotDrained
	// Changefeeds.
	ChangefeedFailed
	ChangefeedStopping
	StartTooOld
	StaleCheckpoint
	CheckpointTooFar
	// Operators.
	NotRunning
	SpansDoNotTile
	NotAdjacent
	OtherChangefeed
	TriggerDispatcher
	BarrierWriting
	ItemRefused
	// Barriers.
	UnknownBarrier
	StalePermission
	NotUndecided
	// Additional answers to individual barrier reports.
	BarrierPass
	BarrierRetry
	BarrierForget
	BarrierUnwritten
	EarlierEventOpen // the dispatcher must first pass an earlier barrier
	SpecMismatch
	SetMismatch
	// Nodes.
	ExitTooRecent
	// Generations.
	GenerationNotNew
	OldNodesMayWrite
	// Feature level 2.
	RewindAcrossDDL
	// Feature level 3.
	UnknownServer
	ServerExists
	ServerRemoved
	// Feature level 4.
	CertRevoked
	NotRevoked
	RevocationUnsafe
	DispatcherPinned
	LabelsMissing
	UnknownGroup
	GroupExists
	GroupPaused
	GroupRemoving
	UnknownShard
	ShardParked
	ShardDispatcher
	NodeNotEligible
	ResizeUnsupported
	ResizeTooLarge
	GroupResized
	GroupResizing
	// Feature level 6.
	GroupProtected
	// Feature level 8.
	BarrierOpen
	BarrierUnsupported
	BarrierBegun
	BarrierCompleted
	BarrierCanceled
	GroupChanged
	// Feature level 9.
	ShardFailing
	ShardUnowned
	StateChanged

	lastReason = StateChanged
)

// String returns the stable code.
func (r Reason) String() string {
	return enumName([]string{
		Accepted: "ACCEPTED", StaleTerm: "STALE_TERM", FeatureLevel: "FEATURE_LEVEL", NotBootstrapped: "NOT_BOOTSTRAPPED",
		RequestTooOld: "REQUEST_TOO_OLD", RequestTooNew: "REQUEST_TOO_NEW", RequestIDReused: "REQUEST_ID_REUSED",
		Malformed: "MALFORMED", LimitReached: "LIMIT_REACHED", AlreadyBootstrapped: "ALREADY_BOOTSTRAPPED",
		UnknownNode: "UNKNOWN_NODE", NodeLive: "NODE_LIVE", NodeFenced: "NODE_FENCED", NodeExpired: "NODE_EXPIRED",
		StaleIncarnation: "STALE_INCARNATION", StaleExpire: "STALE_EXPIRE", UnknownChangefeed: "UNKNOWN_CHANGEFEED",
		ChangefeedExists: "CHANGEFEED_EXISTS", ChangefeedPaused: "CHANGEFEED_PAUSED",
		ChangefeedNotPaused: "CHANGEFEED_NOT_PAUSED", ChangefeedRemoving: "CHANGEFEED_REMOVING",
		UnknownTable: "UNKNOWN_TABLE", TableExists: "TABLE_EXISTS", UnknownDispatcher: "UNKNOWN_DISPATCHER",
		EpochMismatch: "EPOCH_MISMATCH", OperatorExists: "OPERATOR_EXISTS", AlreadyOwned: "ALREADY_OWNED",
		NotOwner: "NOT_OWNER", SameNode: "SAME_NODE", RangeRemoving: "RANGE_REMOVING", NoSuchOperator: "NO_SUCH_OPERATOR",
		OperatorFinished: "OPERATOR_FINISHED", NotCancellable: "NOT_CANCELLABLE", ReportCounted: "REPORT_COUNTED",
		ReportInert: "REPORT_INERT", ReportStale: "REPORT_STALE", NodeDraining: "NODE_DRAINING",
		NodeNotDraining: "NODE_NOT_DRAINING", NotDrained: "NOT_DRAINED", ChangefeedFailed: "CHANGEFEED_FAILED",
		ChangefeedStopping: "CHANGEFEED_STOPPING", StartTooOld: "START_TOO_OLD", StaleCheckpoint: "STALE_CHECKPOINT",
		CheckpointTooFar: "CHECKPOINT_TOO_FAR", NotRunning: "NOT_RUNNING", SpansDoNotTile: "SPANS_DO_NOT_TILE",
		NotAdjacent: "NOT_ADJACENT", OtherChangefeed: "OTHER_CHANGEFEED", TriggerDispatcher: "TRIGGER_DISPATCHER",
		BarrierWriting: "BARRIER_WRITING", ItemRefused: "ITEM_REFUSED", UnknownBarrier: "UNKNOWN_BARRIER",
		StalePermission: "STALE_PERMISSION", NotUndecided: "NOT_UNDECIDED", BarrierPass: "BARRIER_PASS",
		BarrierRetry: "BARRIER_RETRY", BarrierForget: "BARRIER_FORGET", BarrierUnwritten: "BARRIER_UNWRITTEN",
		EarlierEventOpen: "EARLIER_EVENT_OPEN", SpecMismatch: "SPEC_MISMATCH", SetMismatch: "SET_MISMATCH",
		ExitTooRecent:    "EXIT_TOO_RECENT",
		GenerationNotNew: "GENERATION_NOT_NEW", OldNodesMayWrite: "OLD_NODES_MAY_WRITE", RewindAcrossDDL: "REWIND_ACROSS_DDL",
		UnknownServer: "UNKNOWN_SERVER", ServerExists: "SERVER_EXISTS", ServerRemoved: "SERVER_REMOVED",
		CertRevoked: "TLS_CERT_REVOKED", NotRevoked: "NOT_REVOKED", RevocationUnsafe: "REVOCATION_UNSAFE",
		DispatcherPinned: "DISPATCHER_PINNED", LabelsMissing: "LABELS_MISSING",
		UnknownGroup: "UNKNOWN_GROUP", GroupExists: "GROUP_EXISTS", GroupPaused: "GROUP_PAUSED", GroupRemoving: "GROUP_REMOVING",
		UnknownShard: "UNKNOWN_SHARD", ShardParked: "SHARD_PARKED", ShardDispatcher: "SHARD_DISPATCHER", NodeNotEligible: "NODE_NOT_ELIGIBLE",
		ResizeUnsupported: "RESIZE_UNSUPPORTED", ResizeTooLarge: "RESIZE_TOO_LARGE", GroupResized: "GROUP_RESIZED", GroupResizing: "GROUP_RESIZING",
		GroupProtected: "GROUP_PROTECTED", BarrierOpen: "BARRIER_OPEN", BarrierUnsupported: "BARRIER_UNSUPPORTED",
		BarrierBegun: "BARRIER_BEGUN", BarrierCompleted: "BARRIER_COMPLETED", BarrierCanceled: "BARRIER_CANCELED",
		GroupChanged: "GROUP_CHANGED", ShardFailing: "SHARD_FAILING", ShardUnowned: "SHARD_UNOWNED", StateChanged: "STATE_CHANGED",
	}, r)
}

// Reasons lists every reason, in order.
func Reasons() []Reason {
	var all []Reason
	for r := Accepted; r <= lastReason; r++ {
		all = append(all, r)
	}
	return all
}
