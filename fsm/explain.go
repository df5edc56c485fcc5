package fsm

import (
	"cmp"
	"fmt"
)

// Explanation describes how an object reached its current state. It is derived from replicated state alone, so all servers
// give the same explanation at the same log index.
type Explanation struct {
	Subject string
	Lines   []ExplanationLine

	notation Notation
}

// Notation formats the values that are opaque to the state machine. A nil function selects the value's String method.
type Notation struct {
	Span     func(Span) string
	Position func(Position) string
}

func (n Notation) sprintf(format string, args ...any) string {
	for i, arg := range args {
		if span, ok := arg.(Span); ok && n.Span != nil {
			args[i] = n.Span(span)
		}
		if at, ok := arg.(Position); ok && n.Position != nil {
			args[i] = n.Position(at)
		}
	}
	return fmt.Sprintf(format, args...)
}

// ExplanationLine is one fact, with the log entry and the requester that caused it. Index and By are zero if they do not
// apply.
type ExplanationLine struct {
	Index uint64
	By    string
	Text  string
}

func (e *Explanation) addf(index uint64, by, format string, args ...any) {
	e.Lines = append(e.Lines, ExplanationLine{Index: index, By: by, Text: e.notation.sprintf(format, args...)})
}

// ExplainDispatcher describes a dispatcher's placement, history and what it is waiting for. ok is false if the dispatcher
// does not exist and has no retained history.
func (d *data) ExplainDispatcher(id DispatcherID) (e Explanation, ok bool) {
	return d.ExplainDispatcherIn(Notation{}, id)
}

// ExplainDispatcherIn is ExplainDispatcher with keys and positions in the given notation.
func (d *data) ExplainDispatcherIn(n Notation, id DispatcherID) (e Explanation, ok bool) {
	e.notation = n
	e.Subject = fmt.Sprintf("dispatcher %d", id)
	row, found := d.Dispatcher(id)
	if found {
		d.explainWork(&e, row)
		d.explainPlacement(&e, row)
		d.explainRules(&e, row)
		d.explainAbsence(&e, row)
		d.explainWaiting(&e, row)
	}
	past := 0
	for r := range d.History(id) {
		past++
		next := n.sprintf("; the next placement starts at %s", r.Position)
		if feed, _ := d.ChangefeedByID(ChangefeedID(d.feedOf(row))); feed.IsGroup() {
			next = ""
		}
		e.addf(r.EndedAt, "", "epoch %s on node %s, placed at entry %d, ended: %s%s%s",
			r.Epoch, r.Node, r.PlacedAt, r.Reason, prefixed(", ", DisplayText(r.Detail)), next)
	}
	if !found && past > 0 {
		e.addf(0, "", "the dispatcher no longer exists: it was removed, split or merged")
	}
	return e, found || past > 0
}

func (d *data) explainWork(e *Explanation, row Dispatcher) {
	t, _ := d.Table(row.Table)
	feed, _ := d.ChangefeedByID(t.Changefeed)
	if feed.IsGroup() {
		e.addf(t.CreatedAt, "", "it is shard %s of group %s", t.Name, feed.Name)
		if t.IsParked() {
			e.addf(t.Parked.At, "", "%s", rejected(ShardParked, shardFacts(feed, t, row)).Sentence())
		}
		return
	}
	if t.Trigger {
		e.addf(t.CreatedAt, "", "it is the trigger of changefeed %s, from %s on", feed.Name, row.Position)
		return
	}
	e.addf(t.CreatedAt, "", "it replicates %s of table %s for changefeed %s, from %s on",
		row.Span, TableRef{t.Schema, t.Name}, feed.Name, row.Position)
}

func (d *data) explainPlacement(e *Explanation, row Dispatcher) {
	if op, ok := d.operators.get(row.Slot); ok {
		e.addf(op.Since, op.By, "%s", d.operatorText(op))
	}
	if row.Phase == Absent {
		e.addf(row.PhaseAt, "", "it is not placed")
		return
	}
	n, _ := d.NodeOf(row.Incarnation)
	e.addf(row.PhaseAt, "", "it is %s on node %s, incarnation %s, under epoch %s, placed at entry %d",
		row.Phase, n.Name, n.Incarnation, row.Epoch, row.PlacedAt)
}

