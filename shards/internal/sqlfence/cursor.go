package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ErrCursorMoved means that the shard's row differs from the Cursor, which must be opened again.
var ErrCursorMoved = errors.New("another transaction or a restore has changed the cursor")

const cursorTableName = "weir_shard_cursor"

// Cursor is a copy of the rows of one cursor that concern one owner.
type Cursor struct {
	// Stored is the position in the shard's own row.
	Stored Position
	// Inherited has no writer while the owner can commit, because its claim has fenced them. Only a restore changes those rows.
	Inherited Positions
	// Origin tells this cursor from one of the same name that was created after its loss.
	Origin string

	lowest   Position     // of Inherited
	furthest inheritedRow // likewise
	// lossAccepted means that an administrator has inserted anyOrigin.
	lossAccepted bool

	owner *Owner
	table tableID
	name  string
}

// OpenCursor reads a cursor after the owner's claim. It needs no fence, because it writes only rows that say that nothing is handled.
// origin is that of the cursor when the shard last used it, or empty for a first use.
func (o *Owner) OpenCursor(ctx context.Context, conn *sql.Conn, name, origin string) (*Cursor, error) {
	c := &Cursor{owner: o, name: name, Origin: origin, Inherited: Positions{}}
	err := o.WithClaimer(ctx, conn, func(claimer Claimer) (err error) { // each statement then commits by itself
		if err := c.findOrigin(ctx, claimer.store); err != nil {
			return err
		}
		if c.table, err = claimer.store.identify(ctx, cursorTableName); err != nil {
			return err
		}
		if err := c.readOwn(ctx, conn); err != nil || o.Modulus == 0 {
			return err
		}
		return c.inherit(ctx, conn)
	})
	if err != nil {
		return nil, fmt.Errorf("open cursor %q: %w", name, err)
	}
	c.lowest = c.Inherited.Lowest(o.Keys)
	if rows := c.Inherited.highestFirst(); len(rows) > 0 {
		c.furthest = rows[0]
	}
	if c.Start().Compare(o.reachedEarlier(c.table, name)) < 0 {
		return nil, o.tableReplaced(cursorTableName)
	}
	c.Committed(c.Stored)
	return c, nil
}

// Committed records the position in the shard's own row.
func (c *Cursor) Committed(at Position) {
	c.Stored = at
	c.owner.note(c.table, c.name, c.Start())
}

// Start returns a position that every key of the shard has reached.
func (c *Cursor) Start() Position {
	if c.lowest.Compare(c.Stored) > 0 {
		return c.lowest
	}
	return c.Stored
}

// Verify returns ErrCursorMoved if the copy is outdated. It locks nothing. Without it, a shard whose database has gone back in time
// would overlook the events before its remembered position.
func (c *Cursor) Verify(ctx context.Context, tx Tx) error {
	return c.expectRows(ctx, tx, 1, c.owner.expand(cursorRead+cursorUnchanged, c.ownValues()))
}

// Advance writes a higher position, unless a concurrent transaction has done so first, or the horizon is that of another server. The
// caller calls [Cursor.Committed] after the commit.
func (c *Cursor) Advance(ctx context.Context, tx Tx, to Position, within Horizon) error {
	if err := c.verifyInherited(ctx, tx); err != nil {
		return err
	}
	more := c.ownValues()
	more["new_sequence"] = strconv.FormatInt(to.Sequence, 10)
	more["new_id"] = strconv.FormatInt(to.ID, 10)
	statement := cursorAdvance + cursorUnchanged
	if within.server != 0 && c.owner.Dialect == PostgreSQL { // MySQL's replicas could evaluate such a condition again, with another result
		statement += eventsSameServer
		more["server"], more["started"] = serverPostgres, strconv.FormatInt(within.server, 10)
	}
	rows, err := tx.Exec(ctx, c.owner.expand(statement, more))
	return c.unmoved(rows == 1, err)
}

