package grouphealth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// A group can have several problems at once, and one cause can look like several: a release that crashes its workers also gets healthy
// shards isolated. Users act on the first finding, and are alerted by those that need action. This file therefore makes two decisions,
// one after the other:
//
//  1. The order. problems lists what is wrong, from the census of the shards (shards.go). Shards without an owner come first, then those
//     that have another problem, and last what only slows the group down.
//  2. The escalation. Most problems can end by themselves, so each has a patience. It needs action only once it has lasted that long.
//     The problems of a few shards need none at all, if their group tolerates them (tolerance.go).
//
// The first finding must not blame a shard that may be healthy. docs/reference/thresholds.md lists the patience of each reason code.

// The patience of problems.
const (
	// neverByAge is for a problem whose finding says by itself whether it needs action.
	neverByAge = 0
	// joiningMS covers the start of a group's first worker, which creates the group before it registers.
	joiningMS = 2_000
	// patienceMS applies to most problems, and longPatienceMS to those during which the shards work.
	patienceMS     = 60_000
	longPatienceMS = 600_000
	// The history of a shard that fails often may not reach back as far as its patience, so this many quick failures in a row count too.
	patienceFailures = 16
)

// problem is a finding before its escalation.
type problem struct {
	concern.Concern

	patienceMS uint64
}

// findings describes a group's problems. A group's name never needs quoting in a command.
func (e *Evaluator) findings(c *census) (all []concern.Concern) {
	if e.group.Status == fsm.ChangefeedIsPaused {
		return e.pausedFindings(c)
	}
	for _, p := range e.problems(c) {
		all = append(all, e.escalate(p.Concern, p.patienceMS))
	}
	return all
}

// problems returns the most important first.
func (e *Evaluator) problems(c *census) []problem {
	crashesFirst, crashesLater := e.crashProblem(c)
	return slices.Concat(e.ownerProblem(c), crashesFirst, e.shardProblems(c), e.serviceProblems(), crashesLater, e.barrierProblems(c),
		e.checkpointProblems(), e.obstacleProblems(c), e.minorProblems())
}

// ownerProblem reports the shards that wait for a worker.
func (e *Evaluator) ownerProblem(c *census) []problem {
	anyTakesShards := e.countWorkers(func(w *worker) bool { return !w.Draining }) > 0
	switch waiting := c.unowned.count + c.failing.count + c.quarantined; {
	case waiting > 0 && !anyTakesShards:
		return []problem{{e.noWorker(c, waiting), joiningMS}}
	case c.unowned.count > 0:
		return []problem{{e.unowned(c), patienceMS}}
	default:
		return nil
	}
}

// crashProblem reports workers that keep crashing, in at most one of its results. That problem normally comes after those of the shards,
// one of which is its likely cause. It comes first if shards are isolated that may be healthy.
func (e *Evaluator) crashProblem(c *census) (first, later []problem) {
	crashing, isCrashing := e.crashingWorkers(c)
	isolatedMayBeHealthy := c.isolated.count > 0 && !e.isolationExplains(c)
	switch {
	case isCrashing && isolatedMayBeHealthy:
		crashing.SinceMS = min(crashing.SinceMS, c.isolated.sinceMS)
		return []problem{{crashing, patienceMS}}, nil
	case isCrashing:
		return nil, []problem{{crashing, c.crashPatienceMS()}}
	case c.isMost(&c.isolated):
		return nil, []problem{{e.mostIsolated(&c.isolated), longPatienceMS}}
	case c.struck.count > 0:
		return nil, []problem{{e.struck(&c.struck, e.crashAdvice(c.struck.row)+" "+e.parkingAdvice(c)), c.crashPatienceMS()}}
	default:
		return nil, nil
	}
}