// explainAbsence lists what prevents the dispatcher from being placed.
func (d *data) explainAbsence(e *Explanation, row Dispatcher) {
	feed, _ := d.ChangefeedByID(ChangefeedID(d.feedOf(row)))
	if feed.Status != ChangefeedRunning {
		e.addf(feed.StatusAt, feed.StatusBy, "%s %s is %s%s%s",
			feed.Noun(), feed.Name, feed.Status, prefixed(": ", feed.Reason), prefixed(", ", feed.Detail))
	}
	if op, held := d.HeldBy(row); held {
		e.addf(op.Since, op.By, "removal %s still holds a part of its range, waiting for node %s", op.ID, op.From)
	}
	// The count is cleared only when the placement ends, so it says nothing about a dispatcher that has recovered.
	recovered := row.HasRun && d.meta.TimeMS-row.FailedMS >= d.meta.Policy.HealthyMS
	if t, _ := d.Table(row.Table); row.Failures > 0 && !t.IsParked() && !recovered {
		e.addf(0, "", "its placements have failed %d times in a row, last at log time %d ms; the scheduler retries with backoff",
			row.Failures, row.FailedMS)
	}
	if row.Phase != Absent {
		return
	}
	if d.HoldLeftMS() > 0 {
		e.addf(d.meta.GenerationAt, "", "%s", rejected(OldNodesMayWrite, d.holdFacts()).Sentence())
	}
	candidates := 0
	for n := range d.Nodes() {
		if n.Status == NodeStatusLive && !n.Draining && n.Serves(&feed) {
			candidates++
		}
	}
	switch {
	case candidates == 0 && feed.IsGroup():
		e.addf(0, "", "no worker of group %s is available; start one, or end its drain", feed.Name)
	case candidates == 0:
		e.addf(0, "", "no node is available: all are down, fenced or draining")
	}
}

func (d *data) explainWaiting(e *Explanation, row Dispatcher) {
	t, _ := d.Table(row.Table)
	feed, _ := d.ChangefeedByID(t.Changefeed)
	for _, key := range d.barriersConcerning(t) {
		b, _ := d.Barrier(key)
		if b.OfGroup() {
			explainArrival(e, &b, &row)
			continue
		}
		if !row.Position.Less(b.Key.At) || (row.Leaving && !row.Position.Less(b.Key.Before())) {
			continue
		}
		switch {
		case row.Waits && row.Position == b.Key.Before():
			e.addf(b.OpenedAt, "", "it is blocked at the barrier at %s, which is %s", b.Key.At, b.Status)
		case row.Position.Less(b.Key.Before()):
			e.addf(b.OpenedAt, "", "the barrier at %s waits for it: it has reached %s", b.Key.At, row.Position)
		default:
			e.addf(b.OpenedAt, "", "it has reached the barrier at %s, which is %s, and must pass it", b.Key.At, b.Status)
		}
	}
	if bound, holder := d.CheckpointBound(feed); holder.Dispatcher == row.ID && !feed.IsGroup() {
		e.addf(0, "", "it holds the watermark of changefeed %s at %s, because it is %s", feed.Name, bound, row.Phase)
	}
}

func explainArrival(e *Explanation, b *Barrier, row *Dispatcher) {
	switch hasArrived := row.HasArrived(b.Key); {
	case hasArrived && b.StopsShards():
		e.addf(b.OpenedAt, b.By, "it waits at barrier %s", b.Name)
	case !hasArrived && !b.Begun():
		e.addf(b.OpenedAt, b.By, "barrier %s waits for it to arrive", b.Name)
	}
}

// operatorText describes an operator's progress or result.
func (d *data) operatorText(op Operator) string {
	text := fmt.Sprintf("%s %s of %s%s%s",
		op.Kind, op.ID, d.DescribeDispatcher(op.Dispatcher), prefixed(" from ", op.From.Describe()), prefixed(" to ", op.To.Describe()))
	if op.Kind == OpMerge {
		text = fmt.Sprintf("%s %s of dispatchers %v", op.Kind, op.ID, op.Sources)
	}
	if op.IsReshard() {
		text = fmt.Sprintf("%s %s of %s", op.Kind, op.ID, op.DescribeReshard())
	}
	if op.Result != 0 {
		return text + " ended: " + op.Result.String() + prefixed(", ", op.Reason) + prefixed(", ", DisplayText(op.Detail))
	}
	if row, ok := d.WaitsFor(op); ok {
		text += ", waits for " + d.DescribeWait(row)
	}
	if op.Aborting {
		text += fmt.Sprintf("; it is being aborted and will end %s", op.AbortResult)
	}
	return text
}

// DescribeWait completes "an operator waits for" with the start, the stop or the warm-up of a dispatcher.
func (d *data) DescribeWait(row Dispatcher) string {
	if op, _ := d.operators.get(row.Slot); op.Warming {
		if op.Warm {
			return fmt.Sprintf("%s, which has warmed up, to pass its probe", op.To.Describe())
		}
		to := op.To
		if op.IsReshard() {
			to = op.Targets[op.warmingChild()].Node
		}
		return fmt.Sprintf("%s to warm up for %s", to.Describe(), d.DescribeDispatcher(row.ID))
	}
	n, _ := d.NodeOf(row.Incarnation)
	verb := "stop"
	if row.Phase == Starting {
		verb = "start"
	}
	return fmt.Sprintf("%s to %s %s under %s", n.Name.Describe(), verb, d.DescribeDispatcher(row.ID), n.Name.DescribeEpoch(row.Epoch))
}

