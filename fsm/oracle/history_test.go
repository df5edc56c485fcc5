package oracle

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// historyChecker checks properties of the history: which placements may still run, which epochs were used, and which
// barriers were written. It is independent of both the state machine and the model.
type historyChecker struct {
	epochs  map[fsm.Epoch]bool
	newest  map[fsm.DispatcherID]fsm.Epoch
	alive   map[fsm.Pair]liveRange              // ordered to start, and not proven to have ended
	gone    map[fsm.DispatcherID]bool           // leaving or deleted
	removed map[fsm.TableID][]fsm.Span          // removed by request
	waited  map[barrierReport]bool              // accepted "waiting" reports
	written map[fsm.BarrierKey]int              // times that a barrier was written, skipped or decided to be
	granted map[fsm.ChangefeedID]fsm.BarrierKey // the newest barrier that a trigger was allowed to write
	seen    map[fsm.OpID]bool                   // operators that have been seen
}

// liveRange is the range that a placement may be writing.
type liveRange struct {
	inc  fsm.Incarnation
	sink string
	ref  fsm.TableRef
	span fsm.Span
}

type barrierReport struct {
	key  fsm.BarrierKey
	pair fsm.Pair
}

func newHistoryChecker() historyChecker {
	return historyChecker{
		epochs: map[fsm.Epoch]bool{}, newest: map[fsm.DispatcherID]fsm.Epoch{}, alive: map[fsm.Pair]liveRange{},
		gone: map[fsm.DispatcherID]bool{}, removed: map[fsm.TableID][]fsm.Span{}, waited: map[barrierReport]bool{},
		written: map[fsm.BarrierKey]int{}, granted: map[fsm.ChangefeedID]fsm.BarrierKey{}, seen: map[fsm.OpID]bool{},
	}
}

