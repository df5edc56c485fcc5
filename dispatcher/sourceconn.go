package dispatcher

import (
	"context"
	"fmt"
	"sync"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// sourceConn opens the source for the batcher, and opens it again whenever the sink turns out to need other rows than those that have
// been read.
type sourceConn struct {
	*assignment
	sink  *sinkConn
	copy  *spanCopy
	batch *batcher
	loss  *lossWatch

	sourceID fsm.SourceID // that of the order, unless another table has taken its place
	timeline Timeline
	released chan fsm.Position // the latest watermark, up to which the source may discard its log

	notedUnfit uint64 // the last sync point that noteLaterRows has ruled out

	preparing sync.WaitGroup // see prepareRead
}

// open starts reading at the worker's position. That may precede the sink's resume position, because the barriers in
// between must still be reported. The context timed limits the opening, and soft the reading.
func (s *sourceConn) open(timed, soft context.Context) *exitStatus {
	work := s.work
	source, err := s.node.cfg.Sources(work.Source)
	if err != nil {
		return exitStatusOf(err, ReasonSource)
	}
	start := s.Position()
	history, end := s.sink.readHistory(timed, start.Max(s.batch.lastBarrier))
	if end != nil {
		return end
	}
	s.copy.gaps, end = s.copy.readGaps(timed, s.batch.sinkPos)
	if end != nil {
		return end
	}
	reader, replay, err := s.openReader(timed, source, s.spec(), &history)
	if err != nil {
		return exitStatusOf(fmt.Errorf("open source %s at %v: %w", work.Source, start, err), ReasonSource)
	}
	if reader == nil {
		return failed(ReasonSource,
			advice.Sayf("source %s returned a nil reader and a nil error from Open; this is a bug in the source", work.Source))
	}
	s.copy.negotiateRawPages(reader)
	if c, ok := reader.(Copier); ok && c.Copying() {
		s.copy.start()
	}
	s.copy.reportGaps()
	s.activity.opened(s.node.elapsed(), reader) // last, or a heartbeat could describe a copied or skipped span as streaming
	s.placement.MarkProgress()
	s.copy.staging.due = len(s.copy.gaps) == 0
	queue := newReadQueue(s.node.cfg.Limits.BatchRows, &s.node.readAhead)
	s.batch.prefetch = startPrefetcher(soft, work, replay, reader, queue, s.released, s.log)
	s.batch.prefetch.unclaimed = history.Unclaimed
	return nil
}

// reopen discards what has been read but not written, and reads it again.
func (s *sourceConn) reopen(soft context.Context) *exitStatus {
	s.batch.discard()
	end := s.open(soft, soft)
	if end != nil && soft.Err() != nil {
		return stopped()
	}
	return end
}

func (s *sourceConn) spec() SourceSpec {
	work := s.work
	spec := SourceSpec{
		URI: work.Source, Cluster: s.inc.Cluster, Changefeed: work.Changefeed, Lease: s.inc.Gate,
		Table: TableName{work.Schema, work.Table}, Span: work.Span, Trigger: work.Trigger, Start: s.Position(), Written: s.batch.sinkPos,
		SourceID: s.sourceID, Replay: s.loss.replaying(), Timeline: s.timeline, Money: s,
	}
	if s.copy.isPaged() {
		spec.Tracked = &Tracked{Gaps: s.copy.gaps}
	}
	return spec
}

// followName is called when the worker passes a schema change. If the change has given the table's name to another table, the
// dispatcher is still running only because the barrier was applied by name. It then replicates that other table.
func (s *sourceConn) followName(spec *fsm.BarrierSpec) {
	name := fsm.TableRef{Schema: s.work.Schema, Name: s.work.Table}
	for _, t := range spec.Traces {
		if !t.Observed && t.From != t.To && t.ID != s.sourceID && spec.TracedName(t.To) == name {
			s.sourceID = 0
		}
	}
}
