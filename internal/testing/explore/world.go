package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/scenario"
)

// feedName is the changefeed of every world.
const feedName = "shop"

// World is a bounded model: a small cluster and the actions enabled in it.
type World struct {
	Name string
	// Bounds describes the model and its limits.
	Bounds string
	// Short is set for the worlds that CI checks.
	Short bool
	Nodes int
	// Workers, if not zero, selects a shard group, which the first Workers nodes join; see group.go.
	Workers int
	// Resizable gives the group a count; see resize.go.
	Resizable bool
	// Work, if not zero, is the number up to which the shards count, at most 3; see group_work.go.
	Work uint8
	// GroupBarriers is the number of barriers that the group can have, and Support what its workers do at them.
	GroupBarriers int
	Support       fsm.BarrierSupport
	// Checkpoints makes those barriers checkpoints; see group_checkpoint.go.
	Checkpoints bool
	// Cells are the smallest pieces of key space: no two dispatchers may write one at once.
	Cells []cell
	// First holds the changefeed's initial tables, and Tables those that may be added or re-added.
	First, Tables []fsm.TableSpec
	// AddAt is the start position of added tables. If it is zero, the state machine chooses one.
	AddAt fsm.Position
	// MaxDispatchers disables table additions and splits that would exceed it.
	MaxDispatchers int
	// Track lists the positions that a dispatcher can be at, in order, and Barriers the barriers between them. Without a
	// track, nodes report no positions and the trigger stays absent.
	Track    []fsm.Position
	Barriers []barrierDef
	// SyncPoints is the sync point interval, or zero.
	SyncPoints uint64
	// AllAtOnce enables barrier reports for a whole running set, Late outdated barrier reports, and Unsure barrier writes
	// with an unknown outcome.
	AllAtOnce, Late, Unsure bool
	// Requests are the kinds of commands that users send.
	Requests []kind
	// Leases models lease lapses, renewal by ticks, and expiries that race with ticks. Otherwise a node fences itself before
	// it is expired.
	Leases bool
	// Failsafe lets workers continue their fenced writes without a lease; see failsafe.go. It needs Leases.
	Failsafe bool
	// Exits lets processes exit at any time, and their successors and parents report it.
	Exits bool
	// MaxWriteMS, if non-zero, selects a sink that checks no tokens. Writes may take effect that long after their process
	// exits.
	MaxWriteMS uint32
	// Losses lets nodes lose their leases at any time; they return if Requests has doRegister. A non-zero Lost restricts this to
	// the first Lost nodes.
	Losses bool
	Lost   int
	// Restores is the maximum number of restores of the world's single backup, which is taken at any time.
	Restores int
	// Remembered bounds the ended placements that one node tracks.
	Remembered int
	// Node seeds bugs in the node model, to test that the checker finds them.
	Node NodeRules
}

// NodeRules selects protocol violations to seed in the node model.
type NodeRules struct {
	// ForgetsOnReport: the node forgets a placement as soon as it sends the final report.
	ForgetsOnReport bool
	// ForgetsMark: the node forgets a placement when that report is acknowledged, but still executes older orders.
	ForgetsMark bool
	// LateFence: the node may be expired before it loses its lease.
	LateFence bool
	// FalseProof: a successor reports the exit of a process that is still running, as with a copied lock file.
	FalseProof bool
	// AckRejected: the node receives an ack from a tick that rejected its incarnation.
	AckRejected bool
	// ClaimsLate: a handler starts before its shard is claimed at the store.
	ClaimsLate bool
	// ForgetsBarrier: the node continues past a barrier before its written or passed report is acknowledged.
	ForgetsBarrier bool
	// WaitsBeyond: the node's minimum treats a dispatcher that is blocked at a barrier as past it.
	WaitsBeyond bool
}

// begin returns the initial state machine state and the script that sets it up.
func (w *World) begin() (*fsm.State, []string, error) {
	c := concrete{state: fsm.New()}
	c.apply(
		fsm.Proposal{Command: &fsm.BeginTerm{Server: "s1"}},
		fsm.Proposal{Command: &fsm.BeginGeneration{Generation: 1, Cluster: "scenario", Why: fsm.GenerationBootstrap}},
	)
	script := []string{fmt.Sprintf("announce s1 s1:1 level=%d", fsm.HighestLevel), fmt.Sprintf("level %d", fsm.HighestLevel)}
	for i := range w.Nodes {
		script = append(script, w.registration(i))
	}
	script = append(script, "policy fail-after=0", w.creation()) // failure counts are not modeled
	for _, line := range script {
		if v := c.run(line); !v.OK() {
			return nil, nil, fmt.Errorf("%s: %s", line, v.Sentence())
		}
	}
	return c.state, script, nil
}