// shardProblems has one problem for each condition that any shard is in.
func (e *Evaluator) shardProblems(c *census) (found []problem) {
	for _, condition := range []struct {
		shards     *tally
		describe   func(*census) concern.Concern
		patienceMS uint64
	}{
		{&c.excess, e.excess, patienceMS},
		{&c.parked, e.parked, neverByAge},
		{&c.isolated, e.isolated, patienceMS},
		{&c.failing, e.failing, patienceMS},
		{&c.stalled, e.stalled, patienceMS},
		{&c.restarting, e.restarting, restartPatienceMS(&c.restarting)},
		{&c.catching, e.catching, longPatienceMS},
	} {
		if condition.shards.count == 0 {
			continue
		}
		p := problem{condition.describe(c), condition.patienceMS}
		p.Shard = condition.shards.table.Name
		if condition.shards != &c.excess && c.troubled > 0 && e.tolerates(c) {
			p = e.tolerate(c, p.Concern)
		}
		found = append(found, p)
	}
	return found
}

// serviceProblems reports the workers that do not serve their callers.
func (e *Evaluator) serviceProblems() (found []problem) {
	for _, f := range e.unserved() {
		found = append(found, problem{f, patienceMS})
	}
	return found
}

// minorProblems reports what stops no shard.
func (e *Evaluator) minorProblems() (found []problem) {
	if f, ok := e.failingWarmUps(); ok {
		found = append(found, problem{f, longPatienceMS})
	}
	if f, ok := e.waitingResize(); ok {
		found = append(found, problem{f, longPatienceMS})
	}
	if f, ok := e.suspectWorkers(); ok {
		found = append(found, problem{f, neverByAge})
	}
	return found
}

// escalate makes a finding need action once it has lasted for afterMS. The history may know of an earlier beginning than the state does.
func (e *Evaluator) escalate(f concern.Concern, afterMS uint64) concern.Concern {
	beganMS := f.SinceMS
	if recordedMS, open := e.Recorded(f.Reason); open {
		beganMS = min(beganMS, recordedMS)
	}
	isOverdue := afterMS != neverByAge && e.View.LedMS(beganMS, e.WallMS) >= int64(afterMS)
	f.NeedsAction = f.NeedsAction || isOverdue
	return f
}

// pausedFindings keeps the shards that an error has parked in sight, because the end of the pause will not start them.
func (e *Evaluator) pausedFindings(c *census) []concern.Concern {
	if c.parked.count == 0 {
		return []concern.Concern{e.paused()}
	}
	parked := e.parked(c)
	parked.NeedsAction, parked.Shard = false, c.parked.table.Name
	return []concern.Concern{e.paused(), parked}
}

func (e *Evaluator) paused() concern.Concern {
	by := cmp.Or(e.group.StatusBy, "an unnamed requester")
	return concern.Concern{
		Reason: fsm.GroupPaused.String(), Detail: "it was paused by " + by, Summary: fmt.Sprintf("Group %s was paused by %s.", e.group.Name, by),
		NextStep: "Resume the group when its shards should run again.", Command: "weir group resume " + e.group.Name,
	}
}

// restartPatienceMS sets a limit only if one shard keeps restarting. In a large group, some shard has always just had two rare errors.
func restartPatienceMS(t *tally) uint64 {
	if t.row.Failures < patienceFailures {
		return neverByAge
	}
	return longPatienceMS
}

func (e *Evaluator) noWorker(c *census, waiting int) concern.Concern {
	cause := "All of its workers are draining."
	if len(e.workers) == 0 {
		cause = "It has no live worker. Its workers have not been started, are down or fenced, or cannot reach the servers."
	}
	return concern.Concern{
		Reason: ReasonNoWorker, SinceMS: cmp.Or(c.unowned.sinceMS, c.failing.sinceMS, c.isolated.sinceMS),
		Summary: e.summarize(waiting, c, "waiting for a worker"), Cause: cause,
		Detail:   fmt.Sprintf("no worker can take shards; waiting shards: %d of %d", waiting, c.shards),
		NextStep: "Start a worker, or end a drain. Pause the group if it should not run.", Command: "weir group get " + e.group.Name,
	}
}

