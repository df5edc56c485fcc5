package replica

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
)

// A copy, a reset or a drop destroys a table's rows, so the sink must know whether they are this changefeed's or the
// user's. No single record tells. Fence rows outlive their tables, and a claim registers a table before anything is written
// to it. A table counts as the changefeed's own if it has no gap with SINK_HAS_ROWS, and one of these holds:
//
//   - It is registered for the source table with a key, which only a write or a barrier records, and all of its fence rows
//     are the changefeed's.
//   - It has a staged gap or one with COPY_NEEDED, with which a claim or barrier has marked it as an outdated replica.

// occupant describes what the sink has under a table's name, from the view of one changefeed.
type occupant struct {
	exists, rows        bool
	unique, keyDeferred bool // see Layout
	// own is set if the table exists and the changefeed wrote it.
	own bool
	// claimedByOther is set if another changefeed holds a fence row.
	claimedByOther bool
	registration   registration
	gaps           []dispatcher.Gap
}

// foreign reports whether the table has rows that the changefeed did not write.
func (o *occupant) foreign() bool { return o.rows && !o.own }

// wasDropped reports whether the table is missing although it has been written. Creating it again would leave its old rows out.
func (o *occupant) wasDropped() bool { return !o.exists && len(o.registration.key) > 0 }

// occupant inspects the sink's table name, which would be the replica of source. tracked says whether [GapTable] exists.
func (d *Database) occupant(
	ctx context.Context, tx sqltoken.Tx, spec *dispatcher.SinkSpec, name string, source fsm.TableRef, tracked bool,
) (o occupant, err error) {
	tbl, err := d.layout(ctx, tx, name)
	if tbl != nil {
		o.exists, o.unique, o.keyDeferred = true, tbl.Unique != "", tbl.KeyDeferred
		o.rows, err = d.hasRows(ctx, tx, tbl)
	}
	if err != nil {
		return o, err
	}
	o.registration, err = d.registered(ctx, tx, name)
	if err != nil {
		return o, err
	}
	if tracked {
		o.gaps, err = d.gaps(tx, spec, source).overlapping(ctx, fsm.WholeTable())
		if err != nil {
			return o, err
		}
	}
	var all, ours, liveOthers int
	err = tx.QueryRowContext(ctx, d.sql("SELECT count(*), count(CASE WHEN cluster = ? AND changefeed = ? THEN 1 END), "+
		"count(CASE WHEN released = 0 AND (cluster <> ? OR changefeed <> ?) THEN 1 END) FROM "+sqltoken.FenceTable+" WHERE table_name = ?"),
		spec.Cluster, spec.Changefeed, spec.Cluster, spec.Changefeed, name).Scan(&all, &ours, &liveOthers)
	if err != nil {
		return o, fmt.Errorf("read fence rows of table %s: %w", name, err)
	}
	written := o.registration.source == source && len(o.registration.key) > 0 && ours > 0 && ours == all
	marked := hasReason(o.gaps, dispatcher.ReasonCopyNeeded) || isStaged(o.gaps)
	o.own = o.exists && (written || marked) && !hasReason(o.gaps, dispatcher.ReasonSinkHasRows)
	o.claimedByOther = liveOthers > 0
	return o, nil
}

// copyCommand returns the command that copies a table again, quoted for a shell.
func copyCommand(changefeed string, table fsm.TableRef) string {
	return "`weir table copy " + shellword.Quote(changefeed) + " --table " + shellword.Quote(table.String()) + "`"
}

func hasRowsGap(changefeed, name string, source fsm.TableRef) dispatcher.Gap {
	return dispatcher.Gap{Reason: dispatcher.ReasonSinkHasRows, Detail: advice.Sayf("table %s at the sink has rows that were not replicated from the source's table", name).
		Next("run %s to replace them, or add `--existing-rows merge` to keep them", copyCommand(changefeed, source)).String()}
}

func outdatedGap(changefeed, name string, source fsm.TableRef) dispatcher.Gap {
	return dispatcher.Gap{Reason: dispatcher.ReasonCopyNeeded, Detail: advice.Sayf("table %s at the sink is an outdated replica", name).
		Next("run %s to replace its rows", copyCommand(changefeed, source)).String()}
}
