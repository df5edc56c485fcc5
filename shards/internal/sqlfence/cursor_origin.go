package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
)

// A database that has lost a cursor looks like one that has never had it. So whoever creates a cursor first inserts a row with a random
// origin, and the cluster remembers which origin each shard has used. A shard that does not find its origin again refuses to start over.
// Testing for any row of the cursor would not do, because a new shard, which remembers nothing, may insert one after the loss.

// ErrCursorLost means that the database no longer has the cursor that the shard has used.
var ErrCursorLost = errors.New("SHARD_CURSOR_LOST")

const (
	// originOfRelease050 stands for a cursor that has rows but no origin, as release 0.5.0 creates it. It is not random, so that a backup
	// from that time still has it.
	originOfRelease050 = "0"
	// anyOrigin is inserted by an administrator who accepts the loss. One statement thus serves all shards, whose origins may differ.
	anyOrigin = "any"
)

// findOrigin verifies the Origin if there is one, and otherwise chooses it. Afterwards the database has its row.
func (c *Cursor) findOrigin(ctx context.Context, s store) error {
	hasRows, err := c.hasRows(ctx, s)
	if err != nil {
		return err
	}
	// An origin is inserted before any other row, so this order of the reads cannot take a new cursor for one of release 0.5.0.
	origins, err := query(ctx, s.conn, s.expand(cursorOrigins, c.values(0)), column[string])
	if err != nil {
		return err
	}
	found := origins
	if hasRows && len(origins) == 0 {
		found = []string{originOfRelease050}
	}
	c.lossAccepted = slices.Contains(found, anyOrigin)
	switch {
	case c.Origin != "" && !slices.Contains(found, c.Origin) && !c.lossAccepted:
		return c.lost()
	case c.Origin != "":
	case len(found) > 0:
		c.Origin = found[0]
	default:
		c.Origin = strconv.FormatUint(rand.Uint64(), 16) //nolint:gosec // it only has to differ from earlier ones
	}
	if slices.Contains(origins, c.Origin) {
		return nil
	}
	return c.insert(ctx, s.conn, c.originValues(c.Origin))
}

// hasRows creates the table only for a first use. An empty table would be in the way of the restore of a lost one.
func (c *Cursor) hasRows(ctx context.Context, s store) (bool, error) {
	read := func() ([]string, error) {
		return query(ctx, s.conn, s.expand(cursorAnyRow, c.values(0)), column[string])
	}
	rows, err := read()
	var creation error
	switch {
	case err != nil && c.Origin == "":
		table := s.Dialect.cursorSchema()
		if s.Dialect == PostgreSQL { // accounts with schemas of their own would otherwise share the fence, but not the cursor
			table = s.expand(cursorBesideFence, values{"create": table})
		}
		creation = s.define(ctx, table) // PostgreSQL can reject one of two concurrent creations, so the next read decides
		rows, err = read()
	case s.Dialect.isMissingTable(err):
		return false, c.lost()
	}
	return len(rows) > 0, s.explainUnreadable(cursorTableName, err, creation)
}

func (c *Cursor) originValues(origin string) values {
	more := c.values(0, origin)
	more["count"] = "-1"
	return more
}

func (c *Cursor) lost() error {
	const remedy = "INSERT INTO weir_shard_cursor VALUES (${group}, ${cursor}, ${count}, ${shards}, 0, 0)"
	return fmt.Errorf("%w: the shard has used the cursor %q, which the database no longer has; restore the table weir_shard_cursor, "+
		"or wait for a restore that is under way, and then run `weir group resume %s --failed`. To handle all events again on purpose, "+
		"rename the cursor before that, or apply the output of `weir sql ddl`, grant access again, and run: %s", ErrCursorLost,
		c.name, c.owner.Group, c.owner.expand(remedy, c.originValues(anyOrigin)))
}
