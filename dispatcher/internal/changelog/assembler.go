package changelog

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Every dispatcher has its own reader of the log, and a reader can start at any position, even inside a transaction. All of
// them must give each row and each schema change the same position, without talking to each other. Otherwise they would
// wait at different barriers.
//
// A transaction has only one WAL position, but it can alternate between rows and schema changes. The assembler therefore
// splits it into parts, each of which ends with a schema change or with the commit, and counts their positions back from
// the transaction's ts:
//
//	B  rows  ALTER  rows  ALTER  rows  C
//	   [ ts-2    ]  [ ts-1    ]  [ ts  ]
//
//  1. At a B line, the list of parts is empty.
//  2. A row line starts a new part if the last one has ended. That holds for a row of any table, so the split depends only
//     on the log. The row is kept only if it is in the reader's span.
//  3. A schema change ends the current part, unless it merely continues the statement that ended the previous one.
//  4. At the C line, the number of parts is known, and with it their positions. The parts after the reader's start are
//     queued.
//
// Nothing of a transaction is delivered before its C line, so a truncated log never yields half of one. For the same
// reason, an error in a transaction that may contain the start is deferred until the commit. It may lie in a part that the
// dispatcher has already passed, for example after an administrator has applied it by hand.

// Log is the input of an [Assembler]. The current line is the one last passed to [Assembler.Add].
type Log interface {
	// Stop returns the error for a problem at the current line.
	Stop(p Problem) *dispatcher.StopError
	// Offset returns the offset of the current line, for Columns.Until.
	Offset() int64
	// ColumnsBefore returns the table's columns just before the current line, or nil if they are unknown.
	ColumnsBefore(table fsm.TableRef) ([]string, error)
}

// progressEvery is the number of consecutive transactions without changes for the span after which progress is emitted.
const progressEvery = 1000

// Assembler turns log lines into the transactions of one span, or into the schema changes of all tables. The caller adds
// the lines in order, beginning with a B line at or before the start position, and takes the ready transactions after each
// line.
type Assembler struct {
	spec  dispatcher.SourceSpec
	table fsm.TableRef
	log   Log

	open      *Transaction
	parts     Parts                    // of the open transaction
	prevTS    uint64                   // ts of the previous transaction; 0 if unknown
	ready     []dispatcher.Transaction // not yet delivered
	delivered fsm.Position             // of the last delivered transaction, or the start
	last      fsm.Position             // of the newest complete transaction
	newest    *Transaction             // the newest complete transaction, if any
	emptyTxns int                      // complete transactions since the last delivery
	known     Columns                  // the table's current columns
	searched  bool                     // Log.ColumnsBefore was tried
}

// NewAssembler returns an assembler that begins at spec.Start.
func NewAssembler(spec dispatcher.SourceSpec, log Log) *Assembler {
	return &Assembler{
		spec: spec, table: spec.Table.Ref(), log: log, delivered: spec.Start, last: spec.Start, known: Columns{Table: spec.Table.Ref()},
	}
}

// Ready reports whether Deliver has a transaction to return.
func (a *Assembler) Ready() bool { return len(a.ready) > 0 }

// Deliver removes and returns the next ready transaction.
func (a *Assembler) Deliver() dispatcher.Transaction {
	tx := a.ready[0]
	a.ready = a.ready[1:]
	a.delivered, a.emptyTxns = tx.Position, 0
	return tx
}

// Add processes a line. open is its transaction, or nil outside a transaction.
func (a *Assembler) Add(l *Line, open *Transaction) error {
	a.open = open
	switch {
	case l.Action == "B":
		a.parts = nil
		return nil
	case a.beforeStart(l):
		if l.Action == "C" {
			a.prevTS = open.TS
		}
		return nil
	case l.Action == "C":
		return a.commit()
	case l.Action == actionOmitted && a.Wants(l):
		return a.log.Stop(omittedChange(l))
	}
	if c := SchemaChange(l); c != nil {
		return a.addSchemaChange(l, c)
	}
	return a.addRow(l)
}

// beforeStart reports whether the line is at or before the start position. It is false for all lines of a transaction that
// contains the start, because the positions of its parts are known only at commit.
func (a *Assembler) beforeStart(l *Line) bool {
	if a.open != nil {
		return !a.spec.Start.Less(EventAt(a.open.TS))
	}
	ts, err := ParseLSN(l.LSN) // a message outside of any transaction
	return err == nil && ts <= a.spec.Start.TS
}

// mayContainStart reports whether the start position may lie inside the open transaction.
func (a *Assembler) mayContainStart() bool {
	return a.spec.Start != (fsm.Position{}) && a.open.TS-a.spec.Start.TS < MaxParts
}

// addSchemaChange ends the current part with c and updates the known columns.
func (a *Assembler) addSchemaChange(l *Line, c *Change) error {
	wanted := a.spec.Trigger || c.Parsed.Concerns(a.table)
	if l.Action == "M" && !l.InTransaction() {
		if wanted {
			return a.log.Stop(*nonTransactionalDDL(c, a.last.TS))
		}
		return nil
	}
	a.parts.Add(c)
	if !wanted && c.Parsed.SchemaAssumed && c.Parsed.Tables[0].Name == a.table.Name {
		return a.reject(ambiguousSchema(c, a.table), &a.parts[len(a.parts)-1])
	}
	if c.Parsed.Concerns(a.table) {
		a.known.Changed(&c.Parsed, a.log.Offset())
		a.searched = false
	}
	return nil
}

