package replica

import (
	"context"
	"strconv"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// The trigger passes a barrier for every schema change of the source, and an application may create thousands of scratch tables a day. The
// record of a change that concerns no replica is needed only while the trigger stands at it, because a claim would take its absence for
// a lost commit. The trigger stores a later position before it writes the next record, so that transaction deletes the earlier one.
//
// A table that has ever had a replica keeps its records. It may be part of the changefeed in a backup, and a restored cluster must neither
// repeat nor overlook its changes. Only the writer's memory says what to delete, so each restart of the trigger can leave one record.

// isForeign reports whether a schema change names only tables that have never been claimed at the sink.
func (e *Event) isForeign(ctx context.Context) (bool, error) {
	if e.DDL.Change.Kind != schema.KindNothing || len(e.DDL.Tables) > 0 || e.DDL.Spec.Influence != fsm.InfluenceTables {
		return false, nil
	}
	for _, table := range e.DDL.Spec.Tables {
		var claims int
		query := e.db.sql("SELECT count(*) FROM " + sqltoken.FenceTable + " WHERE table_name = ?")
		if err := e.Tx.QueryRowContext(ctx, query, e.db.nameOf(table)).Scan(&claims); err != nil || claims > 0 {
			return false, err
		}
	}
	return true, nil
}

// prune deletes the record of the previous schema change if that was foreign, and finds out whether this one is.
func (e *Event) prune(ctx context.Context) (err error) {
	e.foreign, err = e.isForeign(ctx)
	if err != nil || e.previousForeign == 0 {
		return err
	}
	if deletable, err := e.db.allows(ctx, e.Tx, e.db.RecordsDeletable); !deletable {
		return err
	}
	key := &e.DDL.Key
	return e.db.deleteBarriers(ctx, e.Tx, whereEvent, e.Spec.Cluster, key.Changefeed, int64(key.Run), strconv.FormatUint(e.previousForeign, 10))
}
