package replica

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// After the control plane is restored from a backup, its positions are older than the sink's, and the source may have
// discarded the WAL in between. A dispatcher can still continue from the sink's position, provided that it reports the
// barriers in between to the restored cluster. History supplies those from the sink's records.
//
// That works only if the sink is a later state of the same run. checkRestored rejects a claim otherwise. Both recognize the
// fence rows from before the restore by their epochs, which belong to an earlier generation.

// History implements [dispatcher.ReplicaWriter].
func (w *Writer) History(ctx context.Context, after fsm.Position) (h dispatcher.History, err error) {
	err = w.calls.read(ctx, func(ctx context.Context, tx sqltoken.Tx) (err error) {
		h, err = w.claims.history(ctx, tx, after)
		return err
	})
	return h, err
}

// history needs no transaction. It reads the trigger's position first, and barrier records are only ever added, so the list
// that it reads afterwards is complete up to that position.
func (m *claimer) history(ctx context.Context, conn sqltoken.Tx, after fsm.Position) (h dispatcher.History, err error) {
	trigger, err := m.fenceRows(ctx, conn, "run = ? AND table_name = ?", int64(m.cfg.Spec.Run), triggerName(&m.cfg.Spec))
	if err != nil {
		return h, err
	}
	if len(trigger) > 0 {
		h.Complete = trigger[0].resume
	}
	h.Barriers, err = m.barriers(ctx, conn, after)
	if err == nil && m.cfg.Spec.Trigger {
		h.Unclaimed, err = m.unclaimed(ctx, conn, after)
	}
	return h, err
}

// unclaimed returns the tables that have spans beyond a position which no dispatcher has claimed since the restore, each
// with the highest such position.
func (m *claimer) unclaimed(ctx context.Context, tx sqltoken.Tx, after fsm.Position) (map[dispatcher.TableName]fsm.Position, error) {
	rows, err := m.fenceRows(ctx, tx, "run = ?", int64(m.cfg.Spec.Run))
	if err != nil {
		return nil, err
	}
	tables := make(map[dispatcher.TableName]fsm.Position)
	for _, r := range rows {
		if r.epoch.Generation() >= m.epoch.Generation() || !after.Less(r.resume) {
			continue
		}
		replica, err := m.cfg.Database.registered(ctx, tx, r.table)
		if err != nil {
			return nil, err
		}
		if name := dispatcher.TableName(replica.source); name.Name != "" { // fence rows outlive dropped tables
			tables[name] = tables[name].Max(r.resume)
		}
	}
	return tables, nil
}

// checkRestored rejects a claim if the fence rows from before a restore contradict the restored state: the sink has a later
// run, or is behind the backup. It runs inside the claim's transaction, before the claim overwrites those rows.
func (m *claimer) checkRestored(ctx context.Context, tx sqltoken.Tx) error {
	spec := &m.cfg.Spec
	rows, err := m.fenceRows(ctx, tx, "((table_name = ? AND run > ?) OR table_name = ?)", m.table, int64(spec.Run), triggerName(spec))
	if err != nil {
		return err
	}
	for _, r := range rows {
		switch {
		case r.epoch.Generation() >= m.epoch.Generation():
		case r.run > spec.Run:
			return dispatcher.SinkDiverged(spec.Changefeed, fmt.Sprintf(
				"the changefeed was rewound or created again after the backup: the sink has run %d, the restored state run %d", r.run, spec.Run))
		// Only the trigger's position tells. A table may be behind because it was removed and added again.
		case spec.Trigger && r.run == spec.Run && r.resume.TS < m.start.TS:
			return dispatcher.SinkDiverged(spec.Changefeed, fmt.Sprintf(
				"the sink is older than the backup: it is at position %v, the restored state at %v", r.resume, m.start))
		}
	}
	return nil
}

// registerTable registers the claimed table in [TablesTable]. It does not if the dispatcher starts before a barrier that
// has already dropped or renamed the table at the sink. That barrier will not be applied again, so nothing would remove the
// entry, and the name may belong to another table by now.
func (m *claimer) registerTable(ctx context.Context, tx sqltoken.Tx) error {
	d, source := m.cfg.Database, m.cfg.Spec.Table.Ref()
	if replica, err := d.registered(ctx, tx, m.table); err != nil || replica.source == source {
		return err
	}
	barriers, err := m.barriers(ctx, tx, m.start)
	if err != nil || slices.ContainsFunc(barriers, func(b dispatcher.RecordedBarrier) bool { return b.Removes(source) }) {
		return err
	}
	return d.register(ctx, tx, m.table, source)
}

type fenceRow struct {
	table  string
	epoch  fsm.Epoch
	run    uint64
	resume fsm.Position
}

// fenceRows lists the changefeed's unreleased fence rows that meet a condition.
func (ft *fencedTable) fenceRows(ctx context.Context, tx sqltoken.Tx, condition string, args ...any) (list []fenceRow, err error) {
	query := "SELECT table_name, epoch, run, resume_ts, resume_stage FROM " + sqltoken.FenceTable +
		" WHERE " + condition + " AND cluster = ? AND changefeed = ? AND released = 0"
	err = ft.cfg.Database.eachRow(ctx, tx, query, append(args, ft.cfg.Spec.Cluster, ft.cfg.Spec.Changefeed), func(rows *sql.Rows) error {
		var r fenceRow
		err := rows.Scan(&r.table, &r.epoch, &r.run, &r.resume.TS, &r.resume.Stage)
		list = append(list, r)
		return err
	})
	return list, err
}
