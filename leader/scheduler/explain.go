package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// Explanation says why a dispatcher is on its node, or why it has none. Code is stable, and Text is a sentence for people.
type Explanation struct {
	Code, Text string
	// Nodes says why each other node is passed over. It is sorted by name. For a shard it has only the workers of its group
	// that have not ended, and for other dispatchers no such workers.
	Nodes []NodeExplanation
}

// NodeExplanation gives the first reason that keeps a dispatcher off a node.
type NodeExplanation struct {
	Node       fsm.NodeName
	Code, Text string
}

// Explain describes the scheduler's present decision about a dispatcher. It returns false if the dispatcher does not exist.
// The dispatcher's history has the reasons for its past moves.
func Explain(in Input, id fsm.DispatcherID) (Explanation, bool) {
	row, ok := in.View.Dispatcher(id)
	if !ok {
		return Explanation{}, false
	}
	table, _ := in.View.Table(row.Table)
	owner, _ := in.View.ChangefeedByID(table.Changefeed)
	r := newRound(in)
	e := explainer{planner: r.planner(r.fleetOf(owner.Name)), row: row}
	e.isolation = e.reserveWorkers()
	e.feed = e.feedOf(row)
	e.members = e.pool(e.feed)
	e.own = e.members.member(e.nodeOf[row.Incarnation])
	e.findNextStep(Make(in))
	var out Explanation
	out.Code, out.Text = e.situation()
	for n := range in.View.Nodes() {
		// A group may have thousands of workers that have ended, and nobody waits for those to come back.
		if n.Incarnation != row.Incarnation && n.Serves(&e.feed.Changefeed) && (n.Group == "" || n.EndedAt == 0) {
			code, text := e.passedOver(&n)
			out.Nodes = append(out.Nodes, NodeExplanation{Node: n.Name, Code: code, Text: text})
		}
	}
	return out, true
}

// NextAttempts returns the log time at which each shard of a running group that waits after an error may start again. It leaves out
// parked and isolated shards, which wait for something else than time.
func NextAttempts(in Input, id fsm.ChangefeedID) map[fsm.DispatcherID]uint64 {
	group, _ := in.View.ChangefeedByID(id)
	if group.Status != fsm.ChangefeedRunning {
		return nil
	}
	r := newRound(in)
	p, attempts := r.planner(r.fleetOf(group.Name)), map[fsm.DispatcherID]uint64{}
	for row := range in.View.AbsentDispatchers(id) {
		if row.Failures == 0 || p.parked(row) || p.crashesOf(row).Isolated() {
			continue
		}
		if dueMS := p.retryDueMS(row); dueMS > p.nowMS {
			attempts[row.ID] = dueMS
		}
	}
	return attempts
}

type explainer struct {
	*planner
	row     fsm.Dispatcher
	feed    *feed
	members *pool
	own     *member // nil if the dispatcher is not on a member of its pool
	// isolation is nil if the group has no isolated shard.
	isolation *isolation
	// destination is where a running operator or the next plan takes the dispatcher, and why is that plan's reason.
	destination fsm.NodeName
	why         string
}

// nouns returns the words for the dispatcher and for a node that could run it.
func (e *explainer) nouns() (work, node string) {
	if e.isGroup() {
		return "shard", "worker"
	}
	return "dispatcher", "node"
}

// sayf is fmt.Sprintf for a format in which {work} and {node} stand for those words.
func (e *explainer) sayf(format string, args ...any) string {
	work, node := e.nouns()
	return fmt.Sprintf(strings.NewReplacer("{work}", work, "{node}", node).Replace(format), args...)
}

func (e *explainer) findNextStep(plan Plan) {
	if op, ok := e.in.View.Operator(e.row.Slot); ok {
		e.destination = op.To
	}
	for i, proposal := range plan.Proposals {
		if req, ok := proposal.Command.(*fsm.AdmitOperator); ok && req.Dispatcher == e.row.ID && req.To != "" {
			e.destination = req.To
			e.why = plan.Reasons[i]
		}
	}
}

