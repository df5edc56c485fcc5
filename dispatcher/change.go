package dispatcher

import (
	"context"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Value is a lossless column value. Numbers keep their decimal text.
type Value struct {
	Kind Kind
	// Text holds the value for KindNumber (decimal text as in the log), KindText (any other type in its text form) and
	// KindBytes (raw bytes); it is "true" or "false" for KindBool and empty for KindNull.
	Text string
}

// Kind determines how Value.Text is interpreted.
type Kind uint8

// The kinds of values.
const (
	KindNull Kind = iota + 1
	KindBool
	KindNumber
	KindText
	KindBytes
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case KindNull:
		return "null"
	case KindBool:
		return "bool"
	case KindNumber:
		return "number"
	case KindText:
		return "text"
	case KindBytes:
		return "bytes"
	default:
		return "unset"
	}
}

// Column is a column of a row change: its name, its type as the source declares it, and its value.
type Column struct {
	Name, Type string
	Value      Value
}

// TableName is a table's name at the source or the sink.
type TableName struct{ Schema, Name string }

// Ref converts the name to an fsm.TableRef. The schema defaults to public.
func (t TableName) Ref() fsm.TableRef {
	if t.Schema == "" {
		return fsm.TableRef{Schema: "public", Name: t.Name}
	}
	return fsm.TableRef(t)
}

// String returns schema.name.
func (t TableName) String() string {
	if t.Schema == "" {
		return t.Name
	}
	return t.Schema + "." + t.Name
}

// Op is the operation of a Change.
type Op uint8

// Row operations. A primary key update arrives as an OpDelete of the old key followed by an OpUpsert of the new one. Each is
// filtered by its own key, so the two may belong to different spans.
const (
	OpUpsert Op = iota + 1
	OpDelete
)

// String returns the name of the operation.
func (o Op) String() string {
	switch o {
	case OpUpsert:
		return "upsert"
	case OpDelete:
		return "delete"
	default:
		return "unset"
	}
}

// Change is a change to one row.
type Change struct {
	Op Op
	// Table is the name at the source when the change was made.
	Table TableName
	// Key is the order-preserving encoding of the primary key, from package keycode. It determines which span owns the row,
	// and only that span's writer receives the change.
	Key string
	// PK holds the primary key columns, in key order, that identify the row downstream.
	PK []Column
	// Columns holds the columns to set, including the key. An upsert leaves the other columns of an existing row unchanged.
	// It is empty for OpDelete.
	Columns []Column
	// Update marks an upsert of a row that already existed at the source, which may omit unchanged columns.
	Update bool
	// ReadUpTo is not zero if the source has completed the change by a query, whose result may be as new as this ts. As with
	// [CopyProgress.ReadUpTo], a sink must not record an earlier sync point.
	ReadUpTo uint64
}

// Transaction is one span's view of a source transaction, or of a part of one. It holds rows, one schema change, or neither
// (progress only). Every change of the span up to Position is in this or an earlier Transaction.
//
// The ts of a position is an offset in the source's log. A source transaction without schema changes becomes one Transaction at
// its ts. Any other is split after each schema change, because each change is a barrier and needs a position of its own. The
// last part has the transaction's ts, and the earlier parts count down from it. All readers of a log must number the parts
// identically.
type Transaction struct {
	// Position is the span's position once the transaction is written: its ts with stage rows, or with stage ddl for a
	// schema change.
	Position fsm.Position
	// CommitTimeMS is the source's commit time in Unix milliseconds, or 0 if unknown. It is used only to compute lag.
	CommitTimeMS int64
	Changes      []Change
	// More replaces Changes in a transaction that is too large for memory; see [ChangeStream]. It needs
	// [SourceSpec.Tracked], and is not called after the reader is closed.
	More func(ctx context.Context, yield func([]Change) error) error
	// Event is set for a schema change, and Changes is then empty. Events and rows are delivered in source order.
	Event *Event
	// Copied marks a chunk of a copy. Position stays at the start position until the copy is complete, so a reader that
	// restarts there repeats the whole copy, unless it reports its progress in Copy.
	Copied bool
	Copy   *CopyProgress
	// Raw replaces Changes in a page of a copy, and needs Copy; see [RawPageReader].
	Raw *RawPage
	// FirstTS is the ts of the first part if the source transaction has several, else 0. A source that sets it must
	// deliver the last part to the trigger, as progress if that part has no schema change.
	FirstTS uint64
}

// missingAt reports whether a sink with the given resume position still needs the transaction.
func (t *Transaction) missingAt(at fsm.Position) bool {
	return at.Less(t.Position) || (t.Copied && at == t.Position) || t.Copy != nil
}

// endsBatch reports whether the transaction must end its batch.
func (t *Transaction) endsBatch() bool { return t.More != nil || t.Copy != nil }

// stream binds More to a sink call, and counts its rows.
func (t *Transaction) stream(ctx context.Context, rows *int) ChangeStream {
	if t.More == nil {
		return nil
	}
	return func(yield func([]Change) error) error {
		*rows = 0
		return t.More(ctx, func(chunk []Change) error {
			*rows += len(chunk)
			return yield(chunk)
		})
	}
}

// rowCount leaves out the rows of More.
func (t *Transaction) rowCount() int { return len(t.Changes) + t.Raw.rowCount() }

func (t *Transaction) hasNoWrites() bool { return len(t.Changes) == 0 && !t.endsBatch() }

// The approximate sizes of the structs in a transaction.
const transactionBytes, changeBytes, columnBytes = 128, 128, 56

// memory estimates the bytes that the transaction occupies.
func (t *Transaction) memory() int {
	n := transactionBytes
	if t.Raw != nil {
		n += cap(t.Raw.Text) + cap(t.Raw.Binary)
	}
	for i := range t.Changes {
		c := &t.Changes[i]
		n += changeBytes + columnBytes*(len(c.Columns)+len(c.PK))
		for j := range c.Columns {
			n += len(c.Columns[j].Value.Text)
		}
	}
	return n
}

// Event is a DDL event of the source. It must depend only on the log, so that all readers deliver identical events.
type Event struct {
	// Statement is the DDL text from the source.
	Statement string
	// Change is the parsed statement. It is never [schema.KindNothing].
	Change schema.Change
	// Spec describes the event's barrier to the state machine, and selects the dispatchers that wait at it.
	Spec fsm.BarrierSpec
}
