package sqlfence

import (
	"context"
	"database/sql"
)

// Now reads the database's clock, in milliseconds since 1970. The session's time zone does not affect it.
func (o *Owner) Now(ctx context.Context, conn *sql.Conn) (now int64, err error) {
	statement := map[Dialect]string{PostgreSQL: clockPostgres, MySQL: clockMySQL, SQLite: clockSQLite}[o.Dialect]
	err = o.WithClaimer(ctx, conn, func(Claimer) error { return conn.QueryRowContext(ctx, statement).Scan(&now) })
	return now, err
}

// IsUneven reports whether some of the shard's keys are ahead of [Cursor.Start].
func (c *Cursor) IsUneven() bool {
	for _, rows := range c.Inherited {
		for _, at := range rows {
			if at.Compare(c.Start()) > 0 {
				return true
			}
		}
	}
	return false
}