// observe checks one entry by its last command. Only the first entry may have several.
func (w *historyChecker) observe(before, after *fsm.View, e fsm.Entry, verdicts []fsm.Verdict) error {
	last := len(verdicts) - 1
	c, v := e.Proposals[last].Command, verdicts[last]
	if v.Replayed {
		c = nil // the command was applied earlier
	}
	w.prove(c, v)
	for _, check := range []func() error{
		func() error { return w.checkStarts(before, after) },
		func() error { return w.checkRemoved(before, after) },
		func() error { return w.checkSpans(before, after) },
		func() error { return w.checkPositions(before, after, c) },
		func() error { return w.checkBarriers(before, after, c, v) },
		func() error { return w.checkWatermarks(before, after) },
		func() error { return w.checkDestinations(before, after) },
		func() error { return checkChildren(before, after, c) },
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// prove removes the placements that the command proves to have ended, by their node's report or the end of its incarnation.
func (w *historyChecker) prove(c fsm.Command, v fsm.Verdict) {
	if !v.OK() {
		return
	}
	switch c := c.(type) {
	case *fsm.ReportPlacements:
		for i, r := range c.Reports {
			p := fsm.Pair{Dispatcher: r.Dispatcher, Epoch: r.Epoch}
			if r.What != fsm.ReportRunning && r.What != fsm.ReportWarm && w.alive[p].inc == c.Incarnation && v.Reports[i] == fsm.ReportCounted {
				delete(w.alive, p)
			}
		}
	case *fsm.ExpireNode:
		w.lose(c.Incarnation)
	case *fsm.Goodbye:
		w.lose(c.Incarnation)
	case *fsm.ReportExit:
		w.lose(c.Exit.Incarnation)
	case *fsm.RegisterNode:
		w.lose(c.Gone.Incarnation)
	case *fsm.BeginGeneration: // all old nodes have stopped when the hold ends
		clear(w.alive)
	}
}

func (w *historyChecker) lose(inc fsm.Incarnation) {
	for p, l := range w.alive {
		if l.inc == inc {
			delete(w.alive, p)
		}
	}
}

// checkStarts checks that epochs increase, and that no start overlaps a placement that may still run.
func (w *historyChecker) checkStarts(before, after *fsm.View) error {
	for d := range after.Dispatchers() {
		old, _ := before.Dispatcher(d.ID)
		if d.Phase == fsm.Absent || d.Epoch == old.Epoch {
			continue
		}
		if w.epochs[d.Epoch] || d.Epoch <= w.newest[d.ID] || d.Epoch <= before.Meta().LastEpoch {
			return fmt.Errorf("dispatcher %d is placed under epoch %s, which is not new (it had %s)", d.ID, d.Epoch, w.newest[d.ID])
		}
		w.epochs[d.Epoch], w.newest[d.ID] = true, d.Epoch
		t, _ := after.Table(d.Table)
		f, _ := after.ChangefeedByID(t.Changefeed)
		l := liveRange{inc: d.Incarnation, sink: feedRow(f).sink, ref: fsm.TableRef{Schema: t.Schema, Name: t.Name}, span: d.Span}
		if t.Trigger {
			l.sink, l.ref.Name = "", fmt.Sprintf("trigger %d", t.ID)
		}
		for p, other := range w.alive {
			if other.sink == l.sink && other.ref == l.ref && overlap(other.span, l.span) {
				return fmt.Errorf("dispatcher %d %s is started, and nothing proves that dispatcher %d under epoch %s, %s, has stopped",
					d.ID, d.Span, p.Dispatcher, p.Epoch, other.span)
			}
		}
		w.alive[fsm.Pair{Dispatcher: d.ID, Epoch: d.Epoch}] = l
	}
	return nil
}

// checkRemoved checks that a removed dispatcher is stopped and never started again.
func (w *historyChecker) checkRemoved(before, after *fsm.View) error {
	for d := range after.Dispatchers() {
		if w.gone[d.ID] && (d.Phase != fsm.Stopping || !d.Leaving) {
			return fmt.Errorf("dispatcher %d was removed, and is %s", d.ID, d.Phase)
		}
		if t, _ := after.Table(d.Table); d.Leaving || t.Dropping {
			w.gone[d.ID] = true
		}
	}
	for d := range before.Dispatchers() {
		if _, there := after.Dispatcher(d.ID); !there {
			w.gone[d.ID] = true
		}
	}
	for n := range after.Nodes() {
		for o := range after.Orders(n.Incarnation) {
			if o.Kind == fsm.OrderStart && w.gone[o.Dispatcher] {
				return fmt.Errorf("dispatcher %d was removed, and is ordered to start", o.Dispatcher)
			}
		}
	}
	return nil
}

// checkSpans checks that a table's dispatchers tile it, except for removed spans.
func (w *historyChecker) checkSpans(before, after *fsm.View) error {
	made := map[fsm.DispatcherID]bool{} // replaced by others
	for op := range after.FinishedOperators() {
		if op.Result == fsm.OpDone && (op.Kind == fsm.OpSplit || op.Kind == fsm.OpMerge) {
			made[op.Dispatcher] = true
			for _, id := range op.Sources {
				made[id] = true
			}
		}
	}
	if after.Meta().Level >= fsm.Level2 {
		w.inheritGaps(before, after)
	}
	for d := range before.Dispatchers() {
		if _, there := after.Dispatcher(d.ID); !there && !made[d.ID] {
			w.removed[d.Table] = append(w.removed[d.Table], d.Span)
		}
	}
	for f := range after.ChangefeedsAndGroups() {
		for t := range after.Tables(f.ID) {
			spans := slices.Clone(w.removed[t.ID])
			for d := range after.DispatchersOfTable(t.ID) {
				spans = append(spans, d.Span)
			}
			slices.SortFunc(spans, func(a, b fsm.Span) int { return cmp.Compare(a.Start, b.Start) })
			if !tiles(fsm.Span{}, spans) {
				return fmt.Errorf("table %d: %v do not tile it (removed were %v)", t.ID, spans, w.removed[t.ID])
			}
		}
	}
	return nil
}

// inheritGaps carries the spans that were removed, or being removed, over to the table that a rename has just created.
func (w *historyChecker) inheritGaps(before, after *fsm.View) {
	for f := range before.ChangefeedsAndGroups() {
		for b := range before.Barriers(f.ID) {
			if now, open := after.Barrier(b.Key); b.Status == fsm.BarrierPassing || open && now.Status != fsm.BarrierPassing {
				continue
			}
			for _, r := range b.Spec.Rename {
				from, had := before.TableNamed(f, r.From.Schema, r.From.Name)
				to, has := after.TableNamed(f, r.To.Schema, r.To.Name)
				if had && has && to.ID > before.Meta().LastTable {
					w.removed[to.ID] = w.gaps(before, from.ID)
				}
			}
		}
	}
}

func (w *historyChecker) gaps(view *fsm.View, table fsm.TableID) []fsm.Span {
	spans := slices.Clone(w.removed[table])
	for d := range view.DispatchersOfTable(table) {
		if d.Leaving {
			spans = append(spans, d.Span)
		}
	}
	return spans
}

// checkPositions checks that a position advances only by the current placement's report or to the watermark, and regresses
// only in a new run.
func (w *historyChecker) checkPositions(before, after *fsm.View, c fsm.Command) error {
	for d := range after.Dispatchers() {
		old, had := before.Dispatcher(d.ID)
		if !had || old.Position == d.Position {
			continue
		}
		t, _ := after.Table(d.Table)
		feed, _ := after.ChangefeedByID(t.Changefeed)
		oldFeed, _ := before.ChangefeedByID(t.Changefeed)
		allowed := old.Position
		if feed.Run != oldFeed.Run {
			allowed = feed.Watermark
		}
		if d.Epoch != old.Epoch && d.Phase != fsm.Absent {
			allowed = later(allowed, feed.Watermark)
		}
		if p, ok := proven(old, c); ok {
			allowed = later(allowed, p)
		}
		if allowed.Less(d.Position) || (d.Position.Less(old.Position) && feed.Run == oldFeed.Run) {
			return fmt.Errorf("dispatcher %d went from %s to %s; its report and the watermark allow %s", d.ID, old.Position, d.Position, allowed)
		}
	}
	return nil
}

// proven returns the highest position that the owner reports for the row's placement.
func proven(row fsm.Dispatcher, c fsm.Command) (p fsm.Position, ok bool) {
	raise := func(inc fsm.Incarnation, id fsm.DispatcherID, e fsm.Epoch, at fsm.Position) {
		if row.Phase != fsm.Absent && row.Incarnation == inc && row.ID == id && row.Epoch == e {
			p, ok = later(p, at), true
		}
	}
	switch c := c.(type) {
	case *fsm.ReportPlacements:
		for _, r := range c.Reports {
			if r.What == fsm.ReportStopped && r.HasPosition {
				raise(c.Incarnation, r.Dispatcher, r.Epoch, r.Position)
			}
		}
	case *fsm.Goodbye:
		for _, r := range c.Stopped {
			if r.HasPosition {
				raise(c.Incarnation, r.Dispatcher, r.Epoch, r.Position)
			}
		}
	case *fsm.ReportBarrier:
		for _, r := range c.Reports {
			at := r.Key.At
			if r.What == fsm.BarrierReportWaiting {
				at.Stage--
			}
			for _, pair := range r.Pairs {
				raise(c.Incarnation, pair.Dispatcher, pair.Epoch, at)
			}
			if r.All && row.HasRun && !slices.Contains(r.Except, row.ID) {
				raise(c.Incarnation, row.ID, row.Epoch, at)
			}
		}
	}
	return p, ok
}

// checkBarriers checks that a permission follows the reports of all participants and of the writer, that at most one exists,
// and that barriers are granted in order, written once and not passed earlier.
func (w *historyChecker) checkBarriers(before, after *fsm.View, c fsm.Command, v fsm.Verdict) error {
	if err := w.recordReports(c, v, before, after); err != nil {
		return err
	}
	for f := range after.ChangefeedsAndGroups() {
		for b := range after.Barriers(f.ID) {
			old, open := before.Barrier(b.Key)
			if !open { // a void barrier that is reopened continues its permission numbers
				old, _ = before.BarrierRecord(b.Key)
			}
			if b.Permission != old.Permission {
				if err := w.checkGrant(before, after, c, old, b); err != nil {
					return err
				}
			}
			if b.Status == fsm.BarrierPassing && w.written[b.Key] == 0 {
				return fmt.Errorf("barrier %s is passing but unwritten", b.Key)
			}
		}
	}
	for n := range after.Nodes() {
		for o := range after.BarrierOrders(n.Incarnation) {
			if o.Action == fsm.ActionPass && w.written[o.Key] == 0 {
				return fmt.Errorf("%s is ordered to pass unwritten barrier %s", n.Name, o.Key)
			}
		}
	}
	return nil
}

// recordReports records the accepted barrier reports.
func (w *historyChecker) recordReports(c fsm.Command, v fsm.Verdict, before, after *fsm.View) error {
	switch c := c.(type) {
	case *fsm.ReportBarrier:
		i := 0
		for _, r := range c.Reports {
			if r.All {
				w.recordAggregate(r, c.Incarnation, after)
				i++
				continue
			}
			for _, p := range r.Pairs {
				if i >= len(v.Reports) {
					return nil // rejected as a whole
				}
				counted, describe := v.Reports[i] == fsm.ReportCounted, v.Reports[i] == fsm.BarrierPass
				i++
				if err := w.checkPass(r, p, describe, counted, before, after); err != nil {
					return err
				}
				if counted && r.What == fsm.BarrierReportWaiting {
					w.waited[barrierReport{r.Key, p}] = true
				}
				if b, _ := before.Barrier(r.Key); counted && r.What == fsm.BarrierReportWritten {
					w.written[r.Key]++
					if b.Writer != p.Dispatcher || b.WriterEpoch != p.Epoch || b.Permission != r.Permission || b.Status != fsm.BarrierInWriting {
						return fmt.Errorf("%v wrote %s without the permission: %+v", p, r.Key, b)
					}
				}
			}
		}
	case *fsm.DecideBarrier:
		if v.OK() && c.Decision != fsm.DecideWriteAgain {
			w.written[c.Key]++
		}
	}
	for key, times := range w.written {
		if times > 1 {
			return fmt.Errorf("barrier %s was written %d times", key, times)
		}
	}
	return nil
}

// checkPass checks that a passed barrier was written, or lies below the stored position and the watermark.
func (w *historyChecker) checkPass(r fsm.BarrierReport, p fsm.Pair, describe, counted bool, before, after *fsm.View) error {
	if w.written[r.Key] > 0 {
		return nil
	}
	if counted && r.What == fsm.BarrierReportPassed {
		return fmt.Errorf("%v counts as past unwritten barrier %s", p, r.Key)
	}
	row, _ := after.Dispatcher(p.Dispatcher)
	feed, _ := before.ChangefeedByID(r.Key.Changefeed)
	if describe && row.Position.Less(r.Key.At) && feed.Watermark.Less(r.Key.At) {
		return fmt.Errorf("%v is ordered to pass unwritten barrier %s", p, r.Key)
	}
	return nil
}

// recordAggregate records an aggregate "waiting" report, taking its members from the resulting state.
func (w *historyChecker) recordAggregate(r fsm.BarrierReport, inc fsm.Incarnation, after *fsm.View) {
	for d := range after.DispatchersOn(inc) {
		if r.What == fsm.BarrierReportWaiting && d.Waits && d.HasRun && d.Position == r.Key.Before() && !slices.Contains(r.Except, d.ID) {
			w.waited[barrierReport{r.Key, fsm.Pair{Dispatcher: d.ID, Epoch: d.Epoch}}] = true
		}
	}
}

func (w *historyChecker) checkGrant(before, after *fsm.View, c fsm.Command, old, b fsm.Barrier) error {
	f, _ := after.ChangefeedByID(b.Key.Changefeed)
	writer := fsm.Pair{Dispatcher: b.Writer, Epoch: b.WriterEpoch}
	row, _ := after.Dispatcher(b.Writer)
	if _, batch := c.(*fsm.AdmitMany); batch && row.Leaving { // one item may lead to the grant, and a later one remove the writer
		row, _ = before.Dispatcher(b.Writer)
	}
	switch {
	case b.Permission != old.Permission+1 || b.Status != fsm.BarrierInWriting:
		return fmt.Errorf("barrier %s: permission %d after %d, %s", b.Key, b.Permission, old.Permission, b.Status)
	case old.Status == fsm.BarrierInWriting && row.Epoch == old.WriterEpoch && row.ID == old.Writer:
		return fmt.Errorf("barrier %s: a second permission while the first is valid", b.Key)
	case w.written[b.Key] > 0:
		return fmt.Errorf("barrier %s is to be written again", b.Key)
	case row.Phase != fsm.Running || row.Epoch != b.WriterEpoch || !w.waited[barrierReport{b.Key, writer}]:
		return fmt.Errorf("barrier %s: the writer %v is %s, and has not reported waiting", b.Key, writer, row.Phase)
	}
	for d := range after.Dispatchers() {
		t, _ := after.Table(d.Table)
		if t.Changefeed == f.ID && specConcerns(&b.Spec, tableOf(t)) && d.Position.Less(b.Key.Before()) {
			return fmt.Errorf("barrier %s was granted, and dispatcher %d is at %s", b.Key, d.ID, d.Position)
		}
	}
	if b.Writer != f.Trigger {
		return nil
	}
	if last := w.granted[f.ID]; last.Run == b.Key.Run && b.Key.At.Less(last.At) {
		return fmt.Errorf("barrier %s was granted after %s", b.Key, last)
	}
	w.granted[f.ID] = b.Key
	return nil
}

func tableOf(t fsm.Table) *table {
	row := tableRow(t)
	return &row
}

// checkWatermarks checks that a watermark never regresses within a run, or passes an open barrier or a dispatcher that is
// not running.
func (w *historyChecker) checkWatermarks(before, after *fsm.View) error {
	for f := range after.ChangefeedsAndGroups() {
		old, had := before.ChangefeedByID(f.ID)
		if !had || old.Watermark == f.Watermark {
			continue
		}
		if f.Run != old.Run {
			if f.Run <= before.Meta().LastRun {
				return fmt.Errorf("run %d of %s is not new", f.Run, f.Name)
			}
			continue
		}
		if f.Watermark.Less(old.Watermark) {
			return fmt.Errorf("the watermark of %s went from %s to %s", f.Name, old.Watermark, f.Watermark)
		}
		for d := range before.Dispatchers() {
			if t, _ := before.Table(d.Table); t.Changefeed == f.ID && !d.HasRun && d.Position.Less(f.Watermark) {
				return fmt.Errorf("the watermark of %s is at %s, dispatcher %d is %s at %s", f.Name, f.Watermark, d.ID, d.Phase, d.Position)
			}
		}
		for b := range before.Barriers(f.ID) {
			if !f.Watermark.Less(b.Key.At) {
				return fmt.Errorf("the watermark of %s is at %s, barrier %s is open", f.Name, f.Watermark, b.Key)
			}
		}
	}
	return nil
}

// checkDestinations checks that no new operator targets a draining, fenced or ended node.
func (w *historyChecker) checkDestinations(before, after *fsm.View) error {
	for op := range after.Operators() {
		if w.seen[op.ID] {
			continue
		}
		w.seen[op.ID] = true
		if op.To == "" {
			continue
		}
		n, _ := before.Node(op.To)
		if n.Incarnation != op.ToIncarnation || n.Status != fsm.NodeStatusLive || (n.Draining && !wasIncoming(before, &op)) {
			return fmt.Errorf("%s %s goes to %s, which is %s (draining %t)", op.Kind, op.ID, op.To, n.Status, n.Draining)
		}
	}
	return nil
}

// wasIncoming reports whether the operator starts a new shard at the destination that an earlier split or merge had been admitted for.
func wasIncoming(before *fsm.View, add *fsm.Operator) bool {
	for op := range before.Operators() {
		for i, child := range op.Children {
			if child.Dispatcher == add.Dispatcher && op.Targets[i].Incarnation == add.ToIncarnation {
				return true
			}
		}
	}
	return false
}

// checkChildren checks that a split or merge result starts no later than its sources' stored or reported positions.
func checkChildren(before, after *fsm.View, c fsm.Command) error {
	for op := range after.FinishedOperators() {
		if _, knew := before.Dispatcher(op.Dispatcher); len(op.Made) == 0 || !knew {
			continue
		}
		sources := op.Sources
		if op.Kind == fsm.OpSplit {
			sources = []fsm.DispatcherID{op.Dispatcher}
		}
		for _, id := range op.Made {
			child, _ := after.Dispatcher(id)
			t, _ := after.Table(child.Table)
			feed, _ := after.ChangefeedByID(t.Changefeed)
			for _, source := range sources {
				row, _ := before.Dispatcher(source)
				from := later(row.Position, feed.Watermark)
				if p, ok := proven(row, c); ok {
					from = later(from, p)
				}
				if from.Less(child.Position) {
					return fmt.Errorf("dispatcher %d starts at %s, dispatcher %d had reached %s", id, child.Position, source, from)
				}
			}
		}
	}
	return nil
}
