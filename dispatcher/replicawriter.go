package dispatcher

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// ReplicaWriter is a [SpanWriter] that keeps Weir's own records beside the rows, as those of all built-in sinks do. The records let a
// copy survive its dispatcher, keep a failed table from stopping the others, and show when the sink or the source has gone back in
// time. Most custom sinks need none of this; see [CopyResumer].
//
// # Gaps
//
// The following applies only with [SinkSpec.TrackCopies].
//
//   - The first claim of a table that starts at stage none opens a gap over the whole table. Its reason is
//     [ReasonSinkHasRows] if the table has foreign rows, and [ReasonCopyNeeded] if the table is an earlier replica.
//   - WriteDDL applies a migration. It resets a table if the step needs a copy, the table has gaps, or the actions cannot be
//     applied: the table gets the step's definition, no rows, and a gap without a reason. If that fails permanently too, the gap
//     gets the failure's reason. No table's failure fails the barrier. A writer that stages copies postpones the change of the
//     table until the copy is complete.
//   - WriteDDL succeeds without a record for a sync point at which one of [DDL.Tables] has a gap.
//   - Write stores [Batch.Copy]. A batch without changes succeeds whatever the state of the table.
//
// # Lost commits
//
// Write and WriteDDL must fail if the sink lacks one of the writer's earlier writes, or the schema change at [Batch.SchemaChange].
// That error must not be a [StopError], so that the dispatcher claims again and replays what was lost.
//
// A sink is identified by the claim of the changefeed's trigger. The database in which the trigger has first claimed is the
// sink of that run, and is said to have the run's identity.
type ReplicaWriter interface {
	SpanWriter
	HoldReporter

	// KeepTimeline is called before the first claim, if the source has a timeline. Each claim must then pass the marks that it
	// replaces to Inherit. Each claim and write must store Mark atomically with its position, and must not call it before
	// [Batch.More] has ended.
	KeepTimeline(timeline Timeline)
	// StageCopies is called before the first claim, with [SinkSpec.TrackCopies]. The writer may then keep a table's old rows
	// readable while the table is copied again; see [Staging].
	StageCopies()

	// Resume replaces Claim. If the sink lacks positions of want, it returns and keeps the sink's own position. It fails with
	// [ReasonSinkReplaced] if the sink must have the run's identity and does not, and with [ReasonSinkDiverged] if the sink is
	// from before want.Origin.
	Resume(ctx context.Context, token Token, want Acknowledged, allow func() error) (Resumed, error)
	// Probe fails if the sink lacks a write since the last claim. It reports whether the sink has the run's identity, and
	// changes nothing.
	Probe(ctx context.Context) (identified bool, err error)
	// History returns what the sink has recorded after a position. It is called after a claim and changes nothing. It lets a
	// changefeed continue after the control plane was restored from a backup that is older than the source's retained log.
	History(ctx context.Context, after fsm.Position) (History, error)
	// Gaps returns the gaps within the writer's span, in key order. It is called after a claim and changes nothing.
	Gaps(ctx context.Context) ([]Gap, error)
	// ReadyToSwap returns nothing unless all gaps of the writer's table are filled. It then returns that table, and any others
	// that have to be swapped at the same barrier.
	ReadyToSwap(ctx context.Context) ([]TableName, error)
	// CanSplit is called after a successful write. If it returns false, the span is not split automatically. A table cannot have
	// several spans if the sink treats two keys as equal although their encodings differ, as a case-insensitive collation does.
	// The two keys could then fall into different spans, whose dispatchers would write the same row.
	CanSplit() bool
}

// asReplica returns the writer if it is a [ReplicaWriter], and otherwise nil. It rejects a writer that is only a part of one, whose
// checks would otherwise go unused without any sign.
func asReplica(writer SpanWriter, needsGaps bool) (ReplicaWriter, error) {
	isPartial := needsGaps
	switch w := writer.(type) {
	case ReplicaWriter:
		return w, nil
	case interface{ KeepTimeline(Timeline) }, interface{ CanSplit() bool },
		interface {
			Resume(context.Context, Token, Acknowledged, func() error) (Resumed, error)
		},
		interface {
			History(context.Context, fsm.Position) (History, error)
		}:
		isPartial = true
	}
	if !isPartial {
		return nil, nil
	}
	return nil, &StopError{
		Reason: ReasonUnsupportedSink, MayHeal: true,
		Text:     fmt.Sprintf("the sink's writer %T implements only a part of dispatcher.ReplicaWriter", writer),
		NextStep: "implement all of its methods, or none of them and clear SinkProperties.TracksCopies",
	}
}
