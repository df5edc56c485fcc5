package dispatcher

import (
	"context"
	"time"

	"github.com/weir-project/weir/fsm"
)

// SourceSpec says what one dispatcher reads.
type SourceSpec struct {
	// URI names the source as the changefeed gives it, for example "wal2json:/var/log/shop.ndjson".
	URI string
	// Cluster and Changefeed say for whom the source is read, for sources that keep something for each changefeed.
	Cluster, Changefeed string
	// Table is the table's name at the source, Span its key range. Its reader delivers the rows of the span, and the
	// schema changes that concern the table, under its old or its new name.
	Table TableName
	Span  fsm.Span
	// Trigger: deliver the schema changes of all tables, and no rows. Table and Span are not used then.
	Trigger bool
	// Start is where to begin: the first transaction delivered is the first one after it. Any position will do, also one
	// between the rows and the schema change of one ts.
	Start fsm.Position
	// Written: the sink has all rows of the span up to it, which may lie beyond Start. They need not be delivered again;
	// the schema changes must be.
	Written fsm.Position
	// Lease, unless nil, lets a source check that the dispatcher is still current before it creates anything lasting.
	Lease Lease
}

// Lease is a node's permission to act; [fence.Gate] implements it.
type Lease interface {
	// WaitOpen returns as soon as the lease is valid, and fails if it never will be again.
	WaitOpen(ctx context.Context) (opening uint64, err error)
}

// Source opens readers of change streams. Implementations must be safe for concurrent use.
type Source interface {
	// Open starts reading at spec.Start. An error that is a *StopError says that the dispatcher cannot run with this
	// input; any other error may heal and is retried through the scheduler.
	Open(ctx context.Context, spec SourceSpec) (Reader, error)
}

// Reader delivers the transactions of one span in commit order, and its schema changes where they stand among them. It is used by one goroutine at a time.
type Reader interface {
	// Next returns the next transaction. It blocks until there is one, and returns a Transaction without changes now and
	// then so that progress is seen over silent spans. When a source with an end has reached it, Next returns io.EOF
	// (every time), after a transaction that carries the last position; the dispatcher then stays, idle. A *StopError
	// names data that this dispatcher cannot replicate: nothing of it has been skipped.
	Next(ctx context.Context) (Transaction, error)
	// Close releases what the reader holds; no Next may be running.
	Close() error
}

// Releaser is a [Reader] whose source keeps its log until it is told that nobody needs it. Only the reader of a
// changefeed's trigger is told.
type Releaser interface {
	// Release says that the whole changefeed is downstream up to a position, and will not be read again at or before it
	// unless it is set back by force. Positions come in order, now and then, while Next may be running. An error is
	// logged; the next call makes up for it.
	Release(ctx context.Context, at fsm.Position) error
}

// Copier is a [Reader] that may begin with an initial copy. Without this interface a copy is noticed only at its first
// rows, so the changefeed looks healthy while the copy waits for a snapshot or a lock.
type Copier interface {
	// Copying reports whether the reader begins with a copy. It is called once, before the first Next. The copy ends
	// with the first transaction that is not marked Copied.
	Copying() bool
}

// SilenceReporter is a [Reader] that can tell an unresponsive source from an idle one.
type SilenceReporter interface {
	// Silence is how long the source has not responded to keepalives. It must not block, and is called concurrently
	// with the other methods, also after Close.
	Silence() time.Duration
}

// MissingTableReporter is a [Reader] that can tell a table that does not exist, perhaps a misspelled one, from an idle one.
type MissingTableReporter interface {
	// TableMissing must not block, and is called concurrently with the other methods, also after Close.
	TableMissing() bool
}

// StopError stops a dispatcher for a reason that repeating does not heal at once: a malformed line, a schema change that
// cannot be expressed at the sink. It reaches users, so Reason is stable and Text says what, where, and what to do.
type StopError struct {
	Reason string
	Text   string
	// MayHeal: somebody may mend it while the changefeed goes on, so the dispatcher is placed again, after a while.
	MayHeal bool
}

// Error is the text with its reason.
func (e *StopError) Error() string { return e.Reason + ": " + e.Text }

// GapError is returned by [Source.Open] when the source has discarded its log at the start position. If the sink has
// everything up to Earliest, the dispatcher opens the source there; otherwise it stops with Err.
type GapError struct {
	// Earliest is the lowest start position that the source accepts.
	Earliest fsm.Position
	Err      error
}

// Error returns the text of Err.
func (e *GapError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *GapError) Unwrap() error { return e.Err }
