package changelog

import (
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Log is what an [Assembler] asks of the log whose lines it takes.
type Log interface {
	// Stop says where a problem is: at the line taken last.
	Stop(p Problem) *dispatcher.StopError
	// Offset is where the line taken last stands, for Columns.Until.
	Offset() int64
	// ColumnsBefore looks for what a whole row of a table has right before the line taken last; nil: nobody can tell.
	ColumnsBefore(table fsm.TableRef) ([]string, error)
}

// progressEvery is how many transactions without changes for the span pass before progress is told.
const progressEvery = 1000

// Assembler makes the transactions of one span, or the schema changes of all tables, from the lines of a log. Lines are
// given to it in order, from a B line on that stands at or before the start; what has become ready is taken out before
// the next line is given. Nothing of a transaction is ready before its C line was taken.
type Assembler struct {
	spec  dispatcher.SourceSpec
	table fsm.TableRef
	log   Log

	open      *Transaction
	parts     Parts                    // of the open transaction
	before    uint64                   // ts of the transaction before it, 0: not known
	ready     []dispatcher.Transaction // not yet taken out
	delivered fsm.Position             // of the last transaction that was taken out, or the start
	last      fsm.Position             // of the newest complete transaction
	newest    *Transaction             // that was complete; nil: none yet
	silent    int                      // complete transactions since delivered
	known     Columns                  // of a whole row
	searched  bool                     // the log before the first key change was searched for known
}

// NewAssembler returns an assembler that begins at spec.Start.
func NewAssembler(spec dispatcher.SourceSpec, log Log) *Assembler {
	return &Assembler{
		spec: spec, table: spec.Table.Ref(), log: log, delivered: spec.Start, last: spec.Start, known: Columns{Table: spec.Table.Ref()},
	}
}

// Ready says whether a transaction can be taken out.
func (a *Assembler) Ready() bool { return len(a.ready) > 0 }

// Deliver takes out the next transaction that is ready.
func (a *Assembler) Deliver() dispatcher.Transaction {
	tx := a.ready[0]
	a.ready = a.ready[1:]
	a.delivered, a.silent = tx.Position, 0
	return tx
}

// Take takes a line of the open transaction, or one that stands outside of transactions.
func (a *Assembler) Take(l *Line, open *Transaction) error {
	a.open = open
	switch {
	case l.Action == "B":
		a.parts = nil
		return nil
	case a.passed(l):
		if l.Action == "C" {
			a.before = open.TS
		}
		return nil
	case l.Action == "C":
		return a.commit()
	case l.Action == actionOmitted && a.Wants(l):
		return a.log.Stop(omittedChange(l))
	}
	if c := SchemaChange(l); c != nil {
		return a.takeChange(l, c)
	}
	return a.takeRow(l)
}

// passed says whether the line lies at or before the position where reading was to begin. Of a transaction in which that
// position lies nothing has passed yet: which of its parts have is known at its end.
func (a *Assembler) passed(l *Line) bool {
	if a.open != nil {
		return !a.spec.Start.Less(EventAt(a.open.TS))
	}
	ts, err := ParseLSN(l.LSN) // a message outside of any transaction
	return err == nil && ts <= a.spec.Start.TS
}

// inside says whether reading was to begin inside the open transaction, or may have been.
func (a *Assembler) inside() bool {
	return a.spec.Start != (fsm.Position{}) && a.open.TS-a.spec.Start.TS < MaxParts
}

// takeChange takes a schema change.
func (a *Assembler) takeChange(l *Line, c *Change) error {
	wanted := a.spec.Trigger || c.What.Concerns(a.table)
	if l.Action == "M" && !l.InTransaction() {
		if wanted {
			return a.log.Stop(*outside(c, a.last.TS))
		}
		return nil
	}
	a.parts.Add(c)
	if !wanted && c.What.SchemaAssumed && c.What.Tables[0].Name == a.table.Name {
		return a.reject(ambiguous(c, a.table), &a.parts[len(a.parts)-1])
	}
	if c.What.Concerns(a.table) {
		a.known.Changed(&c.What, a.log.Offset())
		a.searched = false
	}
	return nil
}

// Wants says whether the columns of a row line matter.
func (a *Assembler) Wants(l *Line) bool { return !a.spec.Trigger && l.IsOf(a.spec.Table) }

// takeRow takes what a line changes in the span.
func (a *Assembler) takeRow(l *Line) error {
	switch l.Action {
	case "I", "U", "D":
	default:
		return nil
	}
	part := a.parts.current()
	if !a.Wants(l) {
		return nil
	}
	p := a.decode(l, part)
	if p == nil {
		return nil
	}
	return a.reject(p, part)
}

// reject stops the reader at a problem, or defers that to the commit if the part may lie before the start.
func (a *Assembler) reject(p *Problem, part *part) error {
	stop := a.log.Stop(*p)
	if !a.inside() {
		return stop
	}
	if part.stop == nil {
		part.stop = stop
	}
	return nil
}

func (a *Assembler) decode(l *Line, into *part) *Problem {
	decoded, p := DecodeRow(l)
	if p != nil {
		return p
	}
	switch {
	case l.Action == "I":
		a.known.Inserted(decoded.Columns)
		a.upsert(into, decoded.Now, decoded.Columns)
	case l.Action == "D":
		a.remove(into, decoded.Old)
	case decoded.Old.same(decoded.Now):
		a.upsert(into, decoded.Now, decoded.upsertColumns())
	default:
		return a.changeKey(l, &decoded, into)
	}
	return nil
}

func (a *Assembler) upsert(into *part, k Key, columns []dispatcher.Column) {
	if a.spec.Span.Contains(k.Bytes) {
		into.changes = append(into.changes, dispatcher.Change{
			Op: dispatcher.OpUpsert, Table: a.spec.Table, Key: k.Bytes, PK: k.Columns, Columns: columns,
		})
	}
}

func (a *Assembler) remove(into *part, k Key) {
	if a.spec.Span.Contains(k.Bytes) {
		into.changes = append(into.changes, dispatcher.Change{Op: dispatcher.OpDelete, Table: a.spec.Table, Key: k.Bytes, PK: k.Columns})
	}
}

// changeKey delivers an update that changed the key as a delete and an upsert. Both spans judge whether the row is
// whole, so that the one that loses the row does not delete what the other one cannot write.
func (a *Assembler) changeKey(l *Line, decoded *Row, into *part) *Problem {
	if !a.spec.Span.Contains(decoded.Old.Bytes) && !a.spec.Span.Contains(decoded.Now.Bytes) {
		return nil
	}
	if a.known.Known == nil && !decoded.whole && !a.searched {
		a.searched = true
		known, err := a.log.ColumnsBefore(a.table)
		if err != nil {
			return &Problem{ReasonKeyChange, "an update changes the key, and what a whole row has cannot be looked up: " + err.Error(), false}
		}
		a.known = Columns{Table: a.table, Known: known}
	}
	columns, p := decoded.wholeRow(l, a.known.Known)
	if p != nil {
		return p
	}
	a.remove(into, decoded.Old)
	a.upsert(into, decoded.Now, columns)
	return nil
}

// commit ends the open transaction: its parts get their positions, and what of them is wanted and has not passed is to
// be delivered.
func (a *Assembler) commit() error {
	open := a.open
	if p := a.parts.check(open.TS, a.before); p != nil {
		return a.log.Stop(*p)
	}
	for i := range a.parts {
		if stop := a.parts[i].stop; stop != nil && a.spec.Start.Less(RowsAt(a.parts.TS(i, open.TS))) {
			return stop
		}
	}
	for i := range a.parts {
		a.finish(&a.parts[i], a.parts.TS(i, open.TS))
	}
	a.last, a.newest, a.before, a.parts = open.Position(), open, open.TS, nil
	if len(a.ready) == 0 {
		if a.silent++; a.silent >= progressEvery {
			a.TellProgress()
		}
	}
	return nil
}

// finish makes what is wanted of a part ready.
func (a *Assembler) finish(p *part, ts uint64) {
	var first uint64
	if len(a.parts) > 1 {
		first = a.parts.TS(0, a.open.TS)
	}
	// The trigger records sync points, so it has to see where a transaction of several parts ends.
	closes := a.spec.Trigger && first != 0 && p.ddl == nil
	if at := RowsAt(ts); (len(p.changes) > 0 || closes) && a.spec.Start.Less(at) {
		a.ready = append(a.ready, dispatcher.Transaction{Position: at, CommitTimeMS: a.open.CommitTimeMS(), Changes: p.changes, FirstTS: first})
	}
	if p.ddl == nil || !a.spec.Start.Less(EventAt(ts)) {
		return
	}
	if a.spec.Trigger || p.ddl.What.Concerns(a.table) {
		a.ready = append(a.ready, dispatcher.Transaction{Position: EventAt(ts), CommitTimeMS: a.open.CommitTimeMS(), Event: p.ddl.Event(), FirstTS: first})
	}
}

// TellProgress makes a transaction without changes ready, if there is progress to tell.
func (a *Assembler) TellProgress() bool {
	if !a.delivered.Less(a.last) {
		return false
	}
	a.ready = append(a.ready, dispatcher.Transaction{Position: a.last, CommitTimeMS: a.newest.CommitTimeMS()})
	return true
}

// Passed notes that the log holds nothing up to a ts that was not taken.
func (a *Assembler) Passed(ts uint64) {
	if at := RowsAt(ts); a.last.Less(at) {
		a.last = at
	}
}

// Last is the position of the newest complete transaction, or where reading began.
func (a *Assembler) Last() fsm.Position { return a.last }

// Again returns an assembler that goes on behind the newest complete transaction, when the lines after it have to be
// given again. Nothing may be ready.
func (a *Assembler) Again() *Assembler {
	spec := a.spec
	if spec.Start.Less(a.last) {
		spec.Start = EventAt(a.last.TS)
	}
	b := NewAssembler(spec, a.log)
	b.delivered, b.last, b.newest, b.silent, b.known = a.delivered, a.last, a.newest, a.silent, a.known
	return b
}

// Start is where the assembler began, or goes on.
func (a *Assembler) Start() fsm.Position { return a.spec.Start }
