package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/leader/scheduler"
)

// outcomesOf returns the events of the placements, operators and barriers that have ended in a range of entries. The state
// retains them, newest first, so reading them later keeps this work off the goroutine that applies the log.
func outcomesOf(view *fsm.View, times entryTimes) []routedEvent {
	return slices.Concat(failures(view, times), operators(view, times), schemaChanges(view, times), groupBarriers(view, times))
}

func lostWithNode(reason string) bool {
	return reason == fsm.EndedByExpiry || reason == fsm.EndedByExit
}

func isFailure(reason string) bool {
	switch reason {
	case "", fsm.EndedByOperator, fsm.EndedByGoodbye, fsm.EndedByGeneration:
		return false
	default:
		return !lostWithNode(reason)
	}
}

// failures returns one event for each table and reason.
func failures(view *fsm.View, times entryTimes) (events []routedEvent) {
	type identity struct {
		table  fsm.TableID
		reason string
	}
	seen := map[identity]*event{}
	for p := range view.RecentPlacements() {
		unixMS, ok := times.of(p.EndedAt)
		if !ok {
			break
		}
		if !isFailure(p.Reason) {
			continue
		}
		row, _ := view.Dispatcher(p.Dispatcher)
		id := identity{row.Table, p.Reason}
		e := seen[id]
		if e == nil {
			e = describeFailure(view, row.Table, &p)
			seen[id] = e
			events = append(events, routedEvent{e, failureLane})
		}
		e.UnixMs, e.Index = unixMS, p.EndedAt
		e.Count++
	}
	return events
}

func describeFailure(view *fsm.View, id fsm.TableID, p *fsm.PlacementRecord) *event {
	table, exists := view.Table(id)
	feed, _ := view.ChangefeedByID(table.Changefeed)
	message := advice.ParseFailure(p.Reason, fsm.DisplayText(p.Detail))
	e := &event{
		Kind: kindFailure, Severity: warning, Reason: p.Reason, Node: string(p.Node),
		Cause: strings.TrimSpace(advice.Sentence(message.Summary) + " " + message.Cause), NextStep: advice.Sentence(message.Step()),
	}
	var subject string
	switch {
	case !exists && p.Node.IsWorker():
		subject = "A shard that no longer exists"
	case !exists:
		subject = fmt.Sprintf("Dispatcher %d", p.Dispatcher)
	case feed.IsGroup():
		e.Group, e.Table = feed.Name, table.Name
		subject = "Shard " + table.Name + " of group " + feed.Name
		e.Cause, e.NextStep = advice.Sentence(fsm.DisplayText(cmp.Or(p.Detail, p.Reason))), ""
	case table.Trigger:
		e.Changefeed = feed.Name
		subject = "The trigger of changefeed " + feed.Name
	default:
		e.Changefeed, e.Table = feed.Name, fsm.TableRef{Schema: table.Schema, Name: table.Name}.String()
		subject = "Table " + e.GetTable() + " of changefeed " + feed.Name
	}
	e.Summary = subject + " failed on " + p.Node.Describe() + "."
	if p.Reason == "STOPPED" && p.Detail == "" { // agents of releases up to 0.2.0 report their shutdown like this
		e.Summary = subject + " was stopped by node " + e.GetNode() + ", which gave no reason."
	}
	return e
}

// operatorBatch is the finished operators that share one event.
type operatorBatch struct {
	first fsm.Operator
	// subjects has the name of each dispatcher's table or shard. A dispatcher can fail over several times between two events.
	subjects map[fsm.DispatcherID]string
	lostNode fsm.NodeName // set for a failover
}

func operators(view *fsm.View, times entryTimes) (events []routedEvent) {
	type identity struct {
		kind               fsm.OperatorKind
		result             fsm.OpResult
		by, feed           string
		from, to, lostNode fsm.NodeName
	}
	seen := map[identity]*operatorBatch{}
	var batches []*operatorBatch
	for op := range view.FinishedOperators() {
		if _, ok := times.of(op.Ended); !ok {
			break
		}
		lostNode := failedOverFrom(view, &op)
		if op.Kind == fsm.OpStop || op.Drop || (op.Kind == fsm.OpAdd && op.By == scheduler.By && lostNode == "") {
			continue // the consequence of a request or failure that has its own event
		}
		id := identity{op.Kind, op.Result, op.By, op.Changefeed, op.From, op.To, lostNode}
		b := seen[id]
		if b == nil {
			b = &operatorBatch{lostNode: lostNode, subjects: map[fsm.DispatcherID]string{}}
			seen[id] = b
			batches = append(batches, b)
		}
		b.first = op
		b.subjects[op.Dispatcher] = op.Table
	}
	for _, b := range batches {
		e := b.describe(view)
		e.UnixMs, _ = times.of(e.GetIndex())
		events = append(events, e)
	}
	return events
}

