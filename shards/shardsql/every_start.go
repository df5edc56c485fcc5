package shardsql

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A schedule without a position begins at Since, which would repeat work in two cases.
//
// Its row may have been deleted. The cluster learns of a schedule only once the start has committed, so one that it knows must have a position.
//
// It may have been renamed. An earlier owner has then run a schedule that this owner does not run. A schedule that still runs is no
// evidence: of two that begin together, one can be far ahead when the shard moves, before the other has reached the database.

// maxDoubts is the number of pauses of rereadAfter in which the handler can start its other schedules.
const maxDoubts = 10

// scheduleKey marks, among the shard's claims, a schedule that this owner has called.
type scheduleKey string

// begin records the start of a schedule that has no position.
func (j *job[T]) begin(ctx context.Context) (busy bool, err error) {
	if j.isRecorded {
		if err := j.rows.LostPosition(); err != nil {
			return false, loseIfRejected((*worker.Shard)(j.shard), err)
		}
	}
	former, reached, err := j.findFormer(ctx)
	switch {
	case err != nil:
		return false, err
	case former == "":
		return j.advance(ctx, j.Since.UnixMilli(), 0, func(context.Context, T) error { return nil })
	case j.doubts < maxDoubts:
		j.doubts++
		j.sleep = rereadAfter
		return false, nil
	}
	return false, fmt.Errorf("%w: the new schedule %q would repeat the time up to %s, which the shard's former schedule %q has passed; "+
		"keep the old name, set Since to that time or later, or set Backfill to run those periods on purpose",
		errScheduleMisused, j.Name, time.UnixMilli(reached).UTC().Format(time.RFC3339Nano), former)
}

// findFormer returns the furthest schedule that this one seems to replace and would repeat, with its position, or else no name.
func (j *job[T]) findFormer(ctx context.Context) (former string, reached int64, err error) {
	shard := (*worker.Shard)(j.shard)
	earlier := shard.EarlierCursors(j.dialect + jobListed)
	if j.Backfill || j.isRecorded || len(earlier) == 0 {
		return "", 0, nil
	}
	reached = j.Since.UnixMilli()
	if err := j.readClock(ctx); err != nil {
		return "", 0, err
	}
	err = j.onConnection(ctx, func(ctx context.Context, _ *sqlfence.Owner, conn *sql.Conn) error {
		for _, name := range earlier {
			if _, runs := shard.Claims().Load(scheduleKey(name)); runs {
				continue
			}
			at, err := j.rows.PositionOf(ctx, conn, jobStored+name)
			if err != nil {
				return fmt.Errorf("read the schedule %q: %w", name, err)
			}
			if reached < at.ID && at.ID <= j.now { // a position in the future is only a start
				former, reached = name, at.ID
			}
		}
		return nil
	})
	return former, reached, err
}