func (w *World) creation() string {
	if w.Workers > 0 {
		return w.groupCreation()
	}
	// Without a pattern, the changefeed would not take the tables that barriers create.
	line := "create-changefeed " + feedName + " start=10 include=public.*"
	if w.MaxWriteMS != 0 {
		line += fmt.Sprintf(" fenced=false max-write=%d", w.MaxWriteMS)
	}
	if w.SyncPoints != 0 {
		line += fmt.Sprintf(" sync-points=%d", w.SyncPoints)
	}
	return line + tableArgs(w.First...)
}

// concrete applies entries to a real state, with consecutive indexes.
type concrete struct{ state *fsm.State }

// apply applies one entry in the state's term, or in term 1 if it has none. It returns the last verdict.
func (c concrete) apply(proposals ...fsm.Proposal) fsm.Verdict {
	m := c.state.Meta()
	term := max(m.Term, 1)
	for i := range proposals {
		proposals[i].Term = term
	}
	return c.state.Apply(fsm.Entry{Index: m.Index + 1, Term: term, Proposals: proposals})[len(proposals)-1]
}

// parse panics at an error, which can only be a bug of the model.
func (c concrete) parse(script string) []fsm.Proposal {
	proposals, err := scenario.Proposals(c.state, script)
	if err != nil {
		panic(fmt.Sprintf("%s: %v", script, err))
	}
	return proposals
}

// run applies the commands of a script as one entry, and returns the last verdict.
func (c concrete) run(script string) fsm.Verdict { return c.apply(c.parse(script)...) }

// commands returns the user and leader commands that are enabled regardless of the nodes' local state.
func (w *World) commands(sh *shape) []action {
	var commands []action
	for _, k := range w.Requests {
		commands = append(commands, w.choices(sh, k)...)
	}
	return commands
}

// choices returns all actions of one kind.
func (w *World) choices(sh *shape, k kind) []action {
	//exhaustive:ignore
	switch k {
	case doAdd, doMove, doMoveNowhere, doMoveFrom:
		return w.placements(sh, k)
	case doRemove:
		return each(len(sh.rows), k)
	case doCancel, doHandOver:
		return each(len(sh.ops), k)
	case doWarm, doFailWarmUp:
		return warmUps(sh, k)
	case doRequestBarrier, doCancelBarrier, doFindBarrier:
		return w.groupBarrierChoices(sh, k)
	case doForget:
		return forgettable(sh)
	case doReshard:
		return each(w.Nodes*min(len(sh.rows), 1), k)
	case doResize:
		return each(len(w.Cells), k)
	case doRegister, doFence, doStartDrain, doClearDrain, doConfirmDrain:
		return each(w.Nodes, k)
	case doAdvance: // depends on the nodes; see watermarkActions
		return nil
	case doDecide:
		return w.decisions()
	case doAddTable, doDropTable:
		return w.tables(sh, k)
	case doSplit:
		return w.splits(sh)
	case doMerge:
		return w.merges(sh)
	default: // doPause, doResume, doRemoveGroup
		return each(1, k)
	}
}

// each returns n actions of a kind, with first operands 0 to n-1.
func each(n int, k kind) []action {
	all := make([]action, n)
	for i := range all {
		all[i] = k.with(uint8(i))
	}
	return all
}

// placements returns an action for every dispatcher and destination and, for doMoveFrom, every origin.
func (w *World) placements(sh *shape, k kind) []action {
	var all []action
	for d := range sh.rows {
		switch {
		case w.idle(sh, d):
		case k == doMoveFrom:
			all = append(all, w.movesFrom(d)...)
		default:
			for n := range w.Nodes {
				all = append(all, k.with(uint8(d), uint8(n)))
			}
		}
	}
	return all
}

