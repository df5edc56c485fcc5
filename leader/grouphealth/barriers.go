package grouphealth

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

// The reason codes about barriers. Workers also report the last two as stalls.
const (
	ReasonBarrierWaiting      = "BARRIER_WAITING"
	ReasonBarrierTimedOut     = "BARRIER_TIMED_OUT"
	ReasonBarrierActionFailed = "BARRIER_ACTION_FAILED"
	ReasonBarrierBlocked      = "BARRIER_BLOCKED"
)

const (
	// MissingShown bounds BarrierWait.Missing.
	MissingShown = 16
	// A barrier is brief, and no concern, for briefBarrierMS or a quarter of its deadline, whichever is less.
	briefBarrierMS = 10_000
	// timedOutMS is how long a barrier that has missed its deadline is reported, unless another of its kind ends meanwhile.
	timedOutMS = 300_000
)

// Missing is a shard that has not arrived at a barrier. Its fields are those of weir.v1.MissingShard.
type Missing struct {
	Shard, Node, Why, Reason, Detail string
	// works means that nothing is wrong with the shard itself.
	works bool
}

// Actor is the shard that runs a barrier's action. Its fields are those of weir.v1.BarrierActor.
type Actor struct {
	Shard, Node, Failure string
	RunningMS            uint64
}

// BarrierWait says why a barrier is still open.
type BarrierWait struct {
	Missing []Missing
	Actor   *Actor
	// For completes the sentence "It waits for".
	For string
}

// Barriers sums up a group's barriers.
type Barriers struct {
	Opened uint64
	// OpenMS and Missing are 0 unless a barrier is open.
	OpenMS, Missing uint64
	// SinceCompletedMS is nil unless a retained barrier has completed. The interval's checkpoints do not count.
	SinceCompletedMS *uint64
	// CheckpointOverdueMS is 0 unless a checkpoint is overdue.
	CheckpointOverdueMS uint64
}

func (e *Evaluator) barriers() *Barriers {
	if e.group.Chain.TS == 0 && e.group.Checkpoints.Interval.EveryMS == 0 {
		return nil
	}
	sum := &Barriers{Opened: e.group.Chain.TS, CheckpointOverdueMS: e.checkpointOverdueMS()}
	for b := range e.View.GroupBarriers(&e.group.Changefeed) {
		if b.Result == fsm.BarrierWritten && !b.OfInterval() {
			sum.SinceCompletedMS = new(e.meta.TimeMS - b.EndedMS)
			break
		}
		if b.Status != fsm.BarrierEnded {
			sum.OpenMS = e.meta.TimeMS - b.OpenedMS
		}
		if _, behind, _ := e.View.BarrierProgress(b.Key); b.Status != fsm.BarrierEnded && !b.Begun() {
			sum.Missing = uint64(behind)
		}
	}
	return sum
}

// WaitOf explains the group's open barrier. It may read every shard.
func (e *Evaluator) WaitOf(b fsm.Barrier) BarrierWait {
	members, behind, _ := e.View.BarrierProgress(b.Key)
	switch {
	case b.Status == fsm.BarrierInWriting:
		return e.waitForAction(b)
	case e.group.Status != fsm.ChangefeedRunning:
		return BarrierWait{For: "the group to be resumed"}
	case b.Begun() || behind == 0:
		return BarrierWait{For: "a worker that has the action to own a shard"}
	}
	w := BarrierWait{Missing: e.missingShards(b), For: fmt.Sprintf("%d of %d shards to arrive", behind, members)}
	if len(w.Missing) > 0 {
		w.For += fmt.Sprintf("; the first is shard %s: %s", w.Missing[0].Shard, w.Missing[0].Detail)
	}
	return w
}

