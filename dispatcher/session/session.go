package session

import (
	"errors"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// Protocol is the version of these messages. It is sent in Registration and Hello.
const Protocol = 1

// ErrTermEnded is the cause with which a server cancels a session that it no longer leads. It has any other cause only when it shuts down.
var ErrTermEnded = errors.New("the session's leader term has ended")

// Hello opens a session.
type Hello struct {
	Cluster     string
	Node        fsm.NodeName
	Incarnation fsm.Incarnation
	Protocol    uint32
	// Schemes is nil if the node advertises none.
	Schemes *Schemes
	// Version is that of the node's program or library, for display.
	Version string
	// Capabilities names what the node can do beyond the first version of the protocol, separated by spaces.
	Capabilities string
}

// Heartbeat requests a lease renewal and carries the node's status. One heartbeat covers all of the node's dispatchers.
type Heartbeat struct {
	// Seq numbers the heartbeats of an incarnation from 1, across sessions. The node remembers when it sent each.
	Seq uint64
	// GateOpen is true if writes are currently allowed. Otherwise GateReason gives the cause.
	GateOpen   bool
	GateReason string
	// NewestAck is the highest acknowledged Seq, or 0.
	NewestAck uint64
	// OrdersTerm and OrdersIndex identify the latest orders that the node has applied.
	OrdersTerm, OrdersIndex uint64
	// SetHash is the sum of fsm.PairHash over the running set, and Dispatchers is its size. A placement is in the set from
	// the ack of its "running" report to the ack of its "stopped" report.
	SetHash     uint64
	Dispatchers uint32
	// HighestGeneration is the highest token generation the node has seen anywhere.
	HighestGeneration fsm.Generation
	// Progress has a bounded number of entries, for dispatchers whose progress has changed since it was last sent. An entry
	// without a dispatcher says that a worker has lost the unsaved state of as many shards as it has Rows.
	Progress []Progress
	// Crews holds one summary of the running set per changefeed, from which the leader computes watermarks. The field has the
	// name that it has in the protobuf message.
	Crews []RunningSet
	// Leaving asks the leader to move a worker's shards away, because it is about to shut down.
	Leaving bool
	// Traffic is nil unless the node serves requests.
	Traffic *Traffic
	// Watchers is nil unless the node is a group's worker.
	Watchers *Watchers
	// Works means that one of a worker's current handlers has made progress, or has said that it is ready.
	Works bool
}

// Watchers says what can make a worker report a stall, apart from the requests in its [Traffic].
type Watchers struct {
	// Transactions is set once the worker has begun a fenced transaction.
	Transactions bool
	// The durations are 0 if the application has not set them.
	ProgressDeadlineMS, LagLimitMS uint64
}

// RunningSet summarizes one changefeed's running set on a node.
type RunningSet struct {
	Changefeed fsm.ChangefeedID
	// SetHash is the sum of fsm.PairHash over the set.
	SetHash uint64
	// Minimum is the lowest position in the set. A dispatcher that has stopped counts until its final report is acknowledged.
	// One that is blocked at a barrier counts as just before the barrier, until its "written" or "passed" is acknowledged.
	Minimum fsm.Position
	// Slowest is the dispatcher with that position. It is optional, and only a group's worker sets it.
	Slowest fsm.DispatcherID
}

// ReasonBarrierStalled is the [Progress.StallReason] of a dispatcher whose sink has been applying a schema change for long.
const ReasonBarrierStalled = "BARRIER_STALLED"

// ReasonErrorsCaught is the only [Progress.StallReason] that is a mere warning: the shard counts as working.
const ReasonErrorsCaught = "SHARD_ERRORS_CAUGHT"

// These stalls say that a shard's lag is beyond its limit, or cannot be measured. The shard may be working at full speed.
const (
	ReasonLagging    = "SHARD_LAGGING"
	ReasonLagUnknown = "SHARD_LAG_UNKNOWN"
)

// LongWriteAfter is the age from which a transaction is worth more than a move for balance, which would roll it back.
const LongWriteAfter = 4 * time.Second

// Progress is the status of one dispatcher. It is soft state and is not replicated.
type Progress struct {
	Dispatcher fsm.DispatcherID
	Epoch      fsm.Epoch
	Position   fsm.Position
	// LagMS is how far the sink is behind the source; -1 if unknown.
	LagMS int64
	// Rows counts the rows written under this epoch. Idle is true once the source has ended, or a shard has made progress without load.
	Rows uint64
	Idle bool
	// Copying is set during the initial copy of the span.
	Copying bool
	// StallReason and StallDetail say what blocks the dispatcher; empty if nothing does.
	StallReason, StallDetail string
	// Stall optionally has the parts of StallDetail.
	Stall Explanation
	// StateAgeMS is how long the dispatcher has been in its current state, which is the first that applies of stalled, copying
	// and streaming.
	StateAgeMS int64
	// SplitKey divides the span's recent writes about evenly. It is empty if no key does.
	SplitKey string
	// CopiedRows counts the rows of the current copy. After the copy, it is an estimate of the copy's size. CopyTotal and
	// CopyETAMS estimate the final count and the remaining time, and are 0 if unknown.
	CopiedRows, CopyTotal uint64
	CopyETAMS             int64
	// SkipReason and SkipDetail say why the span's changes are discarded; empty if they are not.
	SkipReason, SkipDetail string
	// StaleSinceMS is the Unix time in milliseconds of the old rows that readers see during a new copy, or 0.
	StaleSinceMS int64
	// Cursors has those that a shard has opened, and that its start order has not listed.
	Cursors fsm.Cursors
	// Notes is what the shard's next owner gets if this one sends no final report.
	Notes fsm.Notes
	// ShardLagMS is how long a shard's work has waited, if HasShardLag is set. Unlike LagMS, it does not steer the scheduler.
	ShardLagMS  uint64
	HasShardLag bool
	// LongWrite is set while one of a shard's transactions has been open for [LongWriteAfter].
	LongWrite bool
}

// Stalled reports whether the dispatcher does not count as working.
func (p *Progress) Stalled() bool { return p.StallReason != "" && p.StallReason != ReasonErrorsCaught }

// Blocked reports whether a stall keeps the dispatcher from its work, so that its rate says nothing about its load.
func (p *Progress) Blocked() bool {
	return p.Stalled() && p.StallReason != ReasonLagging && p.StallReason != ReasonLagUnknown
}

// Report carries state changes of placements. Each is retransmitted until it is acknowledged.
type Report struct {
	Reports []fsm.PlacementReport
	// Failures optionally says more about the placements that have failed.
	Failures map[Pair]Failure
}

// AddFailure sets an element of Failures, unless it says nothing.
func (r *Report) AddFailure(pair Pair, f Failure) {
	if f == (Failure{}) {
		return
	}
	if r.Failures == nil {
		r.Failures = map[Pair]Failure{}
	}
	r.Failures[pair] = f
}

// FailureOf returns the description of one of the reports in one line, and the newer token that has fenced its placement, or 0.
func (r *Report) FailureOf(report *fsm.PlacementReport) (detail string, newerToken fsm.Epoch) {
	failure := r.Failures[Pair{Dispatcher: report.Dispatcher, Epoch: report.Epoch}]
	if failure.Parts.Summary != "" {
		return failure.Parts.Fit().String(), failure.NewerToken
	}
	return report.Detail, failure.NewerToken
}

// Explanation is a message for people in parts, which are all strings:
//
//   - Summary says what has happened, in one line.
//   - Cause says why, unless the summary does.
//   - NextStep says what an administrator should do.
//   - Statement is an SQL statement that carries out the next step.
type Explanation = advice.Message

// Failure has the fields of a failure that the state does not store as they are.
type Failure struct {
	// Parts, if it has a summary, replaces the report's Detail.
	Parts Explanation
	// NewerToken is the token for which the store has rejected the placement's own, or 0.
	NewerToken fsm.Epoch
}

// BarrierReport carries barrier reports. Each is retransmitted until the leader responds. Seq matches the message with its
// BarrierAnswer.
type BarrierReport struct {
	Seq     uint64
	Reports []fsm.BarrierReport
}

// Pair identifies a placement by dispatcher and epoch.
type Pair = fsm.Pair

// List is the response to AskList: all of the node's placements, in any state.
type List struct {
	Pairs []Pair
}

// FromNode is a message from a node. Exactly one field is set.
type FromNode struct {
	Hello     *Hello
	Heartbeat *Heartbeat
	Report    *Report
	Barrier   *BarrierReport
	List      *List
}

// Ack acknowledges a heartbeat, and so renews the lease from the time at which the node sent that heartbeat. The leader sends
// it only if a majority of the servers has confirmed its term since the heartbeat arrived.
type Ack struct {
	Seq uint64
	// Term is the leader term. A node ignores acks from a term below the highest it has seen.
	Term uint64
	// Index is a log index at which the incarnation was live.
	Index uint64
	// ElapsedNS is the time on the leader's clock between its renewal for the previously acknowledged heartbeat and that for
	// this one, or 0 if there is no previous one. A node that has measured much less knows that its own clock was paused.
	ElapsedNS uint64
	// HandingOver tells a worker that is leaving that further shards are expected to move.
	HandingOver bool
	// NextHeartbeatMS is when the leader would like a worker's next heartbeat, counted from this ack. Zero keeps the usual period.
	NextHeartbeatMS uint32
}

// Orders carries orders, with the term and index of the state from which they were derived.
type Orders struct {
	Term, Index uint64
	Orders      []fsm.Order
	// Barriers are orders to write or pass barriers.
	Barriers []fsm.BarrierOrder
	// More is true if another message with orders from the same state follows.
	More bool
}

// ReportAck acknowledges reports that were applied, or found to be no-ops, at Index.
type ReportAck struct {
	Term, Index uint64
	Pairs       []ReportedPair
}

// ReportedPair identifies an acknowledged report.
type ReportedPair struct {
	Pair
	What fsm.ReportKind
}

// BarrierAnswer is the response to a BarrierReport that was applied, or found to be a no-op, at Index. Answers has one
// reason per pair of each report, in order, or a single one for an aggregate report; see fsm.Verdict.
type BarrierAnswer struct {
	Term, Index uint64
	Seq         uint64
	Answers     []fsm.Reason
}

// AskBarriers asks the node to retransmit its reports about a barrier that is still waiting for one of its dispatchers.
type AskBarriers struct{ Key fsm.BarrierKey }

// AskList requests a List. The leader sends it when the node's set hash has differed from the replicated state for a while, to
// find out which placements differ.
type AskList struct{}

// Close ends the session with a message and a reason code, such as NOT_LEADER, STALE_INCARNATION, STALE_SERVER,
// WRONG_CLUSTER, GENERATION_TOO_OLD or SERVER_STOPPING.
type Close struct {
	Reason, Text string
	// Leader is the gRPC address of the leader, if known.
	Leader string
}

// Release sends a changefeed's watermark to the node that runs its trigger, so that the source can discard older log. It is
// not acknowledged, because the next Release supersedes a lost one.
type Release struct {
	Changefeed fsm.ChangefeedID
	Run        uint64
	Watermark  fsm.Position
}

// FromLeader is a message from the leader. Exactly one field is set.
type FromLeader struct {
	Ack         *Ack
	Orders      *Orders
	ReportAck   *ReportAck
	Barrier     *BarrierAnswer
	AskBarriers *AskBarriers
	AskList     *AskList
	Release     *Release
	Close       *Close
}

// NodeStream is the node's end of a session. Send and Recv may run concurrently with each other, but not with themselves.
// Both fail permanently once the stream is broken.
type NodeStream interface {
	Send(FromNode) error
	Recv() (FromLeader, error)
	// Close aborts the stream without waiting for the peer.
	Close()
}

// LeaderStream is the leader's end, with the same rules as NodeStream.
type LeaderStream interface {
	Send(FromLeader) error
	Recv() (FromNode, error)
}

// Registration requests a new incarnation.
type Registration struct {
	Cluster               string // empty accepts any cluster
	Node                  fsm.NodeName
	Address               string
	LeaseMS               uint32
	ClockClass            uint8
	Protocol              uint32
	BootID                string
	LockDevice, LockInode uint64
	HighestGeneration     fsm.Generation
	// Labels and Weight are applied as in fsm.ConfigureNode.
	Labels fsm.Labels
	Weight uint32
	// Successor asserts that the name's previous incarnation can no longer write, so that the cluster need not wait for its
	// lease. A node may set it if it holds the file lock that BootID, LockDevice and LockInode identify, which every process
	// keeps until it exits, and has no workers left from an earlier incarnation.
	Successor bool
	// Group is the shard group to join, as in fsm.RegisterNode.
	Group string
	// WarmUpMS, Resizable, Receipts, FailsafeMS and Barriers are as in fsm.RegisterNode.
	WarmUpMS   uint32
	Resizable  bool
	Receipts   bool
	FailsafeMS uint32
	Barriers   fsm.BarrierSupport
	// Checkpoints is Barriers for checkpoints, and CheckpointEveryMS the interval that the worker proposes.
	Checkpoints       fsm.BarrierSupport
	CheckpointEveryMS uint64
}

// Registered is the response to a Registration, with the lease duration that the node must use.
type Registered struct {
	Cluster     string
	Incarnation fsm.Incarnation
	LeaseMS     uint32
	Index, Term uint64
	// TickMS and HeartbeatMS are the cluster's periods.
	TickMS, HeartbeatMS uint32
	// Group is the shard group that the node has joined. It is empty if the server is too old to know groups.
	Group string
	// FailsafeMS is the limit that the cluster has recorded.
	FailsafeMS uint32
	// Barriers means that the cluster has recorded the worker's support for barriers, and Checkpoints that for checkpoints.
	Barriers, Checkpoints bool
}