func (w *World) tables(sh *shape, k kind) []action {
	var all []action
	if k == doDropTable {
		for t := range sh.tabs {
			if !sh.tabs[t].Dropping && !sh.tabs[t].Trigger {
				all = append(all, k.with(uint8(t)))
			}
		}
		return all
	}
	for i := range w.Tables {
		if len(sh.rows)+len(w.Tables[i].SplitKeys)+1 <= w.MaxDispatchers {
			all = append(all, k.with(uint8(i)))
		}
	}
	return all
}

// splits returns a split at every inner cell boundary of every dispatcher, with and without a target for the first child.
func (w *World) splits(sh *shape) []action {
	var all []action
	if len(sh.rows) >= w.MaxDispatchers {
		return nil
	}
	for d := range sh.rows {
		for i, c := range w.Cells {
			if sh.rows[d].cells&(1<<i) == 0 || c.span.Start == sh.rows[d].Span.Start {
				continue
			}
			for target := range w.Nodes + 1 {
				all = append(all, doSplit.with(uint8(d), uint8(i), uint8(target)))
			}
		}
	}
	return all
}

// merges returns a merge for every pair of dispatchers, adjacent or not.
func (w *World) merges(sh *shape) []action {
	var all []action
	for d := range sh.rows {
		for e := range d {
			all = append(all, doMerge.with(uint8(e), uint8(d)))
		}
	}
	return all
}

// idle reports whether a dispatcher is a trigger that takes part in no barrier, and therefore stays absent.
func (w *World) idle(sh *shape, d int) bool {
	if !sh.tabs[sh.rows[d].table].Trigger {
		return false
	}
	return !slices.ContainsFunc(w.Barriers, func(e barrierDef) bool { return e.affectsTrigger() })
}

// losable reports whether the node may lose its lease.
func (w *World) losable(node int) bool { return w.Losses && (w.Lost == 0 || node < w.Lost) }

// allows reports whether the world enables commands of a kind.
func (w *World) allows(k kind) bool { return slices.Contains(w.Requests, k) }

// decisions returns every decision for every barrier. applyEdge prunes a false DecideWritten.
func (w *World) decisions() []action {
	var all []action
	for i := range w.Barriers {
		for d := fsm.DecideWritten; d <= fsm.DecideSkip; d++ {
			all = append(all, doDecide.with(uint8(i), uint8(d)))
		}
	}
	return all
}

func (w *World) movesFrom(d int) []action {
	var all []action
	for from := range w.Nodes {
		for to := range w.Nodes {
			all = append(all, doMoveFrom.with(uint8(d), uint8(to), uint8(from)))
		}
	}
	return all
}

// staleInputs returns the commands that must have no effect in a state.
func (w *World) staleInputs(sh *shape) []action {
	var all []action
	for n := range sh.nodes {
		if sh.nodes[n].incarnation == 0 {
			continue
		}
		all = append(all, doReportStale.with(uint8(n)), doReportEnded.with(uint8(n)))
		if len(w.Barriers) > 0 || w.GroupBarriers > 0 && len(sh.rows) > 0 {
			all = append(all, doBarrierStale.with(uint8(n)))
		}
		if live(sh.nodes[n].status) {
			all = append(all, doExpireLate.with(uint8(n)))
			if w.Exits {
				all = append(all, doSucceedLate.with(uint8(n)), doSucceedCopy.with(uint8(n)),
					doExitedLate.with(uint8(n)))
			}
		}
		if sh.nodes[n].status != fsm.NodeStatusLive {
			all = append(all, doTickEnded.with(uint8(n)))
		}
	}
	for d := range sh.rows {
		all = append(all, doExpect.with(uint8(d)))
	}
	for i := range w.watermarks() {
		if sh.hasRunningSet() {
			all = append(all, doAdvanceStale.with(uint8(i)))
		}
	}
	return all
}

// repeats returns a doRepeat action for every enabled command.
func (w *World) repeats(sh *shape) []action {
	var all []action
	for i := range w.commands(sh) {
		all = append(all, doRepeat.with(uint8(i)))
	}
	return all
}

// cellNames formats a set of cells.
func (w *World) cellNames(set cells) string {
	var parts []string
	for i, c := range w.Cells {
		if set&(1<<i) != 0 {
			parts = append(parts, c.table+" "+c.span.String())
		}
	}
	return strings.Join(parts, ", ")
}
