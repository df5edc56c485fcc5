package fsm

import "slices"

// A barrier is a schema change or a sync point. Every participating dispatcher must reach it before one of them writes it to
// the sink.

// BarrierKey identifies a barrier. At the same ts, a DDL sorts before a sync point.
type BarrierKey struct {
	Changefeed ChangefeedID
	Run        uint64
	At         Position // with StageDDL or StageSyncPoint
}

// Valid reports whether the key's stage is StageDDL or StageSyncPoint.
func (k BarrierKey) Valid() bool { return k.At.Stage == StageDDL || k.At.Stage == StageSyncPoint }

// Before returns the position of a span that has reached the key and not passed it.
func (k BarrierKey) Before() Position { return Position{TS: k.At.TS, Stage: k.At.Stage - 1} }

// Influence selects the dispatchers that participate in a barrier.
type Influence uint8

// The influences.
const (
	InfluenceTables Influence = iota + 1 // dispatchers of the listed tables
	InfluenceSchema                      // dispatchers of all tables in one schema
	InfluenceAll                         // all dispatchers of the changefeed
)

// TableRename renames a table. Fence rows and resume rows at the sink are keyed by table name, so the state machine
// atomically drops the old table and adds a new one with the same spans.
type TableRename struct{ From, To TableRef }

// BarrierSpec describes a barrier's participants and effects. All reports for one key must carry the same spec.
type BarrierSpec struct {
	Influence Influence
	Tables    []TableRef // for InfluenceTables
	Schema    string     // for InfluenceSchema
	// Drop, Add and Rename are the barrier's effects on the set of replicated tables. They are applied once the barrier is
	// written. Dropped and renamed tables must be within the influence.
	Drop   []TableRef
	Add    []TableSpec
	Rename []TableRename
	// Trigger makes the trigger participate, and write the barrier, even if it has no such effects.
	Trigger bool
	// Statement is the DDL text. The state machine interprets only the prefix "TRUNCATE ", which marks a barrier that a
	// rewind may cross.
	Statement string
	// Traces say what has happened to each table, by its id. From [Level5] on they replace Drop, Add and Rename. Only the trigger's
	// report counts, and Equal ignores them, because nodes of release 0.3.0 send none.
	Traces []TableTrace
}

// HasEffects reports whether the barrier changes the set of replicated tables.
func (s *BarrierSpec) HasEffects() bool { return len(s.Drop)+len(s.Add)+len(s.Rename) > 0 }

// TriggerTakesPart reports whether the changefeed's trigger participates in the barrier, and is therefore its writer.
func (s *BarrierSpec) TriggerTakesPart() bool {
	return s.Trigger || s.HasEffects() || s.Influence != InfluenceTables
}

// Equal reports whether two specs are identical, apart from their traces.
func (s *BarrierSpec) Equal(o *BarrierSpec) bool {
	return s.Influence == o.Influence && s.Schema == o.Schema && s.Trigger == o.Trigger && s.Statement == o.Statement &&
		slices.Equal(s.Tables, o.Tables) && slices.Equal(s.Drop, o.Drop) && slices.Equal(s.Rename, o.Rename) &&
		slices.EqualFunc(s.Add, o.Add, func(a, b TableSpec) bool {
			return a.Schema == b.Schema && a.Name == b.Name && slices.Equal(a.SplitKeys, b.SplitKeys)
		})
}

// SyncPointSpec returns the spec of every sync point.
func SyncPointSpec() BarrierSpec { return BarrierSpec{Influence: InfluenceAll} }

// BarrierReportKind is the kind of a barrier report.
type BarrierReportKind uint8

// The kinds of barrier reports. Every participant first reports that it is waiting. The holder of the write permission then
// reports the outcome of its write, and the others report that they have passed.
const (
	BarrierReportWaiting          BarrierReportKind = iota + 1 // all earlier rows are at the sink, and the dispatcher is blocked
	BarrierReportWritten                                       // the barrier is at the sink
	BarrierReportPassed                                        // the dispatcher has received its pass order
	BarrierReportNotBegun                                      // the holder is stopping, and has not started to write
	BarrierReportUnknown                                       // the write may or may not have reached the sink
	BarrierReportFound                                         // a shard has found its group's barrier in its stream, and asks to open it
	BarrierReportAlreadyCommitted                              // an earlier barrier of the same name has committed a group's action
	BarrierReportStoreRestarted                                // the store of a group's action may have lost commits that the arrivals describe
)

// Pair names a placement.
type Pair struct {
	Dispatcher DispatcherID
	Epoch      Epoch
}

