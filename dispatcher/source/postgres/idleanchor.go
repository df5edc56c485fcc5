package postgres

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/inspection"
)

// The trigger's reader leaves the anchor a little behind the watermark, and a paused changefeed has no reader. But pg_upgrade
// rejects a slot that has any transaction left to decode. Inspections therefore move an idle changefeed's anchor past every
// transaction that is at the sink. A changefeed whose watermark is stalled while the source goes on is not idle: its sink may
// be failing over, and need the [replayWindow].
const (
	// An advance rereads the WAL that the slot retains. These bound that work for all changefeeds of one inspection, and keep
	// it from being attempted in vain every few seconds.
	maxIdleAdvanceBytes = 1 << 30
	idleAdvanceTime     = 4 * time.Second
)

// idleAnchorTarget returns the position to which the anchor may be advanced, or 0.
//
// A slot skips the transactions whose commit record starts before its position. At commitOffset below the watermark, those all
// have positions below the watermark, even if a barrier or a sync point holds that inside a commit record. Without lag, the
// watermark is at or beyond the end of the last commit record, which is longer than commitOffset, so nothing is left to decode.
// A wal2json position is the end of a commit record of unknown length, so no such bound exists for it.
func (in *inspector) idleAnchorTarget() uint64 {
	const alignment = 8 // of WAL records, which copyFrom relies on
	if !in.Idle || in.note.Format == 0 || in.Watermark.TS < commitOffset || in.report.RetainedBytes > maxIdleAdvanceBytes {
		return 0
	}
	to := (in.Watermark.TS - commitOffset) / alignment * alignment
	lost := slices.ContainsFunc(in.report.Findings, func(f inspection.Finding) bool { return inspection.NeedsNewCopy(f.Reason) })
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

// advanceIdleAnchors comes after all checks, and leaves what it has no time for to the next inspection.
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
