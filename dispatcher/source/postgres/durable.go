package postgres

import (
	"context"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
)

// Copies and lookups query tables directly, and must not deliver a row that the source can still lose. With
// synchronous_commit = off, queries see a commit before it is flushed, and a crash then undoes it. The stream has only
// flushed commits, so no later change would remove such a row from the sink.
//
// A query therefore reads the end of the WAL after it has taken its snapshot. Every commit that the snapshot sees lies
// before that position. The query's result is used only once the WAL has been flushed that far.

// unflushedWAL is the end of the WAL if some of it has not been flushed, and otherwise NULL.
const unflushedWAL = "(SELECT lsn FROM pg_current_wal_insert_lsn() AS lsn WHERE pg_current_wal_flush_lsn() < lsn)"

// awaitFlush returns once the WAL is flushed up to lsn, or at once if lsn is empty. It may end the connection's
// transaction. conn must be the connection that read lsn. A new one could reach a server that has crashed meanwhile, and
// has then filled the WAL up to lsn with other records.
//
// On a busy source, other commits have usually flushed that far while the query ran. An idle source does not flush records
// that no commit follows, such as those of an open transaction, so awaitFlush commits an empty message to force the flush.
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
		// The user may not write messages. PostgreSQL commits a transaction that has written nothing asynchronously, so the
		// WAL writer flushes this commit a moment later, and the poll below waits for that.
		_, err = querySimple(ctx, conn, begin+"SELECT pg_current_xact_id(); COMMIT")
	}
	if err != nil {
		return err
	}
	return pollWhile(ctx, conn, behind, lsn)
}

// flushAll returns the end of the WAL, once it is flushed.
func (l *location) flushAll(ctx context.Context) (end uint64, err error) {
	err = l.query(ctx, "flush the WAL", func(conn *pgconn.PgConn) (err error) {
		end, err = walEnd(ctx, conn)
		if err != nil {
			return err
		}
		return awaitFlush(ctx, conn, pglogrepl.LSN(end).String())
	})
	return end, err
}
