package replica

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// A row in [SyncPointTable] states that the sink held exactly the source's state at one position. That all dispatchers wait
// at the position does not prove this. A table may be incomplete because it is being copied or is skipped. It may also hold later
// rows, because a copy, a lookup or a repair read them, or because the control plane was restored from a backup and is behind
// the sink.
//
// The sink's own records show both cases, so the sink decides. If the statement would be false, it writes no row, and the
// barrier still succeeds.

func (e *Event) syncPoint(ctx context.Context) (done bool, err error) {
	done, err = e.recorded(ctx, SyncPointTable)
	if err != nil || done {
		return done, err
	}
	if later, err := e.hasLaterRows(ctx); err != nil || later {
		return false, err
	}
	if incomplete, err := e.hasIncompleteTable(ctx); err != nil || incomplete {
		return false, err
	}
	key := &e.DDL.Key
	return false, e.db.exec(ctx, e.Tx,
		"INSERT INTO "+SyncPointTable+" (cluster, changefeed, run, ts, epoch, claim) VALUES (?, ?, ?, ?, ?, ?)",
		e.Spec.Cluster, key.Changefeed, int64(key.Run), strconv.FormatUint(key.Position.TS, 10), int64(e.Token.Epoch), int64(e.Token.Claim))
}

// hasLaterRows reports whether a span of the run, or a query that has supplied some of its rows, is beyond the sync point.
func (e *Event) hasLaterRows(ctx context.Context) (later bool, err error) {
	key := &e.DDL.Key
	ts := strconv.FormatUint(key.Position.TS, 10)
	// resume_ts is decimal text, so numeric order is by length first.
	query := "SELECT EXISTS (SELECT 1 FROM " + sqltoken.FenceTable + ofChangefeed + " AND run = ? AND (length(resume_ts), resume_ts) > (?, ?))"
	err = e.Tx.QueryRowContext(ctx, e.db.sql(query), e.Spec.Cluster, key.Changefeed, int64(key.Run), int64(len(ts)), ts).Scan(&later)
	if err != nil {
		return false, fmt.Errorf("compare the sync point with the positions at the sink: %w", err)
	}
	return later, nil
}

// hasIncompleteTable reports whether one of the sync point's tables has a gap, for whatever reason. The gaps of other tables do not
// count, because a table that is dropped from the changefeed leaves its gaps behind.
func (e *Event) hasIncompleteTable(ctx context.Context) (bool, error) {
	if !e.Spec.TrackCopies {
		return false, nil
	}
	incomplete := map[string]bool{}
	err := e.db.eachRow(ctx, e.Tx, "SELECT id FROM "+GapTable+ofChangefeed, []any{e.Spec.Cluster, e.Spec.Changefeed},
		func(rows *sql.Rows) error {
			var id string
			err := rows.Scan(&id)
			incomplete[id] = true
			return err
		})
	if err != nil || len(incomplete) == 0 {
		return false, err
	}
	return slices.ContainsFunc(e.DDL.Tables, func(t dispatcher.TableName) bool { return incomplete[e.db.gaps(e.Tx, e.Spec, t.Ref()).id()] }), nil
}

// copyEndPrefix starts the pseudo-table names of the fence rows that say up to where a span's queries have read the source.
const copyEndPrefix = ReservedPrefix + "copied/"

// readUpTo returns the highest [dispatcher.Change.ReadUpTo].
func readUpTo(changes []dispatcher.Change) (ts uint64) {
	for i := range changes {
		ts = max(ts, changes[i].ReadUpTo)
	}
	return ts
}

// storeReadUpTo records the ts up to which the span's queries may have read rows, so that hasLaterRows suppresses earlier sync
// points. It does so without sync points too, because the user can enable them at any time.
//
// The record is a released fence row of a pseudo-table. That needs no further table or privilege, and all other code
// ignores released rows, also in releases 0.1.0 and 0.2.0. Its key is the span's start, which no other live writer of
// the table has.
func (bw *batchWriter) storeReadUpTo(ctx context.Context, tx sqltoken.Tx, ts uint64) error {
	if ts == 0 {
		return nil
	}
	// A large transaction makes its lookups while it is written, which can be later than those of its successors.
	bw.readUpTo = max(bw.readUpTo, ts)
	d, spec, token := bw.cfg.Database, &bw.cfg.Spec, bw.guard.Token()
	name, start := copyEndPrefix+bw.gaps(tx).id(), []byte(spec.Span.Start)
	if err := d.exec(ctx, tx, "DELETE FROM "+sqltoken.FenceTable+" WHERE table_name = ? AND start_key = ?", name, start); err != nil {
		return err
	}
	return d.exec(ctx, tx, "INSERT INTO "+sqltoken.FenceTable+
		" (table_name, start_key, epoch, claim, cluster, changefeed, run, resume_ts, resume_stage, session, released) "+
		"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 1)",
		name, start, int64(token.Epoch), int64(token.Claim), spec.Cluster, spec.Changefeed, int64(spec.Run),
		strconv.FormatUint(bw.readUpTo, 10), int64(fsm.StageRows), spec.Session)
}
