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
	// if the range has no old rows. Only a [ReplicaWriter] stores it and Staging.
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

// CopySource is a [Source] that can copy any part of a table at any position, and can follow a failover.
type CopySource interface {
	// TracksCopies reports whether the source can copy in that way for this changefeed. It is called before the claim, so
	// spec.Written is unset.
	TracksCopies(ctx context.Context, spec SourceSpec) (bool, error)
	// RequestSwap ends a staged copy. It appends a migration to the log that has each table's current definition, and changes nothing.
	RequestSwap(ctx context.Context, spec SourceSpec, tables []TableName) error
	// Timeline returns the current timeline, or nil if the changefeed cannot follow a failover. It is called before the claim,
	// and only if the writer is a [ReplicaWriter]. All readers of the placement get the result in [SourceSpec.Timeline].
	Timeline(ctx context.Context, spec SourceSpec) (Timeline, error)
	// NoteReadUpTo durably raises the changefeed's bound to ts, and waits for the sync point that is being written, if any. It and
	// UnlessReadPast serve the sync points of a sink without [SinkProperties.TracksCopies], which cannot store a [CopyProgress.ReadUpTo].
	NoteReadUpTo(ctx context.Context, spec SourceSpec, ts uint64) error
	// UnlessReadPast calls write, unless that bound is beyond ts. The bound holds only for one schedule of sync points, so if schedule is
	// not that of the previous call, it is first raised to the end of the log. After an error, write has not been called.
	UnlessReadPast(ctx context.Context, spec SourceSpec, schedule string, ts uint64, write func(context.Context)) error
}

// TableReader is a [Reader] that can reach its table at the source. Its methods may be called concurrently with Next.
type TableReader interface {
	// RequestCopy is called when the span is about to be skipped because of cause. If a new copy would remove that cause, it
	// appends a barrier to its log that resets the table, and returns true.
	RequestCopy(ctx context.Context, cause *StopError) (requested bool, err error)
	// EnumLabels returns the current labels in order, by the name of each column that holds an enum. A sink with enums of its own
	// uses them to add new labels.
	EnumLabels(ctx context.Context) (map[string][]string, error)
}

// TableError is a reader's permanent error that concerns only its table. With [SourceSpec.Tracked] it skips the span
// instead of failing the changefeed.
type TableError struct{ Stop *StopError }

// Error returns the text of Stop.
func (e *TableError) Error() string { return e.Stop.Error() }

// Unwrap returns Stop.
func (e *TableError) Unwrap() error { return e.Stop }