func (e *Evaluator) waitForAction(b fsm.Barrier) BarrierWait {
	row, _ := e.View.Dispatcher(b.Writer)
	t, _ := e.View.ShardOf(row.ID)
	node, _ := e.View.NodeOf(b.WriterIncarnation)
	actor := &Actor{Shard: t.Name, Node: string(node.Name), RunningMS: e.meta.TimeMS - b.GrantedMS}
	if report := e.reportOf(row); report.StallReason == ReasonBarrierActionFailed {
		actor.Failure = cmp.Or(report.StallDetail, report.StallReason)
	}
	where := fmt.Sprintf("shard %s on worker %s", t.Name, node.Name)
	w := BarrierWait{Actor: actor, For: fmt.Sprintf("its action, which has been running in %s for %s", where, seconds(actor.RunningMS))}
	switch {
	case b.Canceling:
		w.For = where + " to stop, since its action is being canceled"
	case !e.heard(node.Incarnation):
		w.For = "its action in " + where + ", which the leader does not hear; another shard takes over if its lease expires"
	case actor.Failure != "":
		w.For = "its action, which is being retried in " + where + ": " + actor.Failure
	}
	return w
}

func seconds(ms uint64) time.Duration {
	return (time.Duration(ms) * time.Millisecond).Round(time.Second)
}

// missingShards puts the shards with a problem first, because many healthy ones may merely be slower to arrive.
func (e *Evaluator) missingShards(b fsm.Barrier) []Missing {
	var troubled, working []Missing
	for row := range e.View.BarrierMissing(b) {
		if len(working) == MissingShown && e.Working(row) {
			continue
		}
		if m := e.missing(b, row); !m.works {
			troubled = append(troubled, m)
		} else if len(working) < MissingShown {
			working = append(working, m)
		}
		if len(troubled) == MissingShown {
			break
		}
	}
	all := slices.Concat(troubled, working)
	return all[:min(len(all), MissingShown)]
}

func (e *Evaluator) missing(b fsm.Barrier, row fsm.Dispatcher) Missing {
	t, _ := e.View.ShardOf(row.ID)
	node, _ := e.View.NodeOf(row.Incarnation)
	m, report := Missing{Shard: t.Name, Node: string(node.Name)}, e.reportOf(row)
	switch {
	case row.Phase == fsm.Absent:
		m.Why, m.Detail = "no_owner", "it has no owner"
	case !e.heard(row.Incarnation):
		m.Why, m.Detail = "worker_not_heard", "the leader does not hear its worker "+m.Node
	case report.Stalled():
		m.Why, m.Reason = "stalled", report.StallReason
		m.Detail = joinPresent("it is stalled on "+m.Node, m.Reason, fsm.DisplayText(report.StallDetail))
		return m
	case row.Phase == fsm.Starting:
		m.Why, m.Detail = "starting", "it is starting on "+m.Node
	case row.Phase != fsm.Running:
		m.Why, m.Detail = "stopping", "it is stopping on "+m.Node
	case b.Requested():
		m.Why, m.Detail, m.works = "not_arrived", "it runs on "+m.Node+", but its handler has not arrived", true
	default:
		m.Why, m.Detail, m.works = "not_found", "it runs on "+m.Node+", but has not found the barrier in its stream yet", true
	}
	if reason, detail := Failure(e.View, t, row); reason != "" {
		m.Reason, m.Detail, m.works = reason, m.Detail+", and has failed with "+joinPresent(reason, detail), false
	}
	return m
}

// barrierProblems reports a barrier that keeps the shards waiting, or else one that has just missed its deadline. Only a later one of
// its kind ends that report: checkpoints may well complete while no barrier does.
func (e *Evaluator) barrierProblems(c *census) []problem {
	type kind struct{ isCheckpoint, isOfInterval bool }
	hasLater := map[kind]bool{}
	for b := range e.View.GroupBarriers(&e.group.Changefeed) {
		switch k := (kind{b.Checkpoint, b.OfInterval()}); {
		case b.Status != fsm.BarrierEnded:
			if f, found := e.waitingBarrier(c, b); found {
				return []problem{{f, neverByAge}}
			}
		case e.meta.TimeMS-b.EndedMS >= timedOutMS:
			return nil
		case hasLater[k]:
		case b.Result == fsm.BarrierVoid && !b.Begun() && b.EndedMS >= b.DeadlineMS:
			return e.timedOutBarrier(b)
		default:
			hasLater[k] = true
		}
	}
	return nil
}