func (e *explainer) situation() (code, text string) {
	op, operating := e.in.View.Operator(e.row.Slot)
	switch {
	case operating:
		return "operator-running", fmt.Sprintf("%v operator %v, which %s requested, is running", op.Kind, op.ID, cmp.Or(op.By, "a client"))
	case e.why != "":
		return "planned", fmt.Sprintf("it goes to %s next, because %s", e.destination, e.why)
	case e.row.Phase == fsm.Absent:
		return e.whyAbsent()
	default:
		code, text = e.whyHere()
		if strikes := e.crashesOf(e.row).Strikes; strikes > 1 {
			text += fmt.Sprintf("; it has %d strikes from crashed workers", strikes)
		}
		return code, text
	}
}

func (e *explainer) whyAbsent() (code, text string) {
	holder, held := e.in.View.HeldBy(e.row)
	pin, pinned := e.in.View.Pin(e.row.ID)
	dueMS := e.retryDueMS(e.row)
	switch {
	case e.isGroup() && e.feed.Status == fsm.ChangefeedIsPaused:
		return "changefeed-stopped", "its group is paused; end the pause with: weir group resume " + e.feed.Name
	case e.feed.Status != fsm.ChangefeedRunning:
		return "changefeed-stopped", "its " + e.feed.Noun() + " is not running"
	case e.parked(e.row):
		return "parked", "it is parked; fix the cause, then run: " + e.resumeCommand()
	case e.in.View.HoldLeftMS() > 0:
		return "restore-hold", fmt.Sprintf("nothing starts for another %v, until the leases from before the restore have ended",
			seconds(e.in.View.HoldLeftMS()))
	case held:
		return "held", fmt.Sprintf("removal %v of an overlapping range must finish first", holder.ID)
	case e.nowMS < dueMS:
		return "backing-off", fmt.Sprintf("it has failed %d times in a row, and is tried again in %v", e.row.Failures, seconds(dueMS-e.nowMS))
	case pinned:
		return "pinned", e.sayf("it is pinned to %s, which cannot take it now; bring that {node} back, or unpin it", pin)
	case len(e.members.members) == 0 && e.feed.Placement.Require == "":
		return "no-eligible-node", e.sayf("no usable {node} is eligible for its %s; start one, or end a drain", e.feed.Noun())
	case len(e.members.members) == 0:
		return "no-eligible-node", e.sayf("no usable {node} is eligible for its %[1]s; start one, or change the %[1]s's required labels",
			e.feed.Noun())
	default:
		return e.whyQueued()
	}
}

// whyQueued explains a dispatcher that is due, and has eligible nodes.
func (e *explainer) whyQueued() (code, text string) {
	crashes := e.crashesOf(e.row)
	hasRoom := slices.ContainsFunc(e.members.members, func(m member) bool { return m.placements < m.capacity })
	switch {
	case crashes.Isolated():
		return "isolated", fmt.Sprintf("it was lost with %d workers in a row, and is retried %s; fix the cause and run: %s",
			crashes.Strikes, e.whenRetried(), e.resumeCommand())
	case !hasRoom && e.isGroup():
		return "all-full", "every worker has as many shards as the group allows; start another worker, or raise --max-shards-per-worker"
	case crashes.Suspect:
		return "suspected", fmt.Sprintf("it was lost with %d workers in a row, and waits up to %v while the other suspects are tried",
			crashes.Strikes, seconds(crashpolicy.HoldMS))
	default:
		return "queued", "it waits for its turn, because the number of concurrent starts is limited"
	}
}

func (e *explainer) whenRetried() string {
	to, dueMS := e.isolation.nextRetry(e.row)
	switch {
	case e.nowMS >= dueMS:
		return fmt.Sprintf("once the other shards have left %s", to.name)
	case to.placements > 0:
		return fmt.Sprintf("in %v, or perhaps sooner if a worker becomes empty", seconds(dueMS-e.nowMS))
	default:
		return "in " + seconds(dueMS-e.nowMS)
	}
}

// resumeCommand names the shard, because resuming its whole group would also release the other isolated and parked ones.
func (e *explainer) resumeCommand() string {
	shard, _ := e.in.View.Table(e.row.Table)
	return "weir group resume " + fsm.GroupArguments(e.feed.Name, shard.Name)
}

