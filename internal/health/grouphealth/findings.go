package grouphealth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/advice"
	"github.com/weir-project/weir/internal/health"
)

// A problem that can end by itself needs a person once it has lasted for patienceMS. The history of a shard that fails often may
// not reach back that far, so patienceFailures in a row count too.
const (
	patienceMS       = 60_000
	patienceFailures = 10
)

// findings describes a group's problems. A group's name never needs quoting in a command.
func (e *Evaluator) findings(group fsm.Changefeed, c *census) (all []Finding) {
	if group.Status == fsm.ChangefeedIsPaused {
		return []Finding{{
			Reason: fsm.GroupPaused.String(), Detail: "it was paused by " + cmp.Or(group.StatusBy, "an unnamed requester"),
			Summary:  fmt.Sprintf("Group %s was paused by %s.", group.Name, cmp.Or(group.StatusBy, "an unnamed requester")),
			NextStep: "Resume the group when its shards should run again.", Command: "weir group resume " + group.Name,
		}}
	}
	available := slices.ContainsFunc(e.workers[group.Name], func(n fsm.Node) bool { return !n.Draining })
	switch waiting := c.unowned.count + c.failing.count; {
	case waiting > 0 && !available:
		all = append(all, Finding{
			Reason: ReasonNoWorker, NeedsAction: true, SinceMS: c.unowned.sinceMS,
			Summary: summarize(group, waiting, c, "waiting for a worker"), Cause: "All of its workers are down, fenced or draining.",
			Detail:   fmt.Sprintf("no worker can take shards; waiting shards: %d of %d", waiting, c.shards),
			NextStep: "Start a worker, or end a drain. Pause the group if it should not run.", Command: "weir group get " + group.Name,
		})
	case c.unowned.count > 0:
		all = append(all, e.unowned(group, c))
	}
	if t := &c.parked; t.count > 0 {
		all = append(all, Finding{
			Reason: fsm.ShardParked.String(), NeedsAction: true, SinceMS: t.sinceMS, Detail: e.describeFailure("parked", t, c.shards),
			Summary: summarize(group, t.count, c, "parked by a fatal error"), Cause: e.failureCause(t),
			NextStep: "Correct that error in the worker, then resume the group.", Command: "weir group resume " + group.Name,
		})
	}
	if t := &c.failing; t.count > 0 {
		all = append(all, Finding{
			Reason: ReasonShardFailing, NeedsAction: e.lasts(t) || t.row.Failures >= patienceFailures, SinceMS: t.sinceMS,
			Detail:  e.describeFailure("failing", t, c.shards),
			Summary: summarize(group, t.count, c, "failing"), Cause: e.failureCause(t),
			NextStep: "Read the log of the worker that the command below names. The shards are retried meanwhile.",
			Command:  fmt.Sprintf("weir dispatcher history %d", t.row.ID),
		})
	}
	if c.stalled.count > 0 {
		all = append(all, e.stalled(group, c))
	}
	if f, found := e.suspectWorkers(group); found {
		all = append(all, f)
	}
	return all
}

func (e *Evaluator) lasts(t *tally) bool { return e.view.Meta().TimeMS-t.sinceMS >= patienceMS }

func (e *Evaluator) describeFailure(condition string, t *tally, shards int) string {
	reason, detail := Failure(e.view, t.table, t.row)
	return joinPresent(fmt.Sprintf("%s shards: %d of %d; the first is %s", condition, t.count, shards, t.table.Name), reason, detail)
}

func summarize(group fsm.Changefeed, affected int, c *census, condition string) string {
	return fmt.Sprintf("Group %s has %d of %d shards %s.", group.Name, affected, c.shards, condition)
}

func (e *Evaluator) failureCause(t *tally) string {
	reason, detail := Failure(e.view, t.table, t.row)
	return advice.Sentence(joinPresent("Shard "+t.table.Name+" has failed", cmp.Or(detail, reason)))
}

