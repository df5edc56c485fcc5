package replica

import (
	"context"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// KeepTimeline implements [dispatcher.ReplicaWriter]. The mark is stored in the span's fence row.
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
	// Fence rows outlive their tables. One that release 0.2.0 or 0.1.0 has left behind never gets a mark, and must not stop
	// a new table of the same name after a failover.
	if mark == "" && !m.writer.loss.written && resume.TS < m.writer.claims.start.TS {
		return nil
	}
	return m.Timeline.Inherit(mark, fromGuard(resume))
}

// inheritAcrossRename gives the first claim of a renamed table the marks of its former name. The table has kept its rows, and
// values that were looked up for them can be newer than the rename.
func (m *claimer) inheritAcrossRename(ctx context.Context, tx sqltoken.Tx) error {
	if m.marker == nil || m.loss.written || m.start.Stage != fsm.StageDDL {
		return nil
	}
	names, err := m.formerNames(ctx, tx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := m.guard.InheritFrom(ctx, tx, name); err != nil {
			return err
		}
	}
	return nil
}

// formerNames returns the names that the replica may have had before the barrier at which it starts.
func (m *claimer) formerNames(ctx context.Context, tx sqltoken.Tx) (names []string, err error) {
	barriers, err := m.barriers(ctx, tx, fsm.Position{TS: m.start.TS, Stage: fsm.StageRows})
	if err != nil || len(barriers) == 0 || barriers[0].Position != m.start {
		return nil, err
	}
	if barriers[0].Spec == nil { // the sink has no BarrierTable, so consider every table, through its first span
		rows, err := m.fenceRows(ctx, tx, "run = ? AND length(start_key) = 0", int64(m.cfg.Spec.Run))
		return convert(rows, func(r fenceRow) string { return r.table }), err
	}
	for _, rename := range barriers[0].Spec.Rename {
		if rename.To != m.cfg.Spec.Table.Ref() {
			continue
		}
		// A name that the sink cannot use has had no replica.
		if name, unusable := m.cfg.Database.Table(dispatcher.TableName(rename.From)); unusable == nil {
			names = append(names, name)
		}
	}
	return names, nil
}
