package postgres

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
)

var _ dispatcher.LockProber = (*Source)(nil)

// IsLocked implements [dispatcher.LockProber].
func (*Source) IsLocked(ctx context.Context, uri string, key int64) (locked bool, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return false, err
	}
	err = loc.withConn(ctx, "compare the source with the sink", func(conn *pgconn.PgConn) error {
		row, err := singleRow(queryParams(ctx, conn, "SELECT NOT pg_try_advisory_xact_lock($1::bigint)", strconv.FormatInt(key, 10)))
		locked = err == nil && row.at(0) == "t"
		return err
	})
	return locked, err
}
