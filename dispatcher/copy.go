package dispatcher

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// spanCopy knows whether the span is being copied or skipped, from the gaps that the sink has recorded for it.
type spanCopy struct {
	*assignment
	sink *sinkConn

	tracker ReplicaWriter // the writer, if it stores the gaps
	plain   CopySource    // the source, if it needs gaps and the sink stores none; see plaincopy.go
	resumer CopyResumer   // the writer of a plain sink, if it is one
	gaps    []Gap         // the span's gaps as of the time when the source was opened
	copied  int           // rows read by the copy
	staging stagedCopy
}

// isPaged reports whether the source is given the span's gaps.
func (c *spanCopy) isPaged() bool { return c.tracker != nil || c.plain != nil }

// resumes reports whether the sink knows how far a copy has come.
func (c *spanCopy) resumes() bool { return c.tracker != nil || c.resumer != nil }

// start records and logs the start of the span's initial copy, unless it is in progress.
func (c *spanCopy) start() {
	if c.activity.startCopy(c.node.elapsed()) {
		c.logCopy("copy started")
	}
}

// finish ends the copy, if one is in progress. Call it once the sink has a transaction that follows the copy.
func (c *spanCopy) finish() {
	now := c.node.elapsed()
	if took, copying := c.activity.copyTime(now); copying {
		c.activity.finishCopy(now)
		c.logCopy("copy finished", "rows", c.copied, "duration", took.Round(time.Millisecond))
		c.copied = 0
		c.updateStatus(func(s *WorkerStatus) { s.CopiedRows, s.CopyTotal = 0, 0 })
		c.placement.MarkUrgent() // health is not ok until the leader knows
	}
}

// logInterrupted logs a copy that ends with its placement.
func (c *spanCopy) logInterrupted(end *exitStatus) {
	if took, copying := c.activity.copyTime(c.node.elapsed()); copying {
		next := "restarts from the first row"
		if c.resumes() {
			next = "resumes after the last row written"
		}
		c.logCopy("copy interrupted; it moves with the dispatcher and "+next,
			"rows", c.copied, "duration", took.Round(time.Millisecond), "reason", cmp.Or(end.reason, "stopped"))
	}
}

func (c *spanCopy) logCopy(message string, fields ...any) {
	work := c.work
	c.log.With("changefeed", hclog.Quote(work.Changefeed), "table", hclog.Quote(c.table().table.String())).Info(message, fields...)
}

// readGaps returns the span's gaps. written is the sink's resume position.
func (c *spanCopy) readGaps(ctx context.Context, written fsm.Position) ([]Gap, *exitStatus) {
	if !c.isPaged() || c.work.Trigger {
		return nil, nil
	}
	read := func(ctx context.Context) ([]Gap, error) { return c.deriveGaps(ctx, written) }
	if c.tracker != nil {
		read = c.tracker.Gaps
	}
	for {
		gaps, err := read(ctx)
		if err == nil {
			return c.noteStaging(gaps), nil
		}
		if ctx.Err() != nil {
			return nil, stopped()
		}
		if end := c.sink.backOff(ctx, CallClaim, fmt.Errorf("read the sink's gaps: %w", err)); end != nil {
			return nil, end
		}
	}
}

// reportGaps publishes the gaps with which the source was opened.
func (c *spanCopy) reportGaps() {
	if !c.isPaged() {
		return
	}
	skip := SkipOf(c.gaps)
	c.updateStatus(func(s *WorkerStatus) {
		s.SkipReason, s.SkipDetail = "", ""
		if skip != nil {
			s.SkipReason, s.SkipDetail = skip.Reason, noderuntime.TruncateDetail(skip.Detail)
		} else if len(c.gaps) > 0 {
			s.CopiedRows = c.gaps[0].Rows
		}
	})
}
