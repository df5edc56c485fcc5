package postgres

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
)

// With synchronous_commit = off, queries see a commit before it is flushed, and a crash can then take it back. The stream has
// only flushed commits, so nothing would ever remove such a row from the sink. A query's result is therefore used only once the
// WAL has been flushed up to a position that was read after its snapshot was taken.

// unflushedWAL is the end of the WAL if some of it has not been flushed, and otherwise NULL.
const unflushedWAL = "(SELECT lsn FROM pg_current_wal_insert_lsn() AS lsn WHERE pg_current_wal_flush_lsn() < lsn)"

// awaitFlush returns once the WAL is flushed up to lsn, which may be empty. It can end the connection's transaction. The
// connection must be the one that read lsn: after a crash, other records would fill the WAL up to it.
//
// On a busy source, other commits have usually flushed that far while the query ran. A quiet one does not flush records that no
// commit follows, such as those of an open transaction, so a commit of Weir's own does it.
func awaitFlush(ctx context.Context, conn *pgconn.PgConn, lsn string) error {
	const behind = "pg_current_wal_flush_lsn() < $1::pg_lsn"
	if lsn == "" {
		return nil
	}
	row, err := singleRow(queryParams(ctx, conn, "SELECT "+behind, lsn))
	if err != nil || row.at(0) != "t" {
		return err
	}
	const begin = "ROLLBACK; BEGIN READ WRITE; SET LOCAL synchronous_commit = local; "
	_, err = querySimple(ctx, conn, begin+"SELECT pg_logical_emit_message(true, 'weir_flush', ''); COMMIT")
	if hasCode(err, codeNoPrivilege) {
		// A commit without any other record is asynchronous, so the WAL writer flushes it a moment later.
		_, err = querySimple(ctx, conn, begin+"SELECT pg_current_xact_id(); COMMIT")
	}
	if err != nil {
		return err
	}
	return pollWhile(ctx, conn, behind, lsn)
}