func (e *Evaluator) excess(c *census) concern.Concern {
	limit := e.View.Capacity(&e.workers[0].Node)
	return concern.Concern{
		Reason: ReasonShardCapacity, SinceMS: c.excess.sinceMS, Summary: e.summarize(c.excess.count, c, "for which no worker has room"),
		Cause:    fmt.Sprintf("Every worker that can take shards has the most that it may have, which is %d.", limit),
		Detail:   fmt.Sprintf("shards beyond the limit of %d per worker: %d of %d", limit, c.excess.count, c.shards),
		NextStep: "Start more workers, or raise the limit with weir group update --max-shards-per-worker.",
		Command:  "weir group get " + e.group.Name,
	}
}

func (e *Evaluator) parked(c *census) concern.Concern {
	t := &c.parked
	next, command := "Correct that error in the worker, then resume the shard.", e.shardCommand("resume", t)
	switch t.table.Parked.Reason {
	case "SHARD_TABLE_REPLACED", "SHARD_CURSOR_LOST":
		next = "If the database is being restored, wait until all of its tables are back. Then resume the shards."
	case "SHARD_CURSOR_AHEAD":
		next = "Make the cursor and its ids agree, as that error says. Then resume the shards."
	case "SHARD_CURSOR_SKIPPED":
		next = "Insert the events that any parked shard lists again, unless they were handled, and correct their producer. Then resume the shards."
	}
	if t.count > 1 {
		command = "weir group resume " + e.group.Name + " --failed"
	}
	return concern.Concern{
		Reason: fsm.ShardParked.String(), NeedsAction: true, SinceMS: t.sinceMS, Detail: e.describeFailure("parked", t, c.shards),
		Summary: e.summarize(t.count, c, "parked by a fatal error"), Cause: e.failureCause(t),
		NextStep: next, Command: command,
	}
}

func (e *Evaluator) failing(c *census) concern.Concern {
	t := &c.failing
	return concern.Concern{
		Reason: ReasonShardFailing, NeedsAction: e.View.QuickFailures(t.row) >= patienceFailures, SinceMS: t.sinceMS,
		Detail: e.describeFailure("failing", t, c.shards), Summary: e.summarize(t.count, c, "failing"), Cause: e.failureCause(t),
		NextStep: "Correct that error; the log of the worker has more. The shards are retried meanwhile.",
		Command:  e.shardCommand("explain", t),
	}
}

func (e *Evaluator) restarting(c *census) concern.Concern {
	t := &c.restarting
	return concern.Concern{
		Reason: ReasonShardRestarting, SinceMS: t.sinceMS, Detail: e.describeFailure("restarting", t, c.shards),
		Summary: e.summarize(t.count, c, "running again after errors"), Cause: e.failureCause(t),
		NextStep: "Check that the shards get work done between their errors. Retry transient errors inside the handler.",
		Command:  e.shardCommand("history", t),
	}
}

func (e *Evaluator) describeFailure(condition string, t *tally, shards int) string {
	reason, detail := lastFailure(e.View, t.table, t.row)
	return joinPresent(fmt.Sprintf("%s shards: %d of %d; the first is %s", condition, t.count, shards, t.table.Name), reason, detail)
}

func (e *Evaluator) summarize(affected int, c *census, condition string) string {
	return fmt.Sprintf("Group %s has %d of %d shards %s.", e.group.Name, affected, c.shards, condition)
}

func (e *Evaluator) failureCause(t *tally) string {
	reason, detail := lastFailure(e.View, t.table, t.row)
	return "Shard " + t.table.Name + " has failed: " + endSentence(cmp.Or(detail, reason))
}

func (e *Evaluator) shardCommand(verb string, t *tally) string {
	return "weir group " + verb + " " + fsm.GroupArguments(e.group.Name, t.table.Name)
}

// endSentence returns a failure as the end of a sentence.
func endSentence(detail string) string { return strings.TrimSuffix(detail, ".") + "." }

