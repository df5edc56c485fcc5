package dispatcher

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// A source that copies in pages needs to know a span's gaps, but most custom sinks store only rows and a position. This file
// serves such a *plain* sink, which is any sink without [SinkProperties.TracksCopies].
//
// The idea is to derive the gap from the position. A span's position does not advance until its copy is complete, so the span has
// a gap exactly while it is at the position at which its table began. A [CopyResumer] also stores how far the copy has come.
//
// The invariant is that a plain sink has no gap beyond that position, because nothing would remember it. A table is therefore never
// skipped or copied again. Where another sink would have that done, the changefeed fails before the span's position advances.

// CopyResumer is a [SpanWriter] that stores [Batch.Cursor], so that an interrupted copy continues after its last page. Without
// it, the copy starts again at the first row. A sink with [SinkProperties.TracksCopies] does not need it.
type CopyResumer interface {
	// Cursor returns the [Batch.Cursor] of the latest write to the span, or "". It is called after a claim and changes nothing.
	// A cursor of another span, run or changefeed does no harm, because the runtime ignores it.
	Cursor(ctx context.Context) (string, error)
}

// copyIdentity tells one copy of a table from all others.
type copyIdentity struct {
	Cluster    string
	Changefeed fsm.ChangefeedID
	Run        uint64
	Table      TableName
	At         fsm.Position
}

// copyCursor is the JSON form of [Batch.Cursor]. The span's bounds are bytes, because keys are not UTF-8.
type copyCursor struct {
	Copy       copyIdentity
	Start, End []byte
	After      string
	Rows       uint64
}

func (c *spanCopy) identity(at fsm.Position) copyIdentity {
	work := c.work
	return copyIdentity{Cluster: c.inc.Cluster, Changefeed: work.ChangefeedID, Run: work.Run, Table: TableName{work.Schema, work.Table}, At: at}
}

// awaitsCopy reports whether a span has yet to be copied, given its position and the sink's. A table begins with a copy if its
// origin has the stage none, or is the barrier that has added the table.
func awaitsCopy(work *fsm.Work, at, written fsm.Position) bool {
	origin := work.Start
	if work.Written {
		origin = work.Origin
	}
	beginsWithCopy := origin.Stage == fsm.StageNone || origin.Stage == fsm.StageDDL
	// Only the ts of the sink's position counts. A sink that stores no stage would otherwise end the copy with its first page.
	isAtOrigin := at == origin && written.TS <= origin.TS
	return (beginsWithCopy && isAtOrigin) || at.Max(written).Stage == fsm.StageNone
}

// deriveGaps returns the gaps of a plain sink whose resume position is written.
func (c *spanCopy) deriveGaps(ctx context.Context, written fsm.Position) ([]Gap, error) {
	if !awaitsCopy(c.work, c.Position(), written) {
		return nil, nil
	}
	gap := Gap{Span: c.work.Span}
	if c.resumer == nil {
		return []Gap{gap}, nil
	}
	text, err := c.resumer.Cursor(ctx)
	if err != nil {
		return nil, err
	}
	var stored copyCursor
	isOfThisCopy := json.Unmarshal([]byte(text), &stored) == nil && stored.Copy == c.identity(written)
	if isOfThisCopy && isWithin(gap.Span, fsm.Span{Start: string(stored.Start), End: string(stored.End)}) {
		gap.After, gap.Rows = stored.After, stored.Rows
	}
	return []Gap{gap}, nil
}

// plainBatch returns a batch as a plain sink takes it: with all rows in Changes, and a cursor in place of the copy's progress.
func (c *spanCopy) plainBatch(b Batch) (Batch, error) {
	if b.Copy != nil && b.Copy.Gap.After != "" {
		gap := b.Copy.Gap
		text, _ := json.Marshal(copyCursor{ // it cannot fail
			Copy: c.identity(b.Resume), Start: []byte(gap.Span.Start), End: []byte(gap.Span.End), After: gap.After, Rows: gap.Rows,
		})
		b.Cursor = string(text)
	}
	more := b.More
	b.Copy, b.More = nil, nil
	if more == nil {
		return b, nil
	}
	b.Changes = slices.Clip(b.Changes)
	err := more(func(chunk []Change) error {
		for _, change := range chunk { // the source may reuse a chunk's memory
			change.PK, change.Columns = slices.Clone(change.PK), slices.Clone(change.Columns)
			b.Changes = append(b.Changes, change)
		}
		return nil
	})
	return b, err
}

// checkBarrier rejects a barrier that would open a gap at a plain sink. The table's own dispatchers do that, before they arrive at
// it, so that neither the sink nor an administrator can pass the barrier without the copy.
func (c *spanCopy) checkBarrier(event *Event) error {
	if c.plain == nil || c.work.Trigger {
		return nil
	}
	own := tableOf(c.work)
	for i := range event.Change.Steps {
		step := &event.Change.Steps[i]
		isOwn, isDropped := step.From == own || step.To == own, step.To == (fsm.TableRef{})
		if isOwn && !isDropped && (step.Copy != 0 || step.Reason != "") {
			return &StopError{
				Reason: ReasonCopyNeeded, Text: fmt.Sprintf("table %v has to be copied again after %s", own, event.Spec.Statement), Cause: step.Detail,
			}
		}
	}
	return nil
}

// explainCopyNeeded gives the remedy to a failure that only a new copy of the table would cure.
func (c *spanCopy) explainCopyNeeded(end *exitStatus) {
	if c.plain == nil || (end.reason != ReasonCopyNeeded && end.reason != ReasonCopyDeferred) {
		return
	}
	end.reason = ReasonCopyNeeded
	end.parts = end.parts.Next("this sink cannot replace a table's rows by itself, so run weir table drop %s, run weir changefeed resume %s, "+
		"remove the table at the sink, and run weir table add %s", c.tableArguments(), shellword.Quote(c.work.Changefeed), c.tableArguments())
}
