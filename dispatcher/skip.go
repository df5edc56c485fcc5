package dispatcher

import (
	"context"
	"fmt"
	"slices"
)

// One table that cannot be replicated should not stop a changefeed with thousands. If both the source and the sink support
// gaps, a permanent error of one table therefore only skips its span: the worker records a gap with the error's reason at the
// sink, and continues without the span's rows. It still passes barriers and advances its position, and the changefeed's health
// shows the reason. A later barrier resets the table, and the worker then copies it again.

// tracksCopies reports whether the source supports gaps.
func (s *sourceConn) tracksCopies(ctx context.Context) (bool, *exitStatus) {
	source, err := s.node.cfg.Sources(s.work.Source)
	copier, track := source.(CopySource)
	if err == nil && track {
		spec := s.spec()
		spec.Start = s.work.Start
		track, err = copier.TracksCopies(ctx, spec)
	}
	if err != nil {
		return false, exitStatusOf(fmt.Errorf("open source %s: %w", s.work.Source, err), ReasonSource)
	}
	return track, nil
}

// refreshGaps is called after a schema change, which may have reset the table. If the span now has gaps, or had been skipped,
// it reopens the source, which copies according to the gaps that it is opened with.
func (s *sourceConn) refreshGaps(soft context.Context) *exitStatus {
	gaps, end := s.copy.readGaps(soft, s.batch.sinkPos)
	s.copy.staging.requested, s.copy.staging.due = false, len(gaps) == 0 // a reloaded table is ready for its swap at once
	if end != nil || (len(gaps) == 0 && SkipOf(s.copy.gaps) == nil) {
		return end
	}
	return s.reopen(soft)
}

// SkipOf returns the gap for which a span is skipped, or nil.
func SkipOf(gaps []Gap) *Gap {
	if i := slices.IndexFunc(gaps, func(g Gap) bool { return g.Reason != "" }); i >= 0 {
		return &gaps[i]
	}
	return nil
}

// skip records at the sink that the span is incomplete, and continues without its rows.
func (r *replicator) skip(hard, soft context.Context, cause *StopError) *exitStatus {
	gap := Gap{Span: r.work.Span, Reason: cause.Reason, Detail: cause.Parts().Fit().String()}
	if r.copy.staging.sink != nil {
		gap.StaleSinceMS = r.node.cfg.Wall()
	}
	if _, copying := r.activity.copyTime(r.node.elapsed()); !copying || cause.Reason == ReasonCopyNeeded {
		// Request the copy before recording the gap. A crash in between then causes a second request, which is harmless. In the
		// other order, the span would wait forever for a copy that was never requested.
		if source, ok := r.batch.prefetch.reader.(TableReader); ok {
			requested, err := source.RequestCopy(soft, cause)
			if err != nil {
				return r.sourceEnded(hard, soft, err)
			}
			if requested {
				gap.Reason = ReasonCopyDeferred
			}
		}
	}
	if gap.Reason == ReasonCopyDeferred {
		r.copy.logCopy("the table will be copied again", "cause", cause.Parts().Problem())
	} else {
		r.log.Warn("skipping the table", "table", r.table().table.String(), "reason", gap.Reason, "detail", gap.Detail,
			"afterwards", "weir table copy "+r.tableArguments())
	}
	r.activity.finishCopy(r.node.elapsed())
	r.batch.replace([]Transaction{{Position: r.Position(), Copy: &CopyProgress{Gap: gap}}})
	r.copy.copied = 0
	if end := r.write(hard, soft); end != nil {
		return end
	}
	r.activity.done(r.node.elapsed())
	return r.source.reopen(soft)
}
