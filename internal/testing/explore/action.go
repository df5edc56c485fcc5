package explore

import "github.com/weir-project/weir/fsm"

// kind is the type of an action.
type kind uint8

// The action kinds, with their operands: N is a node; D, T and O are a dispatcher, table and operator by rank; B is an index
// into World.Barriers; "1:" describes a flag. Kinds up to lastCommand are log commands.
const (
	doAdd         kind = iota + 1 // D N
	doMove                        // D N: from any owner
	doMoveFrom                    // D N N: to the first from the second
	doMoveNowhere                 // D N: requires D to be absent
	doRemove                      // D
	doSplit                       // D cell target: split at the cell's start; the first child goes to node target-1, if target > 0
	doMerge                       // D D
	doCancel                      // O
	doWarm                        // O child: the destination reports that it has warmed up
	doFailWarmUp                  // O child: it reports a failure instead
	doHandOver                    // O
	doReshard                     // N: split the only shard or merge the two, toward that node
	doResize                      // the index of the last shard
	doRemoveGroup
	doRequestBarrier
	doCancelBarrier // 1: with force
	doFindBarrier   // D
	doArrive        // D number counters: the shard's arrival at its group's barrier
	doActed         // D number: the barrier's action has succeeded
	doForget        // index into shape.stragglers: the leader says goodbye for it
	doRegister      // N
	doFence         // N
	doExpire        // N
	doGoodbye       // N
	doSucceed       // N, 1: the leader has waited. A successor that holds the exited process's lock registers
	doExited        // N, 1: the leader has waited. The parent process reports the exit
	doStartDrain    // N
	doClearDrain    // N
	doConfirmDrain  // N
	doPause
	doResume
	doAddTable      // index into World.Tables
	doDropTable     // T
	doDecide        // the index B, and the decision
	doAdvance       // track index, or a group's number: advance the watermark
	doBarrierReport // D B status: barrier report for one placement
	doBarrierAll    // N B status: barrier report for the node's whole running set
	doTick          // N, 1: the ack is delivered. A tick names the incarnation
	doRestore       // index among the restores: begin a new generation from this state
	doWait          // tick until the hold after a restore ends
	doReport        // D status position: placement report; position is a track index + 1, or 0 for none

	// Stale input, which must change nothing.
	doReportStale  // N: every report for old epochs and for other nodes' placements
	doReportEnded  // N: every report from an earlier incarnation
	doBarrierStale // N: every barrier report for old epochs and for other nodes' placements
	doAdvanceStale // track index: advance the watermark with wrong running-set hashes
	doExpireLate   // N: expecting an older tick than the last
	doSucceedLate  // N: succeeding an old incarnation
	doSucceedCopy  // N: with the lock of another file
	doExitedLate   // N: reporting the exit of an old incarnation
	doTickEnded    // N: naming an incarnation that is not live
	doExpect       // D N: an add that expects another epoch
	doRepeat       // index into fsmState.commands: send it twice with one request id

	// Local steps of nodes. R is an index into node.records.
	nodeStarts    // N R: executes a start order
	nodeToldStop  // N R: executes a stop order for a placement that it never started
	nodeBuilt     // N R: the start succeeds
	nodeFails     // N R: the start fails
	nodeStops     // N R, 1: the report includes the position. Stops, spontaneously or as ordered
	nodeAcked     // N R: receives the ack of its final report
	nodeAdvances  // N R: writes rows up to the next track position
	nodeBegins    // N R: begins to write a barrier
	nodeWrites    // N R: the barrier reaches the sink
	nodeUnsure    // N R, 1: the barrier reached the sink. The node does not learn the outcome
	nodePasses    // N R: executes an order to pass a barrier
	nodeUnblocks  // N R: receives the ack of its written or passed report, and continues
	nodeWorks     // N R cell: raises the cell's counter
	nodeArrives   // N R: arrives at the group's barrier
	nodeLapses    // N: the lease lapses and the node pauses
	proposeExpiry // N: the leader has waited out the lease and proposes the expiry
	nodeExits     // N: the process exits
	nodeLands     // N: an exited process's in-flight writes take effect or are lost
	nodeRevived   // N: an earlier incarnation wrongly receives an ack
	nodeFenced    // N, 1: an in-flight barrier write reaches the sink. The node loses its lease and stops all work

	// Cluster-wide steps.
	takeBackup
	useBackup // restore the backup; all earlier processes may still be running
)

const lastCommand = doRepeat

// action is a transition label: a kind and up to three operands, whose meaning the comment of each kind gives. The search stores one for
// each of its millions of states, so it must stay this small.
type action struct {
	kind     kind
	operands [3]uint8
}

// with returns an action of this kind. Omitted operands are zero.
func (k kind) with(operands ...uint8) action {
	a := action{kind: k}
	copy(a.operands[:], operands)
	return a
}

// These methods name the operands by their meaning. Each applies to the kinds whose comment lists that operand.

func (a action) dispatcher() int      { return int(a.operands[0]) }
func (a action) node() int            { return int(a.operands[0]) }
func (a action) table() int           { return int(a.operands[0]) }
func (a action) operator() int        { return int(a.operands[0]) }
func (a action) index() int           { return int(a.operands[0]) }
func (a action) withForce() bool      { return a.operands[0] == 1 }
func (a action) otherDispatcher() int { return int(a.operands[1]) }
func (a action) destination() int     { return int(a.operands[1]) }
func (a action) child() int           { return int(a.operands[1]) }
func (a action) record() int          { return int(a.operands[1]) }
func (a action) splitCell() int       { return int(a.operands[1]) }
func (a action) barrier() uint8       { return a.operands[1] }
func (a action) nodeFlag() bool       { return a.operands[1] == 1 }
func (a action) origin() int          { return int(a.operands[2]) }
func (a action) target() int          { return int(a.operands[2]) }
func (a action) cell() int            { return int(a.operands[2]) }
func (a action) position() uint8      { return a.operands[2] }
func (a action) recordFlag() bool     { return a.operands[2] == 1 }

func (a action) report() fsm.ReportKind               { return fsm.ReportKind(a.operands[1]) }
func (a action) barrierReport() fsm.BarrierReportKind { return fsm.BarrierReportKind(a.operands[2]) }
func (a action) decision() fsm.BarrierDecision        { return fsm.BarrierDecision(a.operands[1]) }
func (a action) counters() counters                   { return counters(a.operands[2]) }

// stale reports whether the action must change nothing.
func (a action) stale() bool { return a.kind >= doReportStale && a.kind <= lastCommand }
