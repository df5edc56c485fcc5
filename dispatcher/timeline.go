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

// HoldReporter is a [Reader] that may hold back changes on purpose, or a [SpanWriter] that knows what its current call is
// waiting for. A writer returns [ReasonSinkSlow] for a call that is queued behind others which make progress; that is no stall.
type HoldReporter interface {
	// ExplainHold returns why and for how long it has been waiting, or an age of 0. It must not block, and is called concurrently
	// with the other methods, also after Close.
	ExplainHold() (reason string, parts session.Explanation, age time.Duration)
}

// openTimeline binds the placement to the source's current timeline, if both the source and the sink support that.
func (s *sourceConn) openTimeline(ctx context.Context, source Source) *exitStatus {
	forking, forks := source.(CopySource)
	if !forks || s.sink.replica == nil {
		return nil
	}
	timeline, err := forking.Timeline(ctx, s.spec())
	if err != nil {
		return exitStatusOf(fmt.Errorf("open source %s: %w", s.work.Source, err), ReasonSource)
	}
	if timeline != nil {
		s.timeline = timeline
		s.sink.replica.KeepTimeline(timeline)
	}
	return nil
}
