package dispatcher

import (
	"context"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// SourceSpec describes the span that one dispatcher reads.
type SourceSpec struct {
	// URI is the changefeed's source URI, for example "wal2json:/var/log/shop.ndjson".
	URI string
	// Cluster and Changefeed identify the consumer, for sources with per-changefeed state such as a replication slot.
	Cluster, Changefeed string
	// Table is the table's name at the source, Span its key range. Its reader delivers the rows of the span, and the
	// schema changes that concern the table, under its old or its new name. The runtime discards changes whose
	// [Change.Key] is outside the span, and passes over events whose [Event.Spec] does not concern the table.
	Table TableName
	Span  fsm.Span
	// SourceID is the table's id at the source, or zero if the cluster does not know it. The reader must read no other table, even if
	// that has the name.
	SourceID fsm.SourceID
	// Trigger requests the schema changes of all tables, and no rows. Table and Span are then unused. The trigger passes over
	// the events in which it takes no part; see [fsm.BarrierSpec.TriggerTakesPart].
	Trigger bool
	// Start is the exclusive start position. Any position is valid, including one between the rows and the schema change of
	// one ts.
	Start fsm.Position
	// Written is the sink's resume position, which may be after Start. The reader may skip the rows up to it, but must
	// deliver the schema changes.
	Written fsm.Position
	// Replay is set if the sink has lost changes, and Start is the position that it has gone back to. The source must then
	// deliver its log from Start on, even if it begins with a copy. The rows that the sink has kept are as old as Start, and
	// would otherwise miss the changes since.
	Replay bool
	// Lease, unless nil, lets a source check that the dispatcher is still current before it creates anything lasting.
	Lease Lease
	// Tracked is set if [CopySource.TracksCopies] returned true.
	Tracked *Tracked
	// Timeline is the result of [CopySource.Timeline], if that was called. The reader must read no other timeline.
	Timeline Timeline
	// Money, unless nil, says how the sink stores PostgreSQL's type money.
	Money MoneyScaler
}

// Tracked says which parts of a span the sink lacks. Without it, a reader copies the whole span if its start position
// has the stage none. With it, the reader copies exactly the gaps. If one of them has a reason, the span is skipped, and the
// reader delivers no rows at all.
type Tracked struct{ Gaps []Gap }

// Lease tells a source whether its node may still act. The node's fence.Gate implements it.
type Lease interface {
	// WaitOpen returns as soon as the lease is valid, and fails if it never will be again.
	WaitOpen(ctx context.Context) (opening uint64, err error)
}

// Source opens readers of change streams. Implementations must be safe for concurrent use.
type Source interface {
	// Open starts reading after spec.Start. A *StopError means that the dispatcher cannot run with this input. Any other
	// error is treated as transient, and the scheduler places the dispatcher again.
	Open(ctx context.Context, spec SourceSpec) (Reader, error)
}

// LockProber is a [Source] that reads PostgreSQL databases. A sink that holds an advisory lock can ask it whether the source
// is the same database. A Source that wraps such a source must forward the method, or the sink cannot check.
type LockProber interface {
	// IsLocked reports whether a session holds the exclusive advisory lock with the key in the database that uri names.
	IsLocked(ctx context.Context, uri string, key int64) (bool, error)
}

// Reader delivers the transactions and schema changes of one span in commit order. It is used by one goroutine at a time.
type Reader interface {
	// Next blocks until the next transaction is available. It should periodically return an empty Transaction, so that idle
	// spans advance. At the end of a finite source it returns a transaction with the final position, and then io.EOF on
	// every call; the dispatcher stays idle. Data that cannot be replicated must cause a *StopError and must not be skipped.
	Next(ctx context.Context) (Transaction, error)
	// Close releases the reader's resources. It must not be called concurrently with Next.
	Close() error
}

// Releaser is a [Reader] whose source retains its log until it is released. Release is called only on the reader of a
// changefeed's trigger.
type Releaser interface {
	// Release reports the changefeed's watermark. The log up to it will not be read again, except after a forced rewind.
	// Calls are periodic, in position order, and may be concurrent with Next. An error is only logged, because the next call
	// supersedes the failed one.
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

// StopError stops a dispatcher for an error that an immediate retry cannot fix, such as a malformed log line or an
// unsupported schema change. It is shown to users.
type StopError struct {
	// Reason is a stable code, and Text says what has happened and where.
	Reason string
	Text   string
	// Cause optionally says why. NextStep optionally says what to do, and Statement is an SQL statement that does it.
	Cause, NextStep, Statement string
	// MayHeal marks an error that can be fixed while the changefeed runs. The dispatcher is placed again after a backoff.
	MayHeal bool
}

// Error returns the reason code, the text and the next step.
func (e *StopError) Error() string { return e.Reason + ": " + e.Parts().Line() }

// Parts returns the text and the next step.
func (e *StopError) Parts() session.Explanation {
	return advice.Message{Summary: e.Text, Cause: e.Cause, NextStep: e.NextStep, Statement: e.Statement}
}

// NewStopError returns a [StopError] with the given parts.
func NewStopError(reason string, parts session.Explanation) *StopError {
	return &StopError{Reason: reason, Text: parts.Summary, Cause: parts.Cause, NextStep: parts.NextStep, Statement: parts.Statement}
}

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