// ExplainOperator describes an operator's admission and its progress or result.
func (d *data) ExplainOperator(id OpID) (e Explanation, ok bool) {
	op, ok := d.Operator(id)
	if !ok {
		return e, false
	}
	e.Subject = fmt.Sprintf("%s %s", op.Kind, op.ID)
	if cmp.Or(op.From, op.To).IsWorker() {
		e.addf(op.Since, op.By, "admitted for shard %s of group %s", op.Table, op.Changefeed)
	} else {
		e.addf(op.Since, op.By, "admitted for table %s of changefeed %s", op.Table, op.Changefeed)
	}
	at := op.Ended
	if op.Result == 0 {
		at = d.meta.Index
	}
	e.addf(at, "", "%s", d.operatorText(op))
	if len(op.Made) > 0 && !op.IsReshard() {
		e.addf(op.Ended, "", "it created dispatchers %v", op.Made)
	}
	if op.StuckAt != 0 {
		e.addf(op.StuckAt, "", "its deadline has passed: it counts as stuck; "+
			"cancel it with: weir operator cancel %s, or fence the node that it waits for",
			op.ID)
	}
	if op.ReplacedBy != 0 {
		e.addf(op.Ended, "", "removal %s replaced it", op.ReplacedBy)
	}
	return e, true
}

// ExplainBarrier describes the progress of an open barrier, or the result of a retained one.
func (d *data) ExplainBarrier(key BarrierKey) (e Explanation, ok bool) {
	return d.ExplainBarrierIn(Notation{}, key)
}

// ExplainBarrierIn is ExplainBarrier with positions in the given notation.
func (d *data) ExplainBarrierIn(n Notation, key BarrierKey) (e Explanation, ok bool) {
	e.notation = n
	b, open := d.Barrier(key)
	if !open {
		b, ok = d.BarrierRecord(key)
		if !ok {
			return e, false
		}
	}
	feed, _ := d.ChangefeedByID(key.Changefeed)
	e.Subject = n.sprintf("barrier of changefeed %s at %s", feed.Name, key.At)
	e.addf(b.OpenedAt, "", "first reported by dispatcher %d; it affects %s%s",
		b.OpenedBy, b.Spec.Influence, prefixed(": ", b.Spec.Statement))
	if b.Permission > 0 {
		e.addf(b.GrantedAt, "", "permission %d to write was granted to dispatcher %d under epoch %s", b.Permission, b.Writer, b.WriterEpoch)
	}
	if b.WrittenAt != 0 {
		e.addf(b.WrittenAt, "", "%s%s", b.Result, prefixed("; ", DisplayText(b.Notes)))
	}
	if open {
		d.explainOpen(&e, b, feed)
	} else {
		e.addf(b.EndedAt, "", "ended: %s%s", b.Result, prefixed("; ", DisplayText(b.Notes)))
	}
	if b.StuckAt != 0 {
		e.addf(b.StuckAt, "", "its deadline has passed: it counts as stuck")
	}
	return e, true
}

// maxMissingListed bounds the dispatchers that an explanation names.
const maxMissingListed = 10

func (d *data) explainOpen(e *Explanation, b Barrier, feed Changefeed) {
	members, behind, unpassed := d.BarrierProgress(b.Key)
	switch {
	case b.Status == BarrierUndecided:
		e.addf(0, "", "the outcome of the last write is unknown: inspect the sink, then decide with: "+
			"weir barrier decide %s %s",
			feed.Name, b.Key.At.String())
		return
	case b.Status == BarrierInWriting:
		e.addf(b.GrantedAt, "", "it waits for dispatcher %d to write it", b.Writer)
		return
	case b.Status == BarrierPassing:
		e.addf(b.WrittenAt, "", "%d of %d dispatchers have not passed it", unpassed, members)
	case behind > 0:
		e.addf(b.OpenedAt, "", "%d of %d dispatchers have not reached it", behind, members)
	case b.Spec.TriggerTakesPart() && !b.TriggerSaid:
		e.addf(b.OpenedAt, "", "all dispatchers have reached it except the trigger, dispatcher %d, which reports barriers in order", feed.Trigger)
	case feed.Status != ChangefeedRunning:
		e.addf(feed.StatusAt, feed.StatusBy, "all dispatchers have reached it; it is not written while changefeed %s is %s",
			feed.Name, feed.Status)
	default:
		e.addf(b.OpenedAt, "", "all dispatchers have reached it; it needs a writer that is running, blocked at it and free of operators")
	}
	n := 0
	for row := range d.BarrierMissing(b) {
		n++
		if n > maxMissingListed {
			e.addf(0, "", "and others")
			return
		}
		node, _ := d.NodeOf(row.Incarnation)
		e.addf(row.PhaseAt, "", "dispatcher %d is %s%s, at %s", row.ID, row.Phase, prefixed(" on node ", string(node.Name)), row.Position)
	}
}

// ExplainRequest describes a request's verdict. ok is false if none is retained.
func (d *data) ExplainRequest(id RequestID) (e Explanation, ok bool) {
	r, ok := d.Request(id)
	if !ok {
		return e, false
	}
	e.Subject = fmt.Sprintf("request %s", r.ID)
	e.addf(r.Verdict.Index, "", "%s: %s", r.Verdict.Reason, r.Verdict.Sentence())
	for i := range r.Verdict.Items {
		item, text := r.Verdict.ItemOutcome(i)
		if item.Reason != ItemRefused {
			text = item.Reason.String() + ": " + text
		}
		e.addf(r.Verdict.Index, "", "item %d: %s", i+1, text)
	}
	return e, true
}