func (e *Evaluator) waitingBarrier(c *census, b fsm.Barrier) (concern.Concern, bool) {
	if b.Checkpoint { // no shard waits; see checkpointProblems
		return concern.Concern{}, false
	}
	openMS := e.meta.TimeMS - b.OpenedMS
	// No outage cancels a barrier in the stream, so the shards that have found it wait for a person.
	isObstructed := !b.Requested() && !b.Begun() && (c.obstructing.count > 0 || e.View.BarrierOutage(&e.group.Changefeed).Code != 0)
	isBrief := !isObstructed && openMS < min(briefBarrierMS, (b.DeadlineMS-b.OpenedMS)/4)
	if isBrief && !b.Begun() {
		return concern.Concern{}, false
	}
	w, arguments := e.WaitOf(b), fsm.GroupArguments(e.group.Name, b.Name)
	f := concern.Concern{
		Reason: ReasonBarrierWaiting, SinceMS: e.wall(b.OpenedMS), NeedsAction: isObstructed || openMS >= longPatienceMS,
		Summary: fmt.Sprintf("The shards of group %s wait at barrier %s.", e.group.Name, b.Name),
		Cause:   advice.Sentence("it waits for " + w.For), Detail: fmt.Sprintf("barrier %s waits for %s", b.Name, w.For),
		Command: "weir group barrier --cancel --force " + arguments,
	}
	if b.AsksOnlyLateShards() {
		f.Summary = fmt.Sprintf("Barrier %s of group %s waits for late shards, while the others work.", b.Name, e.group.Name)
	}
	const force = "The command below gives the barrier up, although its action may still commit."
	switch {
	case w.Actor != nil && w.Actor.Failure != "":
		f.Reason, f.NeedsAction, f.Shard = ReasonBarrierActionFailed, true, w.Actor.Shard
		f.NextStep = "Correct that error; the action is retried meanwhile. " + force
		return f, true
	case w.Actor != nil:
		f.Shard, f.NextStep = w.Actor.Shard, "Read that worker's log. No deadline ends an action. "+force
	case b.Begun():
		f.NeedsAction = f.NeedsAction || e.meta.TimeMS-b.GrantedMS >= patienceMS
		f.NextStep = "Start a worker that has the action, and that can take a shard. " + force
	case len(w.Missing) == 0:
		f.NextStep, f.Command = "Start a worker that has the action, and that can take a shard.", "weir group get "+e.group.Name
	default:
		f.Shard, f.Command = w.Missing[0].Shard, "weir group barrier --cancel "+arguments
		f.NextStep = fmt.Sprintf("Find out what keeps that shard. The barrier is canceled after %s, or by the command below.",
			seconds(b.DeadlineMS-b.OpenedMS))
	}
	return f, !isBrief
}

func (e *Evaluator) timedOutBarrier(b fsm.Barrier) []problem {
	next := "Check that every handler arrives at barriers, or allow a longer deadline."
	if !b.Requested() {
		next = "Check that every shard reaches it in its stream, or raise barrier_deadline_ms. The shards open it again without a request."
	}
	return []problem{{concern.Concern{
		Reason: ReasonBarrierTimedOut, SinceMS: e.wall(b.EndedMS), Summary: fmt.Sprintf("Barrier %s of group %s was canceled.", b.Name, e.group.Name),
		Cause: advice.Sentence(b.CancelCause()), Detail: fmt.Sprintf("barrier %s was canceled: %s", b.Name, b.CancelCause()),
		NextStep: next + " This report ends with the next barrier of its kind.",
		Command:  "weir group barriers " + e.group.Name,
	}, neverByAge}}
}