func (e *explainer) whyHere() (code, text string) {
	pin, pinned := e.in.View.Pin(e.row.ID)
	n, _ := e.in.View.NodeOf(e.row.Incarnation)
	by, moved := e.movedBy(e.row)
	switch {
	case pinned && pin == n.Name:
		return "pinned", e.sayf("it is pinned to this {node}")
	case pinned:
		return "cannot-leave", fmt.Sprintf("it is pinned to %s, which cannot take it now", pin)
	case e.isGroup() && n.Status == fsm.NodeStatusLive && e.nodeOf[n.Incarnation] == nil:
		return "cannot-leave", "its worker has disconnected or is silent; it moves if that worker's lease expires"
	case e.own == nil || e.own.trust >= unreachable:
		_, text = e.passedOver(&n)
		return "cannot-leave", e.sayf("it should leave this {node}, but no other can take it now: %s", text)
	case moved && by != By:
		return "moved-by-user", fmt.Sprintf("%s moved it here; balancing may move it again unless it is pinned", cmp.Or(by, "a client"))
	case len(e.members.members) == 1:
		return "only-node", e.sayf("no other usable {node} is eligible for its %s", e.feed.Noun())
	case !e.optimizing():
		return "balancing-off", "it was placed here, and balancing is switched off"
	case e.packed() && e.own.held > 1:
		return "packed", fmt.Sprintf("the node runs %d other dispatchers of its changefeed, which share one replication slot", e.own.held-1)
	default:
		return "balanced", e.sayf("no move is due: the {node} has a load of %.0f for each 100 of its weight, and the mean of its pool is %.0f",
			e.own.pressure(), e.members.mean())
	}
}

func (e *explainer) packed() bool { return e.feed.packed && !isSplit(e.row) }

// passedOver returns the first reason that rules a node out, or else the first that makes it a worse choice.
func (e *explainer) passedOver(row *fsm.Node) (code, text string) {
	n := e.nodeOf[row.Incarnation]
	pin, pinned := e.in.View.Pin(e.row.ID)
	switch {
	case row.Name == e.destination:
		return "chosen", "it is the destination"
	case row.Status != fsm.NodeStatusLive:
		return "not-live", fmt.Sprintf("it is %v", row.Status)
	case row.Draining:
		return "draining", "it is draining"
	case n != nil && n.number < 0:
		return "draining", "it is shutting down"
	case n == nil:
		return "not-connected", "the leader has not heard from it recently"
	case pinned && pin != row.Name:
		return "pinned-elsewhere", e.sayf("the {work} is pinned to %s", pin)
	case !e.supports(e.feed, n):
		return "unsupported", e.whyUnsupported(n)
	case !e.eligible(e.feed, n):
		return "missing-labels", fmt.Sprintf("it lacks a label that the %s requires: %s; it has %s",
			e.feed.Noun(), e.feed.Placement.Require, cmp.Or(string(row.Labels), "none"))
	}
	m := e.members.member(n)
	code, text = e.troubleOf(m)
	if code != "" {
		return code, text
	}
	return e.disadvantageOf(m)
}

func (e *explainer) whyUnsupported(n *node) string {
	why := ""
	if e.in.WhyUnsupported != nil {
		why = e.in.WhyUnsupported(n.incarnation, e.feed.Changefeed)
	}
	return cmp.Or(why, "it does not support the changefeed's source or sink")
}

