package sqlfence

import (
	"context"
	"database/sql"
	"fmt"
)

// Now reads the database's clock, in milliseconds since 1970. The session's time zone does not affect it.
func (o *Owner) Now(ctx context.Context, conn *sql.Conn) (now int64, err error) {
	statement := map[Dialect]string{PostgreSQL: clockPostgres, MySQL: clockMySQL, SQLite: clockSQLite}[o.Dialect]
	err = o.WithClaimer(ctx, conn, func(Claimer) error { return conn.QueryRowContext(ctx, statement).Scan(&now) })
	return now, err
}

// PositionOf reads the shard's own row of another cursor. It returns zero if there is none.
func (c *Cursor) PositionOf(ctx context.Context, conn *sql.Conn, name string) (at Position, err error) {
	which := c.ownValues()
	which["cursor"] = c.owner.Dialect.literal(name)
	err = c.owner.WithClaimer(ctx, conn, func(Claimer) error {
		rows, err := c.read(ctx, conn, which)
		if len(rows) > 0 {
			at = rows[0].at
		}
		return err
	})
	return at, err
}

// LostPosition is for a schedule that has begun, and yet has no position. It returns ErrCursorLost, unless an administrator has accepted
// the loss of the whole cursor.
func (c *Cursor) LostPosition() error {
	if c.lossAccepted {
		return nil
	}
	const remedy = "UPDATE weir_shard_cursor SET last_id = MILLISECONDS " +
		"WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = ${count} AND shard = ${shards}"
	return fmt.Errorf("%w: the shard has begun the schedule %q, but the database no longer has its position; set that to the end of the last "+
		"handled period, in milliseconds since 1970, before `weir group resume %s --failed`. To do so, run: %s",
		ErrCursorLost, c.name, c.owner.Group, c.owner.expand(remedy, c.ownValues()))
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
