package replica

import (
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

var _ dispatcher.TimelineKeeper = (*Writer)(nil)

// KeepTimeline implements [dispatcher.TimelineKeeper]. The mark is stored in the span's fence row.
func (w *Writer) KeepTimeline(timeline dispatcher.Timeline) {
	w.marker = timelineMarker{Timeline: timeline, writer: w}
	w.guard.SetMarker(w.marker)
}

type timelineMarker struct {
	dispatcher.Timeline
	writer *Writer
}

// Inherit implements [sqltoken.Marker].
func (m timelineMarker) Inherit(mark string, resume sqltoken.Position) error {
	// Fence rows outlive their tables. One that release 6a412ac or 40eab12 has left behind never gets a mark, and must not stop
	// a new table of the same name after a failover.
	if mark == "" && !m.writer.written && resume.TS < m.writer.start.TS {
		return nil
	}
	return m.Timeline.Inherit(mark, fromGuard(resume))
}