func joinPresent(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

func (e *Evaluator) unowned(group fsm.Changefeed, c *census) Finding {
	t := &c.unowned
	f := Finding{
		Reason: ReasonShardUnowned, NeedsAction: e.lasts(t), SinceMS: t.sinceMS,
		NextStep: "If this lasts, find out what that shard waits for.", Command: fmt.Sprintf("weir dispatcher explain %d", t.row.ID),
	}
	node, placed := e.view.NodeOf(t.row.Incarnation)
	_, obstacle, blocked := e.view.PlacementObstacle(t.row)
	why := "it waits to be placed"
	switch {
	case placed && !e.responsive[node.Incarnation]:
		why = fmt.Sprintf("worker %s is fenced or sends no heartbeats; its shards are reassigned when its lease expires", node.Name)
	case placed:
		why = fmt.Sprintf("it is %s on worker %s", t.row.Phase, node.Name)
	case e.view.HoldLeftMS() > 0:
		why = "the cluster was restored, and waits until the leases of its former nodes have ended"
		f.NextStep = "Wait: the shards then start by themselves."
	case blocked:
		why, f.NeedsAction, f.NextStep = obstacle, true, "Change the pin or the labels."
	}
	f.Summary = summarize(group, t.count, c, "without a working owner")
	f.Cause = fmt.Sprintf("The first is shard %s: %s.", t.table.Name, why)
	f.Detail = fmt.Sprintf("shards without a working owner: %d of %d; the first is %s: %s", t.count, c.shards, t.table.Name, why)
	return f
}

func (e *Evaluator) stalled(group fsm.Changefeed, c *census) Finding {
	t := &c.stalled
	node, _ := e.view.NodeOf(t.row.Incarnation)
	reason, detail := fsm.DisplayText(c.stall.StallReason), fsm.DisplayText(c.stall.StallDetail)
	return Finding{
		Reason: ReasonShardStalled, NeedsAction: e.lasts(t), SinceMS: t.sinceMS, Summary: summarize(group, t.count, c, "stalled"),
		Cause:    advice.Sentence(fmt.Sprintf("Shard %s cannot work on %s: %s", t.table.Name, node.Name, cmp.Or(detail, reason))),
		Detail:   joinPresent(fmt.Sprintf("stalled shards: %d of %d; the first is %s", t.count, c.shards, t.table.Name), reason, detail),
		NextStep: "Remove that cause. The shards then continue by themselves.", Command: "weir group shards " + group.Name,
	}
}

// suspectWorkers reports the live workers that the scheduler avoids. If it suspects them all, nothing sets one apart.
func (e *Evaluator) suspectWorkers(group fsm.Changefeed) (Finding, bool) {
	f := Finding{
		Reason: health.ReasonNodeSuspect, Command: "weir group get " + group.Name,
		NextStep: "Read that worker's log, and compare its configuration with that of a working one.",
	}
	count, first := 0, ""
	for _, s := range e.suspects {
		if n, _ := e.view.Node(s.Node); s.Group != group.ID || n.Status != fsm.NodeStatusLive || !e.stillBroken(n, s.Failures) {
			continue
		}
		count++
		if count == 1 {
			first, f.SinceMS = joinPresent(string(s.Node), s.Reason, fsm.DisplayText(s.Detail)), s.LastMS
			f.Cause = advice.Sentence(joinPresent("Shards fail on worker "+string(s.Node), cmp.Or(fsm.DisplayText(s.Detail), s.Reason)))
		}
	}
	f.Summary = fmt.Sprintf("Group %s cannot use %d of its %d workers.", group.Name, count, len(e.workers[group.Name]))
	f.Detail = fmt.Sprintf("workers on which shards fail that fail on no other: %d; the first is %s", count, first)
	return f, count > 0 && count < len(e.workers[group.Name])
}

// stillBroken excludes a worker that had one failure and still owns other shards. The scheduler avoids it for a while, but a single
// error of a handler says little about the worker.
func (e *Evaluator) stillBroken(n fsm.Node, failures int) bool {
	return failures > 1 || e.view.Load(n.Incarnation).Placements == 0
}
