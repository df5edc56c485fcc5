package scenario

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// tableLine describes a table.
func tableLine(v *fsm.View, t fsm.Table) string {
	feed, _ := v.ChangefeedByID(t.Changefeed)
	if t.Trigger {
		return "trigger of " + quote(feed.Name)
	}
	line := fields{quote(fsm.TableRef{Schema: t.Schema, Name: t.Name}.String()), "of", quote(feed.Name)}
	line.addIf(t.Dropping, "dropping")
	return line.String()
}

// spanLine formats a dispatcher's table and span.
func spanLine(v *fsm.View, row fsm.Dispatcher) string {
	t, _ := v.Table(row.Table)
	if t.Trigger {
		return tableLine(v, t)
	}
	return quote(fsm.TableRef{Schema: t.Schema, Name: t.Name}.String()) + " " + row.Span.String()
}

// placementLine formats a dispatcher's placement and position.
func placementLine(v *fsm.View, row fsm.Dispatcher) string {
	fm := formatterFor(v)
	line := fields{row.Phase.String()}
	if row.Phase != fsm.Absent {
		node, _ := v.NodeOf(row.Incarnation)
		line.add("%s epoch=%s", fm.node(node.Name, row.Incarnation), fm.epoch(row.Epoch))
	}
	line.addIf(row.Slot != 0, "op=%s", fm.operator(row.Slot))
	if row.Phase == fsm.Absent && row.Slot == 0 {
		holder, held := v.HeldBy(row)
		line.addIf(held, "held-by=%s", fm.operator(holder.ID))
	}
	line.add("at=%s", row.Position)
	line.addIf(row.Waits, "waits")
	line.addIf(row.Leaving, "leaving")
	line.addIf(row.Failures != 0, "failures=%d", row.Failures)
	shard, _ := v.Table(row.Table)
	line.addIf(shard.IsParked(), "parked=%s", quote(shard.Parked.Reason))
	node, pinned := v.Pin(row.ID)
	line.addIf(pinned, "pinned=%s", quote(string(node)))
	return line.String()
}

// operatorLine describes an operator, running or ended.
func operatorLine(fm formatter, op fsm.Operator) string {
	line := fields{op.Kind.String(), formatDispatcher(op.Dispatcher)}
	if op.Kind == fsm.OpMerge {
		line[1] = dispatcherList(op.Sources)
	}
	line.addIf(op.From != "" || op.FromIncarnation != 0, "from=%s", fm.node(op.From, op.FromIncarnation))
	line.addIf(op.To != "" || op.ToIncarnation != 0, "to=%s", fm.node(op.To, op.ToIncarnation))
	line.addIf(op.Epoch != 0, "epoch=%s", fm.epoch(op.Epoch))
	line.addIf(len(op.Spans) > 0, "spans=%s", spanList(op.Spans))
	for _, child := range op.Children {
		line.add("%s=%s", formatDispatcher(child.Dispatcher), fsm.ShardKeys{Number: child.Number, Count: op.Count})
	}
	line.addIf(len(op.Targets) > 0, "targets=%s", targetList(fm, op.Targets))
	line.addIf(op.Drop, "by-drop")
	line.addIf(op.By != "", "by=%s", quote(op.By))
	line.addIf(op.Warming, "warming")
	line.addIf(op.Warm, "warm")
	line.addIf(op.StuckAt != 0, "stuck")
	switch {
	case op.Result != 0:
		line.add("-> %s", endLine(fm, op))
	case op.Aborting:
		line.add("-> aborting, will be %s", abortLine(op))
	}
	return line.String()
}

// endLine formats an operator's result.
func endLine(fm formatter, op fsm.Operator) string {
	line := fields{op.Result.String()}
	line.addIf(op.ReplacedBy != 0, "by=%s", fm.operator(op.ReplacedBy))
	line.addIf(op.Reason != "", "reason=%s", quote(op.Reason))
	line.addIf(len(op.Made) > 0, "made=%s", dispatcherList(op.Made))
	return line.String()
}

func dispatcherList(ids []fsm.DispatcherID) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = formatDispatcher(id)
	}
	return strings.Join(words, ",")
}

func spanList(spans []fsm.Span) string {
	words := make([]string, len(spans))
	for i, s := range spans {
		words[i] = s.String()
	}
	return strings.Join(words, "")
}

func targetList(fm formatter, targets []fsm.Destination) string {
	words := make([]string, len(targets))
	for i, t := range targets {
		words[i] = "-"
		if t.Node != "" {
			words[i] = fm.node(t.Node, t.Incarnation)
		}
	}
	return strings.Join(words, ",")
}

// abortLine formats the result that an aborting operator will have.
func abortLine(op fsm.Operator) string {
	return fmt.Sprintf("%s reason=%s", op.AbortResult, quote(op.Reason))
}

// orderLine formats a placement order.
func orderLine(fm formatter, o fsm.Order) string {
	line := fields{o.Kind.String(), formatDispatcher(o.Dispatcher)}
	line.add("epoch=%s op=%s", fm.epoch(o.Epoch), fm.operator(o.Operator))
	line.addIf(o.Cause > fsm.StopMove, "cause=%s", o.Cause)
	if o.Kind != fsm.OrderStop {
		w := o.Work
		if w.Group != "" {
			line.add("group=%s shard=%s count=%d", w.Group, quote(w.Shard), w.ShardCount)
			line.addIf(w.Predecessors != "", "predecessors=%s", quote(string(w.Predecessors)))
			line.addIf(w.Barrier.Action != 0, "%s=%s", w.Barrier.Action, quote(w.Barrier.Name))
			return line.String()
		}
		if w.Trigger {
			line.add("changefeed=%s run=%d trigger start=%s", quote(w.Changefeed), w.Run, w.Start)
			line.addIf(w.SyncPointEvery != 0, "sync-points=%d", w.SyncPointEvery)
			return line.String()
		}
		line.add("changefeed=%s run=%d table=%s id=%d span=%s start=%s",
			quote(w.Changefeed), w.Run, quote(fsm.TableRef{Schema: w.Schema, Name: w.Table}.String()), w.TableID, w.Span, w.Start)
		line.addIf(w.SyncPointEvery != 0, "sync-points=%d", w.SyncPointEvery)
		line.addIf(!w.SinkFenced, "unfenced max-write=%d", w.SinkMaxWriteMS)
	}
	return line.String()
}

// recordLine prints a line of a dispatcher's history.
func recordLine(fm formatter, r fsm.PlacementRecord) string {
	line := fields{fm.node(r.Node, r.Incarnation)}
	line.add("epoch=%s placed=%d ended=%d time=%d", fm.epoch(r.Epoch), r.PlacedAt, r.EndedAt, r.EndedMS)
	line.addIf(!r.HasRun, "never-ran")
	line.addIf(r.Reason != "", "reason=%s", quote(r.Reason))
	line.addIf(r.Detail != "", "detail=%s", quote(r.Detail))
	line.add("at=%s", r.Position)
	return line.String()
}