func joinPresent(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

func (e *Evaluator) unowned(c *census) concern.Concern {
	t := &c.unowned
	f := concern.Concern{
		Reason: ReasonShardUnowned, SinceMS: t.sinceMS,
		NextStep: "If this lasts, find out what that shard waits for.", Command: e.shardCommand("explain", t), Shard: t.table.Name,
	}
	node, placed := e.View.NodeOf(t.row.Incarnation)
	blocker, obstacle, remedy := e.View.ExplainObstacle(t.row)
	why := "it waits to be placed"
	switch {
	case placed && !e.heard(node.Incarnation):
		why = fmt.Sprintf("worker %s is fenced or sends no heartbeats; its shards are reassigned when its lease expires", node.Name)
	case placed:
		why = fmt.Sprintf("it is %s on worker %s", t.row.Phase, node.Name)
	case e.View.HoldLeftMS() > 0:
		why = "the cluster was restored, and waits until the leases of its former workers have ended"
		f.NextStep = "Wait: the shards then start by themselves."
	case blocker != 0:
		why, f.NeedsAction, f.NextStep = obstacle, true, errorcodes.Explain("", advice.With("", remedy)).NextStep
	}
	f.Summary = e.summarize(t.count, c, "without a working owner")
	f.Cause = fmt.Sprintf("The first is shard %s: %s.", t.table.Name, why)
	f.Detail = fmt.Sprintf("shards without a working owner: %d of %d; the first is %s: %s", t.count, c.shards, t.table.Name, why)
	return f
}

func (e *Evaluator) stalled(c *census) concern.Concern {
	t := &c.stalled
	node, _ := e.View.NodeOf(t.row.Incarnation)
	reason, detail := fsm.DisplayText(c.stall.StallReason), fsm.DisplayText(c.stall.StallDetail)
	return concern.Concern{
		Reason: ReasonShardStalled, SinceMS: t.sinceMS, Summary: e.summarize(t.count, c, "stalled"),
		Cause:    advice.Sentence(fmt.Sprintf("Shard %s is stalled on %s: %s", t.table.Name, node.Name, cmp.Or(detail, reason))),
		Detail:   joinPresent(fmt.Sprintf("stalled shards: %d of %d; the first is %s", t.count, c.shards, t.table.Name), reason, detail),
		NextStep: stallAdvice(reason), Command: "weir group shards " + e.group.Name,
	}
}

func stallAdvice(reason string) string {
	switch reason {
	case "SHARD_TX_FAILING", "SHARD_LAGGING", "SHARD_LAG_UNKNOWN", ReasonBarrierBlocked:
		return errorcodes.Explain(reason, advice.Message{}).NextStep
	case "SHARD_TX_ENDED":
		return "Fix that write, and repeat those that were rejected. This report ends with a restart of the shard, or ten minutes after the last."
	default:
		return "Remove that cause. The shards then continue by themselves."
	}
}

// suspicionMS exceeds the interval between the probes of a suspect. A standby gets no probes, and may have been repaired.
const suspicionMS = 45_000

// suspectWorkers reports the live workers that the scheduler avoids. If it suspects them all, nothing sets one apart.
func (e *Evaluator) suspectWorkers() (concern.Concern, bool) {
	if e.Suspects == nil {
		return concern.Concern{}, false
	}
	f := concern.Concern{
		Reason: ReasonWorkerSuspect, Command: "weir group get " + e.group.Name,
		NextStep: "Read that worker's log, and compare its configuration with that of a working one.",
	}
	count, first := 0, ""
	for _, s := range e.Suspects() {
		if n, _ := e.View.Node(s.Node); n.Status != fsm.NodeStatusLive || e.meta.TimeMS-s.LastMS >= suspicionMS {
			continue
		}
		count++
		if count == 1 {
			first, f.SinceMS = joinPresent(string(s.Node), s.Reason, fsm.DisplayText(s.Detail)), e.wall(s.LastMS)
			f.Cause = "Shards fail on worker " + string(s.Node) + ": " + endSentence(cmp.Or(fsm.DisplayText(s.Detail), s.Reason))
		}
	}
	f.Summary = fmt.Sprintf("Group %s cannot use %d of its %d workers.", e.group.Name, count, len(e.workers))
	f.Detail = fmt.Sprintf("workers on which shards fail far more than on the others: %d; the first is %s", count, first)
	return f, count > 0 && count < len(e.workers)
}
