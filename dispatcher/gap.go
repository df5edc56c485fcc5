package dispatcher

import (
	"context"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// Reasons of a [Gap] that sinks and the runtime share.
const (
	// ReasonSinkHasRows means that the sink's table has rows that did not come from the source's table. The table is left alone until a
	// migration step has [schema.CopyReplace] or [schema.CopyMerge].
	ReasonSinkHasRows = "SINK_HAS_ROWS"
	// ReasonCopyNeeded means that the sink's table is outdated and must be copied again. The barrier that starts the copy has
	// yet to be requested.
	ReasonCopyNeeded = "COPY_NEEDED"
	// ReasonCopyDeferred means that the barrier that starts the copy is in the source's log, and the dispatcher has yet to
	// reach it.
	ReasonCopyDeferred = "COPY_DEFERRED"
)

// Gap is a key range that is incomplete at the sink. The sink stores its gaps together with its rows, so they survive a move or
// a crash of the dispatcher.
//
// A gap without a reason is being copied, and its span's position does not advance until the copy is done. A gap with a reason
// is skipped: the dispatcher advances but discards the span's rows. That lasts until a barrier resets the table, which opens
// a gap without a reason.
type Gap struct {
	Span fsm.Span
	// After is the source's cursor: the rows up to it have been copied. It is opaque text, and empty at the beginning. It
	// stays valid for any part of the range.
	After string
	// Rows counts the rows that have been copied, for progress reports only.
	Rows           uint64
	Reason, Detail string
	// StaleSinceMS is the Unix time in milliseconds since which the replica's rows in the range have not been updated. It is 0
	// if the range has no old rows. Only a [CopyStager] stores it and Staging.
	StaleSinceMS int64
	Staging      Staging
}

// CopyProgress updates a table's gaps. It replaces whatever is recorded for Gap.Span, which lies within the writer's span.
type CopyProgress struct {
	Gap Gap
	// Done removes the gap instead.
	Done bool
	// ReadUpTo is set only with Done. A copy reads the table later than the span's position, so the copied rows may contain
	// changes up to this ts. Until the span has reached it, the table holds a mix of older and newer rows, and a sink must not
	// record an earlier sync point. It is 0 if the source knows no such bound.
	ReadUpTo uint64
	// Table, unless nil, defines the table, so that the sink can create it even if it has no rows.
	Table *schema.Table
	// Total estimates the final Gap.Rows; 0 if unknown. Sinks ignore it.
	Total uint64
}

// ChangeStream passes changes that do not fit in memory to yield, chunk by chunk, and stops at its first error. It can be
// called again for a retry. A chunk is valid only during the call. While the source is reading only rows of other spans, it
// yields empty chunks, which let the sink keep its transaction from timing out.
type ChangeStream func(yield func([]Change) error) error

// CopyTracker is a [SpanWriter] that records the gaps of its table, so that a copy survives its dispatcher and a table that
// cannot be replicated stops no other. All of this applies only with [SinkSpec.TrackCopies].
//
//   - The first claim of a table that starts at stage none opens a gap over the whole table. Its reason is
//     [ReasonSinkHasRows] if the table has foreign rows, and [ReasonCopyNeeded] if the table is an earlier replica.
//   - WriteDDL applies a [schema.KindMigration]. It resets a table if the step needs a copy, the table has gaps, or the
//     actions cannot be applied: the table gets the step's definition, no rows, and a gap without a reason. If that fails
//     permanently too, the gap gets the failure's reason. No table's failure fails the barrier. A [CopyStager] postpones the
//     change of the table until the copy is complete.
//   - WriteDDL succeeds without a record for a sync point at which one of [DDL.Tables] has a gap.
//   - Write stores [Batch.Copy]. A batch without changes succeeds whatever the state of the table.
type CopyTracker interface {
	// Gaps returns the gaps within the writer's span, in key order. It is called after a claim and changes nothing.
	Gaps(ctx context.Context) ([]Gap, error)
}

// CopySource is a [Source] that can copy any part of a table at any position.
type CopySource interface {
	// TracksCopies reports whether the source can do so for this changefeed. It is called before the claim, so
	// spec.Written is unset.
	TracksCopies(ctx context.Context, spec SourceSpec) (bool, error)
}

// CopyRequester is a [Reader] that can append a barrier to its log that resets its table.
type CopyRequester interface {
	// RequestCopy is called when the span is about to be skipped because of cause. If a new copy would remove that cause, it
	// appends such a barrier and returns true. It may be called concurrently with Next.
	RequestCopy(ctx context.Context, cause *StopError) (requested bool, err error)
}

// TableError is a reader's permanent error that concerns only its table. With [SourceSpec.Tracked] it skips the span
// instead of failing the changefeed.
type TableError struct{ Stop *StopError }

// Error returns the text of Stop.
func (e *TableError) Error() string { return e.Stop.Error() }

// Unwrap returns Stop.
func (e *TableError) Unwrap() error { return e.Stop }
