package postgres

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/concern"
)

// pg_upgrade rejects a logical slot that has any transaction left to decode. An anchor normally has some: the trigger's
// reader keeps it a little behind the watermark, and a paused changefeed has no reader to advance it. Inspections therefore
// advance the anchor of an idle changefeed past every transaction that is at the sink.
//
// A running changefeed whose watermark is stalled while the source goes on writing does not count as idle. Its sink may be
// failing over, and may need the WAL that [replayWindow] retains.
const (
	// Advancing a slot makes the server read the retained WAL again. An anchor that retains more than maxIdleAdvanceBytes
	// is left alone, because the attempt would time out in every inspection. idleAdvanceTime bounds the advances of all
	// changefeeds in one inspection.
	maxIdleAdvanceBytes = 1 << 30
	idleAdvanceTime     = 4 * time.Second
)

// idleAnchorTarget returns the position to which the anchor may be advanced, or 0 if it must stay.
//
// A slot skips each transaction whose commit record starts before the slot's position, and a transaction's ts is that start
// plus commitOffset. The target is therefore the watermark minus commitOffset:
//
//   - It is safe. Every skipped transaction has a ts below the watermark, even if a barrier or a sync point holds the
//     watermark inside a commit record.
//   - It is far enough. Without lag, the watermark is at or beyond the end of the last commit record. That record is longer
//     than commitOffset, so it starts before the target.
//
// With wal2json, a ts is the end of a commit record, whose length is unknown, so there is no such target.
func (in *inspector) idleAnchorTarget() uint64 {
	if !in.Idle || in.note.Format == 0 || in.Watermark.TS < commitOffset || in.report.RetainedBytes > maxIdleAdvanceBytes {
		return 0
	}
	to := (in.Watermark.TS - commitOffset) / recordAlignment * recordAlignment
	lost := slices.ContainsFunc(in.report.Findings, func(f concern.Concern) bool { return inspection.NeedsNewCopy(f.Reason) })
	if lost || to <= in.report.Anchor || to < in.note.From {
		return 0
	}
	return to
}

// isStalled reports whether a running changefeed has yet to pass WAL that the server has flushed.
func (in *inspector) isStalled(ctx context.Context) (bool, error) {
	if !in.Running {
		return false, nil
	}
	row, err := singleRow(queryParams(ctx, in.conn, "SELECT pg_current_wal_flush_lsn() - '0/0' > $1", strconv.FormatUint(in.Watermark.TS, 10)))
	return err == nil && row.at(0) == "t", err
}

// advanceIdleAnchors runs after the checks of all changefeeds, so that it cannot delay one. Anchors for which no time
// remains are left to the next inspection.
func advanceIdleAnchors(ctx context.Context, conn *pgconn.PgConn, inspectors []inspector) error {
	deadline := clock.Wall().Add(idleAdvanceTime)
	for i := range inspectors {
		in := &inspectors[i]
		to, leftMS := in.idleAnchorTarget(), deadline.Sub(clock.Wall()).Milliseconds()
		if to == 0 || leftMS <= 0 {
			continue
		}
		stalled, err := in.isStalled(ctx)
		if err != nil {
			return err
		}
		if stalled {
			continue
		}
		if _, err := querySimple(ctx, conn, "SET statement_timeout = "+strconv.FormatInt(leftMS, 10)); err != nil {
			return err
		}
		if err := in.confirm(ctx); err != nil { // a rewind may have lowered the watermark
			return err
		}
		if err := advance(ctx, conn, in.Slot, to); err != nil && !hasCode(err, codeCanceled) && !hasCode(err, codeNoSlot) {
			return err
		}
	}
	return nil
}