// verifyInherited checks the rows that have let the transaction skip events. A restore can rewind them, and yet leave the claim and the
// shard's own row as they are. Once that row has passed them, this sends nothing.
func (c *Cursor) verifyInherited(ctx context.Context, tx Tx) error {
	var ahead []string
	for count, rows := range c.Inherited {
		for number, at := range rows {
			if at.Compare(c.Stored) > 0 {
				ahead = append(ahead, c.owner.expand(cursorSameRow, c.valuesAt(count, decimal(number), at)))
			}
		}
	}
	for part := range slices.Chunk(ahead, batch) {
		more := c.values(0)
		more["same_rows"] = strings.Join(part, " OR ")
		if err := c.expectRows(ctx, tx, len(part), c.owner.expand(cursorReadSame, more)); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cursor) expectRows(ctx context.Context, tx Tx, want int, statement string) error {
	// Only PostgreSQL's Exec counts selected rows. It needs that too, because pgx would prepare and keep a query for each position.
	if std, ok := tx.(StdTx); ok && c.owner.Dialect != PostgreSQL {
		rows, err := query(ctx, std.Tx, statement, (*cursorRow).fields)
		return c.unmoved(len(rows) == want, err)
	}
	rows, err := tx.Exec(ctx, statement)
	return c.unmoved(rows == int64(want), err)
}

func (c *Cursor) unmoved(found bool, err error) error {
	if c.owner.Dialect.isMissingTable(err) {
		return c.lost()
	}
	if err == nil && !found {
		return ErrCursorMoved
	}
	return err
}

func (c *Cursor) values(count uint64, shards ...string) values {
	return values{"cursor": c.owner.Dialect.literal(c.name), "count": decimal(count), "shards": c.owner.Dialect.list(shards)}
}

func (c *Cursor) valuesAt(count uint64, shard string, at Position) values {
	more := c.values(count, shard)
	more["sequence"] = strconv.FormatInt(at.Sequence, 10)
	more["id"] = strconv.FormatInt(at.ID, 10)
	return more
}

func (c *Cursor) ownValues() values { return c.valuesAt(c.owner.Modulus, c.owner.Shard, c.Stored) }

type cursorRow struct {
	shard string
	at    Position
}

func (r *cursorRow) fields() []any { return []any{&r.shard, &r.at.Sequence, &r.at.ID} }

func (c *Cursor) read(ctx context.Context, conn *sql.Conn, which values) ([]cursorRow, error) {
	return query(ctx, conn, c.owner.expand(cursorRead, which), (*cursorRow).fields)
}

// readOwn inserts the shard's row if it is missing.
func (c *Cursor) readOwn(ctx context.Context, conn *sql.Conn) error {
	rows, err := c.read(ctx, conn, c.ownValues())
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return c.insert(ctx, conn, c.ownValues())
	}
	c.Stored = rows[0].at
	return nil
}

func (c *Cursor) insert(ctx context.Context, conn *sql.Conn, which values) error {
	unlessPresent := " ON CONFLICT DO NOTHING"
	if c.owner.Dialect == MySQL {
		unlessPresent = " ON DUPLICATE KEY UPDATE last_id = last_id"
	}
	_, err := conn.ExecContext(ctx, c.owner.expand(cursorInsert+unlessPresent, which))
	return err
}

// inherit jumps from one count to the next in the index, and so reads no row of an unrelated shard.
func (c *Cursor) inherit(ctx context.Context, conn *sql.Conn) error {
	for count := uint64(0); ; {
		next, err := query(ctx, conn, c.owner.expand(cursorNextCount, c.values(count)), column[uint64])
		if err != nil || len(next) == 0 {
			return err
		}
		count = next[0]
		if count == c.owner.Modulus {
			continue
		}
		c.Inherited[count] = map[uint64]Position{}
		for shards := range slices.Chunk(c.owner.overlappingShards(count, count), batch) {
			rows, err := c.read(ctx, conn, c.values(count, shards...))
			if err != nil {
				return err
			}
			for _, row := range rows {
				c.Inherited[count][Keys{Shard: row.shard}.remainder()] = row.at
			}
		}
	}
}
