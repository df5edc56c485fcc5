package postgres

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/base/concern"
)

// enableFailover turns the anchor into a failover slot, if an earlier release has created it or the changefeed has migrated to
// pgoutput. An anchor from which wal2json may still be read stays as it is: that reader does not wait for standbys, and without
// marks it is stopped only by the loss of its slot.
func (in *inspector) enableFailover(ctx context.Context) error {
	if serverVersion(in.conn) < failoverVersion || in.report.Anchor < in.note.From {
		return nil
	}
	rows, err := queryParams(ctx, in.conn,
		"SELECT FROM pg_replication_slots WHERE slot_name::text = $1 AND NOT failover AND NOT active AND invalidation_reason IS NULL", in.Slot)
	if err != nil || len(rows) == 0 {
		return err
	}
	if err := in.confirm(ctx); err != nil {
		return err
	}
	conn, err := in.loc.connect(ctx, true)
	if err == nil {
		defer closeConn(conn)
		_, err = querySimple(ctx, conn, "ALTER_REPLICATION_SLOT "+quote(in.Slot)+" (FAILOVER true)")
	}
	if err != nil { // failing the inspection would hide its other findings
		in.add(concern.Concern{
			Reason: dispatcher.ReasonSource, Detail: fmt.Sprintf("replication slot %s cannot be made a failover slot: %v", in.Slot, err),
			NextStep: "Check that the agents can open a replication connection to the source. Until then, a failover of the source needs a new copy.",
		})
	}
	return nil
}

// checkReaders finds dispatchers that have stayed with a former primary, which was left running after a failover. They notice
// nothing, because their stream is merely idle. The promoted server then has no temporary slot, although tables are streaming.
func (in *inspector) checkReaders(ctx context.Context) error {
	server, err := identify(ctx, in.conn)
	if err != nil || server.timeline == 1 || !in.Idle || len(in.Streaming) == 0 {
		return err
	}
	rows, err := queryParams(ctx, in.conn,
		"SELECT FROM pg_replication_slots WHERE database = current_database() AND temporary AND starts_with(slot_name, 'weir_')")
	if err == nil && len(rows) == 0 {
		in.add(concern.Concern{
			Reason: dispatcher.ReasonSourceStalled, NeedsAction: true,
			Detail:   fmt.Sprintf("%s is on timeline %d, and no dispatcher is reading from it", in.loc.describe(), server.timeline),
			NextStep: "If a former primary is still running, shut it down.",
		})
	}
	return err
}
