package postgres

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
)

// CheckAccess returns an error unless this process can query the source.
func CheckAccess(ctx context.Context, uri string) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	return loc.withConn(ctx, "check the connection", func(conn *pgconn.PgConn) error {
		_, err := querySimple(ctx, conn, "SELECT 1")
		return err
	})
}