// BarrierReport is a node's report on one barrier, for listed placements or for its whole running set of the changefeed.
type BarrierReport struct {
	Key BarrierKey
	// What is the kind of the report.
	What BarrierReportKind
	// Pairs names the placements, unless All is set.
	Pairs []Pair
	// All selects the node's running set of the changefeed, minus Except and the trigger. SetHash is the sum of PairHash
	// over the whole set, including those. If the hash differs from the state's, the report is rejected and the node falls
	// back to Pairs.
	All     bool
	SetHash uint64
	Except  []DispatcherID
	// Permission is the number of the write permission, for BarrierReportWritten, BarrierReportNotBegun and BarrierReportUnknown.
	Permission uint64
	// Earlier is set in a trigger's BarrierReportWaiting: the position of its previous barrier, or its start position.
	Earlier Position
	// Spec is set for a changefeed's BarrierReportWaiting.
	Spec BarrierSpec
	// Name is set for BarrierReportFound, which has one pair; answerFound explains its key. For the BarrierReportWaiting of shards, it
	// is that of a barrier in the stream at which one of them stands, if any, and Values has the value of each pair.
	Name   string
	Values []string
	// ServerRuns is empty, or has [Arrival.ServerRuns] for each pair. It needs [Level9].
	ServerRuns []string
}

// ServerRunsOf returns the server runs of the pair at that index.
func (r *BarrierReport) ServerRunsOf(i int) string {
	if i < len(r.ServerRuns) {
		return r.ServerRuns[i]
	}
	return ""
}

// ValueOf returns the value of the pair at that index.
func (r *BarrierReport) ValueOf(i int) string {
	if i < len(r.Values) {
		return r.Values[i]
	}
	return ""
}

// BarrierStatus is the state of a barrier.
type BarrierStatus uint8

// The states of a barrier.
const (
	BarrierCollecting BarrierStatus = iota + 1 // waiting for participants to reach the key
	BarrierInWriting                           // a placement holds the write permission
	BarrierPassing                             // written or skipped; waiting for participants to pass
	BarrierUndecided                           // the outcome of the write is unknown; needs a DecideBarrier
	BarrierEnded
)

// BarrierResult is the outcome of a barrier.
type BarrierResult uint8

// The results of barriers. A barrier that has not been written, skipped or ended has the result zero.
const (
	BarrierWritten BarrierResult = iota + 1
	BarrierSkipped               // by a decision; sync points only
	BarrierVoid                  // unwritten: its participants were removed, or its run or sync point interval changed
)

// BarrierAction is the kind of a barrier order.
type BarrierAction uint8

// The actions.
const (
	ActionWrite BarrierAction = iota + 1
	ActionPass
	// The remaining actions are only for a group's barrier.

	ActionArrive // each shard arrives at its next clean point
	ActionFind   // each shard arrives when it finds the barrier in its stream
	ActionHold   // the shard of this start order arrives at once, and does no work until the barrier has ended
	ActionCancel // the barrier has ended without completing
)

// BarrierOrder tells a node to write or pass a barrier. Like an [Order], it is derived from the state and retransmitted.
type BarrierOrder struct {
	Key    BarrierKey
	Action BarrierAction
	// Permission is the number of the write permission.
	Permission uint64
	// Pairs lists the writer, the placements that may pass, or the only shards that should arrive.
	Pairs []Pair
	// All releases every placement blocked at the key, provided the node's running set of the changefeed matches SetHash.
	All     bool
	SetHash uint64
	// Tables lists, for ActionWrite, the replicated tables that the barrier affects.
	Tables []TableRef
	// Spared lists, for ActionWrite, the tables that the barrier names but that the write must leave alone: they start after
	// the barrier, or are outside the changefeed's scope.
	Spared []TableRef
	// Traced is set if the barrier has traces. Moves then lists the tables that the write changes, and it must leave all others alone.
	Traced bool
	Moves  []TableMove
	// Name is set for a group's barrier. Such an order applies to all shards of the worker, unless it has Pairs.
	Name     string
	Arrivals []Arrival
	// Checkpoint is set if the shards do not wait for the group's barrier.
	Checkpoint bool
	// Token, Watermark and Owners are set for the write of a group's barrier. The action shuts every former owner out of its stores.
	Token     Epoch
	Watermark uint64
	Owners    Owners
}

// BarrierDecision is an administrator's resolution of a barrier.
type BarrierDecision uint8

// The decisions.
const (
	DecideWritten    BarrierDecision = iota + 1 // the write reached the sink
	DecideWriteAgain                            // the write did not reach the sink, or is safe to repeat
	DecideSkip                                  // sync points only
)
