package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
)

// A position means something only among the ids for which it was stored. If they start again, or the program names another table, new
// events lie behind the cursor. That shows in two ways. At first, the cursor is above the last id that was issued. Once the new ids have
// overtaken it, only the identity of the table and its sequence is left, so each shard stores that beside its position.
//
// A restore or a move changes the identity too, but replaces the cursor as well. A record therefore holds only for one Identity.Place.

// ErrCursorAhead means that new events have, or will get, ids that the cursor has passed.
var ErrCursorAhead = errors.New("SHARD_CURSOR_AHEAD")

// recordsCount is the shard_count of the records, which no query of positions matches.
const recordsCount = "-3"

// highestRow returns the row with the highest position, among the shard's own and the inherited ones.
func (c *Cursor) highestRow() (count uint64, shard string, at Position) {
	if c.furthest.at.Compare(c.Stored) > 0 {
		return c.furthest.count, decimal(c.furthest.number), c.furthest.at
	}
	return c.owner.Modulus, c.owner.Shard, c.Stored
}

// Highest returns the highest id that any of the shard's keys has reached.
func (c *Cursor) Highest() int64 {
	_, _, at := c.highestRow()
	return at.Leading()
}

// CheckIDs fails unless the ids of a sample continue those that the cursor has passed. recorded means that an earlier call has accepted the
// source's identity. It must run on the connection of the probe.
func (c *Cursor) CheckIDs(ctx context.Context, conn *sql.Conn, s *Source, sample Sample, recorded bool) error {
	if c.Highest() > sample.Issued {
		count, shard, _ := c.highestRow()
		rows, err := c.read(ctx, conn, c.values(count, shard)) // the copy may be from before a failover
		if err != nil {
			return err
		}
		if len(rows) > 0 && rows[0].at.Leading() > sample.Issued {
			return fmt.Errorf("%w: the cursor %q has passed the id %d, but the last that was issued for %q is %d, so it would skip new events. "+
				"If the ids have started again on purpose, give the cursor a new name. Otherwise raise the sequence or the counter to %[3]d, "+
				"and insert the events that were not handled again, with new ids. Then run `weir group resume %[6]s --failed`",
				ErrCursorAhead, c.name, c.Highest(), s.events.Table, sample.Issued, c.owner.Group)
		}
	}
	if !recorded {
		if err := c.recordIdentity(ctx, conn, s); err != nil {
			return err
		}
	}
	if sample.Maximum > sample.Issued && !sample.changed {
		return s.events.refusal(fmt.Sprintf("it has the id %d, but the last that its sequence or counter has issued is %d, so later events "+
			"would lie behind that row. Change the row's id, or raise the sequence or the counter to %[1]d", sample.Maximum, sample.Issued))
	}
	return nil
}

func checksum(text string) int64 { return int64(crc32.ChecksumIEEE([]byte(text))) + 1 }

// records returns the variables for the records of some shards, each as COUNT/SHARD.
func (c *Cursor) records(s *Source, shards ...string) values {
	which := c.values(0, shards...)
	which["cursor"], which["count"] = c.owner.Dialect.literal(fmt.Sprintf("ids:%s:%d", c.name, checksum(s.Place))), recordsCount
	return which
}

// recordIdentity stores the source's identity, unless it has changed and the table may have new events behind the cursor.
func (c *Cursor) recordIdentity(ctx context.Context, conn *sql.Conn, s *Source) error {
	own, now := c.records(s, decimal(c.owner.Modulus)+"/"+c.owner.Shard), Position{Sequence: checksum(s.Objects), ID: s.Version}
	earlier, err := c.readRecords(ctx, conn, own)
	if err != nil || slices.Contains(earlier, now) {
		return err
	}
	var predecessors []string
	for _, row := range c.Inherited.highestFirst() {
		predecessors = append(predecessors, decimal(row.count)+"/"+decimal(row.number))
	}
	for part := range slices.Chunk(predecessors, batch) {
		inherited, err := c.readRecords(ctx, conn, c.records(s, part...))
		if err != nil {
			return err
		}
		earlier = append(earlier, inherited...)
	}
	if len(earlier) > 0 && !slices.Contains(earlier, now) {
		sameObjects := slices.ContainsFunc(earlier, func(record Position) bool { return record.Sequence == now.Sequence })
		if err := c.refuseEventsBehind(ctx, conn, s, sameObjects); err != nil {
			return err
		}
	}
	if err := c.insert(ctx, conn, own); err != nil {
		return err
	}
	own["new_sequence"], own["new_id"] = strconv.FormatInt(now.Sequence, 10), strconv.FormatInt(now.ID, 10)
	_, err = conn.ExecContext(ctx, c.owner.expand(cursorAdvance, own))
	return err
}

// readRecords leaves out a record that was inserted and not yet filled.
func (c *Cursor) readRecords(ctx context.Context, conn *sql.Conn, which values) (records []Position, err error) {
	rows, err := c.read(ctx, conn, which)
	for _, row := range rows {
		if row.at.Sequence != 0 {
			records = append(records, row.at)
		}
	}
	return records, err
}

// refuseEventsBehind follows a change of the identity. If only the sequence was altered, a row that is older than that change cannot be new.
func (c *Cursor) refuseEventsBehind(ctx context.Context, conn *sql.Conn, s *Source, sameObjects bool) error {
	more := values{"id": strconv.FormatInt(c.Highest(), 10), "may_be_new": "true"}
	if sameObjects {
		more["may_be_new"] = "coalesce(" + s.expand(eventsSinceSequenceChanged, nil) + ", true)"
	}
	mayBeNew, err := query(ctx, conn, s.expand(eventsNewestBehind, more), column[bool])
	if err != nil || !slices.Contains(mayBeNew, true) {
		return err
	}
	const remedy = "DELETE FROM weir_shard_cursor WHERE group_name = ${group} AND cursor_name = ${cursor}"
	return fmt.Errorf("%w: the table %q, or the source of its ids, is not the one that the cursor %q has followed, and has rows up to the "+
		"cursor's id %d. If those are new events, give the cursor a new name. Then run `weir group resume %s --failed`. If they are the "+
		"events that it has handled, as after a migration that copies them, first run: %s",
		ErrCursorAhead, s.events.Table, c.name, c.Highest(), c.owner.Group, c.owner.expand(remedy, c.records(s)))
}