func (e *explainer) troubleOf(m *member) (code, text string) {
	switch {
	case m.trust == unreachable:
		return "check-failed", "it cannot reach the source or the sink: " + e.checks[Route{m.incarnation, e.feed.ID}].Detail
	case m.ejected:
		return "ejected", "its peers cannot reach it, or its requests fail far more often than theirs"
	case m.onTrial && m.trust == onProbation:
		return "probation", "its requests have failed recently, so it has to serve one shard before it gets more"
	case m.trust == suspect:
		s := e.past.suspects[suspicion{m.name, e.feed.ID}]
		return "suspect", fmt.Sprintf("the %s has failed there %d times, last %v ago with %s: %s",
			e.feed.Noun(), s.Failures, seconds(e.nowMS-s.LastMS), s.Reason, s.Detail)
	case m.trust == failsToLoad:
		f := e.warmUpFailureOn(m.node)
		return "warm-up-failed", fmt.Sprintf("the warm-up for shard %s failed there %v ago: %s", f.Work, seconds(e.nowMS-f.AtMS), f.Detail)
	case m.trust == onProbation:
		return "probation", fmt.Sprintf("new workers of the group have crashed; it registered %v ago, and is trusted after %v",
			seconds(m.ageMS), seconds(e.probationMS()))
	case m.trust == reserved && !e.crashesOf(e.row).Isolated():
		return "reserved", "it is kept free for a shard that kills its workers"
	case m.trust == waiting && e.feed.IsGroup():
		return "probe-failed", "a shard has just failed to move there"
	case m.trust == waiting:
		return "probe-failed", "a dispatcher of another changefeed has just failed to move there"
	case e.streakOf(e.row).failedOn[m.name] > 0:
		return "failed-there", e.sayf("the {work} has just failed there")
	case m.placements >= m.capacity && m.capacity == uint64(e.group.MaxPerWorker):
		return "full", "it has as many shards as the group allows"
	case m.placements >= m.capacity:
		return "full", "it has reached max_placements_per_node"
	case m.starts <= 0:
		return "starting", e.sayf("it is busy starting other {work}s")
	default:
		return "", ""
	}
}

func (e *explainer) disadvantageOf(m *member) (code, text string) {
	load := fmt.Sprintf("it has a load of %.0f for each 100 of its weight", m.pressure())
	switch {
	case e.own == nil && e.crashesOf(e.row).Isolated():
		return "eligible", "the shard's retry is not due yet"
	case e.own == nil:
		return "eligible", load
	case !e.members.keepsSpread(e.own, m, 1):
		return "spread", fmt.Sprintf("the move would spread the %s less evenly by %s", e.feed.Noun(), e.feed.Placement.SpreadBy)
	case e.packed() && m.held == 0 && e.own.held > 1 && e.own.share <= e.packLimit(e.own.node):
		return "costs-slot", fmt.Sprintf("it would cost the source another replication slot, which a load below %.0f does not justify",
			e.packLimit(e.own.node))
	case m.pressure() >= e.own.pressure():
		return "busier", fmt.Sprintf("%s, which is no less than %.0f", load, e.own.pressure())
	case !e.optimizing():
		return "balancing-off", load + ", but balancing is switched off"
	case !e.joined(m.node):
		return "just-joined", fmt.Sprintf("it registered %v ago, and gets moves after %v", seconds(m.ageMS), seconds(e.joinMS()))
	case e.restartsNext(m.node):
		return "may-restart", e.sayf("other {node}s have just restarted, and it may be next")
	case e.awaitsWarmUpRetry(e.row):
		return "warm-up-failed", load + ", but the shard's moves are backing off after a failed warm-up"
	case e.inLongWrite(e.row) && e.isGroup():
		return "cooldown", load + ", but a move would roll back the shard's long transaction"
	case !e.cooledDown(e.row) && e.isGroup():
		return "cooldown", load + ", but the shard has just started or failed"
	case !e.cooledDown(e.row):
		return "cooldown", load + ", but the dispatcher has just started or failed, or is in a long write or at a barrier"
	case e.isGroup() && !m.proven && m.placements > 0:
		return "move-budget", load + ", but its first shard has yet to show that it works"
	case e.stopRoom() == 0 || e.windowRoom(m.node) <= 0:
		return "move-budget", load + ", but the moves that are under way have to end first"
	case e.moveRoom(m.node) == 0:
		return "move-budget", load + ", but the budget of moves is used up for now"
	default:
		return "no-gain", e.sayf("%s against %.0f, and moving this {work} would gain too little", load, e.own.pressure())
	}
}

// seconds formats milliseconds as whole seconds, rounded up.
func seconds(ms uint64) string { return fmt.Sprintf("%d s", (ms+999)/1_000) }
