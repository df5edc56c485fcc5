package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// When a source fails over, its log forks: the new server may lack the end of the old one's log, and uses the same positions
// for other changes. A position alone then no longer says what the sink has. The sink therefore also stores a mark, which only
// the source interprets. dispatcher/source/postgres/failover.go has the protocol and its safety argument.

// Timeline is the branch of a source's log that one placement reads. It is safe for concurrent use.
type Timeline interface {
	// Inherit is given the mark and the resume position that an earlier writer of the span has stored. The mark is empty if that
	// writer had no Timeline. Inherit fails with a *StopError unless this timeline contains all that the writer has written.
	Inherit(mark string, resume fsm.Position) error
	// Mark describes all that has been inherited or read so far. It is a short text without spaces.
	Mark() string
}

// TimelineSource is a [Source] that can follow a failover.
type TimelineSource interface {
	// Timeline returns the current timeline, or nil if the changefeed cannot follow a failover. It is called before the claim,
	// and only if the writer is a [TimelineKeeper]. All readers of the placement get the result in [SourceSpec.Timeline].
	Timeline(ctx context.Context, spec SourceSpec) (Timeline, error)
}

// TimelineKeeper is a [SpanWriter] that stores a timeline's mark.
type TimelineKeeper interface {
	// KeepTimeline is called before the first claim. Each claim must then pass the marks that it replaces to Inherit. Each claim
	// and write must store Mark atomically with its position, and must not call it before [Batch.More] has ended.
	KeepTimeline(timeline Timeline)
}

// HoldReporter is a [Reader] that may hold back changes on purpose, or a [SpanWriter] that knows what its current call is
// waiting for. A writer returns [ReasonSinkSlow] for a call that is queued behind others which make progress; that is no stall.
type HoldReporter interface {
	// Hold returns why and for how long it has been waiting, or an age of 0. It must not block, and is called concurrently
	// with the other methods, also after Close.
	Hold() (reason, detail string, age time.Duration)
}

// HoldExplainer is a [HoldReporter] that also knows what an administrator should do about the wait.
type HoldExplainer interface {
	HoldReporter
	// ExplainHold is called instead of Hold.
	ExplainHold() (reason string, parts session.Explanation, age time.Duration)
}

// openTimeline binds the placement to the source's current timeline, if both the source and the sink support that.
func (s *sourceConn) openTimeline(ctx context.Context, source Source, writer SpanWriter) *exitStatus {
	forking, forks := source.(TimelineSource)
	keeper, keeps := writer.(TimelineKeeper)
	if !forks || !keeps {
		return nil
	}
	timeline, err := forking.Timeline(ctx, s.spec())
	if err != nil {
		return exitStatusOf(fmt.Errorf("open source %s: %w", s.work.Source, err), ReasonSource)
	}
	if timeline != nil {
		s.timeline = timeline
		keeper.KeepTimeline(timeline)
	}
	return nil
}