// failedOverFrom returns the lost node whose dispatcher the operator has started again, or "".
func failedOverFrom(view *fsm.View, op *fsm.Operator) fsm.NodeName {
	if op.Kind != fsm.OpAdd || op.Result != fsm.OpDone {
		return ""
	}
	var previous fsm.PlacementRecord
	for p := range view.History(op.Dispatcher) {
		if p.Epoch < op.Epoch {
			previous = p
		}
	}
	if !lostWithNode(previous.Reason) {
		return ""
	}
	return previous.Node
}

func (b *operatorBatch) describe(view *fsm.View) routedEvent {
	op := &b.first
	about, noun := aboutChangefeed, "dispatcher"
	isGroup := render.IsShardOperator(view, op)
	if isGroup {
		about, noun = aboutGroup, "shard"
	}
	object := plural(len(b.subjects), noun)
	if b.lostNode != "" {
		text := fmt.Sprintf("failed over %s from %s to %s", object, b.lostNode.Describe(), op.To.Describe())
		if op.To == b.lostNode {
			text = fmt.Sprintf("started %s again on %s, which was lost and has returned", object, op.To.Describe())
		}
		e := about(op.Changefeed, text)
		e.Kind, e.Node, e.Index = kindNode, string(b.lostNode), op.Ended
		if isGroup {
			setShards(e, b.names())
		}
		return routedEvent{e, nodeLane}
	}
	var table string
	if len(b.subjects) == 1 {
		table = op.Table
		object = fmt.Sprintf("dispatcher %d (%s)", op.Dispatcher, cmp.Or(table, "trigger"))
		if isGroup {
			object = "shard " + table
		}
	}
	if op.From != "" && op.To != "" {
		object += " from " + op.From.Describe()
	}
	if op.To != "" {
		object += " to " + op.To.Describe()
	}
	e := about(op.Changefeed, operatorVerb(op)+" "+object)
	e.Kind, e.By, e.Index, e.Table, e.Node = kindRequest, op.By, op.Ended, table, string(op.To)
	e.FormerNode = string(op.From)
	if isGroup && strings.HasPrefix(op.By, "node ") { // a worker's report has only triggered this step of a resize
		e.By = ""
	}
	if op.Result == fsm.OpFailed {
		e.Severity, e.Reason, e.Cause = warning, op.Reason, fsm.DisplayText(op.Detail)
	}
	return routedEvent{e, operatorLane}
}

// names returns those of the subjects, oldest first.
func (b *operatorBatch) names() (names []string) {
	for _, id := range slices.Sorted(maps.Keys(b.subjects)) {
		names = append(names, b.subjects[id])
	}
	return names
}

func operatorVerb(op *fsm.Operator) string {
	verb := op.Kind.String()
	switch {
	case op.Result != fsm.OpDone:
		return "did not " + verb
	case op.Kind == fsm.OpSplit:
		return verb
	default:
		return strings.TrimSuffix(verb, "e") + "ed"
	}
}

func schemaChanges(view *fsm.View, times entryTimes) (events []routedEvent) {
	for b := range view.BarrierRecords() {
		unixMS, ok := times.of(b.EndedAt)
		if !ok {
			break
		}
		feed, exists := view.ChangefeedByID(b.Key.Changefeed)
		if !exists || b.Key.At.Stage != fsm.StageDDL || b.Result != fsm.BarrierWritten {
			continue
		}
		e := &event{
			UnixMs: unixMS, Index: b.EndedAt, Kind: kindSchema, Changefeed: feed.Name, Cause: fsm.DisplayText(b.Notes),
			Barrier: b.Key.At.String(), BarrierNumber: b.Key.Run,
			Summary: "Changefeed " + feed.Name + " passed a schema change: " + strings.Join(strings.Fields(b.Spec.Statement), " "),
		}
		if len(b.Spec.Tables) > 0 {
			e.Table = b.Spec.Tables[0].String()
		}
		events = append(events, routedEvent{e, schemaLane})
	}
	return events
}

// groupBarriers leaves out the interval's checkpoints, which are routine.
func groupBarriers(view *fsm.View, times entryTimes) (events []routedEvent) {
	for group := range view.Groups() {
		for b := range view.GroupBarriers(&group.Changefeed) {
			unixMS, ok := times.of(b.EndedAt)
			if !ok && b.Status == fsm.BarrierEnded {
				break
			}
			if ok && !b.OfInterval() {
				events = append(events, routedEvent{describeGroupBarrier(group.Name, &b, unixMS), barrierLane})
			}
		}
	}
	return events
}

func describeGroupBarrier(group string, b *fsm.Barrier, unixMS int64) *event {
	e := &event{UnixMs: unixMS, Index: b.EndedAt, Kind: kindBarrier, Group: group, Barrier: b.Name, BarrierNumber: b.Key.At.TS}
	e.Summary = fmt.Sprintf("Barrier %s of group %s completed.", b.Name, group)
	if b.Result != fsm.BarrierWritten {
		e.Severity, e.Summary = warning, fmt.Sprintf("Barrier %s of group %s did not complete: %s.", b.Name, group, b.CancelCause())
		if b.Begun() {
			e.Summary += " Its action had begun, and may have committed."
		}
	}
	return e
}