// Wants reports whether the columns of a row line must be decoded.
func (a *Assembler) Wants(l *Line) bool { return !a.spec.Trigger && l.IsOf(a.spec.Table) }

// addRow adds a row line's changes within the span to the current part.
func (a *Assembler) addRow(l *Line) error {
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

// reject returns the error for a problem. If the part may turn out to lie before the start, it stores the error in the part
// instead, and commit decides.
func (a *Assembler) reject(p *Problem, part *part) error {
	stop := a.log.Stop(*p)
	if !a.mayContainStart() {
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
		a.upsert(into, decoded.Now, decoded.Columns, false)
	case l.Action == "D":
		a.remove(into, decoded.Old)
	case decoded.Old.same(decoded.Now):
		a.upsert(into, decoded.Now, decoded.upsertColumns(), true)
	default:
		return a.changeKey(l, &decoded, into)
	}
	return nil
}

func (a *Assembler) upsert(into *part, k Key, columns []dispatcher.Column, update bool) {
	if a.spec.Span.Contains(k.Bytes) {
		into.changes = append(into.changes, dispatcher.Change{
			Op: dispatcher.OpUpsert, Table: a.spec.Table, Key: k.Bytes, PK: k.Columns, Columns: columns, Update: update,
		})
	}
}

func (a *Assembler) remove(into *part, k Key) {
	if a.spec.Span.Contains(k.Bytes) {
		into.changes = append(into.changes, dispatcher.Change{Op: dispatcher.OpDelete, Table: a.spec.Table, Key: k.Bytes, PK: k.Columns})
	}
}

// changeKey turns an update of the primary key into a delete and an upsert, which may belong to different spans. The
// readers of both spans check that the line has the whole row, so that the old span does not delete a row that the new one
// cannot write.
func (a *Assembler) changeKey(l *Line, decoded *Row, into *part) *Problem {
	if !a.spec.Span.Contains(decoded.Old.Bytes) && !a.spec.Span.Contains(decoded.Now.Bytes) {
		return nil
	}
	if a.known.Known == nil && !decoded.fullIdentity && !a.searched {
		a.searched = true
		known, err := a.log.ColumnsBefore(a.table)
		if err != nil {
			return &Problem{Reason: ReasonKeyChange, Text: fmt.Sprintf("an update changes the key, and the table's columns cannot be determined: %s", err.Error())}
		}
		a.known = Columns{Table: a.table, Known: known}
	}
	columns, p := decoded.fullRow(l, a.known.Known)
	if p != nil {
		return p
	}
	a.remove(into, decoded.Old)
	a.upsert(into, decoded.Now, columns, false)
	return nil
}

// commit assigns positions to the parts of the open transaction, and queues the relevant ones that follow the start.
func (a *Assembler) commit() error {
	open := a.open
	if p := a.parts.check(open.TS, a.prevTS); p != nil {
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
	a.last = open.Position()
	a.newest = open
	a.prevTS = open.TS
	a.parts = nil
	if len(a.ready) == 0 {
		a.emptyTxns++
		if a.emptyTxns >= progressEvery {
			a.EmitProgress()
		}
	}
	return nil
}

// finish queues a part's rows and schema change, if this reader needs them.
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
	if a.spec.Trigger || p.ddl.Parsed.Concerns(a.table) {
		a.ready = append(a.ready, dispatcher.Transaction{
			Position: EventAt(ts), CommitTimeMS: a.open.CommitTimeMS(), Event: p.ddl.Event(), FirstTS: first,
		})
	}
}

// EmitProgress queues an empty transaction if the position has advanced since the last delivery, and reports whether it did.
func (a *Assembler) EmitProgress() bool {
	if !a.delivered.Less(a.last) {
		return false
	}
	a.ready = append(a.ready, dispatcher.Transaction{Position: a.last, CommitTimeMS: a.newest.CommitTimeMS()})
	return true
}

// AdvanceTo records that every line up to ts has been added.
func (a *Assembler) AdvanceTo(ts uint64) {
	if at := RowsAt(ts); a.last.Less(at) {
		a.last = at
	}
}

// Last returns the position of the newest complete transaction, or the start.
func (a *Assembler) Last() fsm.Position { return a.last }

// Restart returns a new assembler that continues after the newest complete transaction. It is for a caller that switches to
// another stream, and so must add the open transaction again. No transaction may be ready.
func (a *Assembler) Restart() *Assembler {
	spec := a.spec
	if spec.Start.Less(a.last) {
		spec.Start = EventAt(a.last.TS)
	}
	b := NewAssembler(spec, a.log)
	b.delivered, b.last, b.newest, b.emptyTxns, b.known = a.delivered, a.last, a.newest, a.emptyTxns, a.known
	return b
}

// Start returns the position at which the assembler started or restarted.
func (a *Assembler) Start() fsm.Position { return a.spec.Start }
