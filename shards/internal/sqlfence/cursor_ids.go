package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
)

// A position means something only among the ids for which it was stored. If they start again, or the program names another table, new
// events lie behind the cursor. That shows in two ways. At first, the cursor is above the last id that was issued. Once the new ids have
// overtaken it, only the identity of the table and its sequence is left, so each shard stores that in a record beside its position.
//
// All shards with the same record are judged by the highest of their positions. One that went on alone would handle new events, which the
// remedy, a new cursor, would then repeat.
//
// A restore or a move changes the identity too, but replaces the cursor as well. A record therefore holds only for one Identity.Place.

// ErrCursorAhead means that new events have, or will get, ids that the cursor has passed.
var ErrCursorAhead = errors.New("SHARD_CURSOR_AHEAD")

// Highest returns the highest id that any of the shard's keys has reached.
func (c *Cursor) Highest() int64 { return max(c.Stored.Leading(), c.furthest.at.Leading()) }

// Doubts reports whether the cursor may be above an issued id. It is cheap, and [Cursor.CheckIDs] then finds out.
func (h *Horizons) Doubts(c *Cursor, issued int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	bound, known := h.bounds[c.name]
	return !known || max(bound, c.Highest()) > issued
}

func (h *Horizons) setBound(c *Cursor, issued int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.bounds == nil {
		h.bounds = map[string]int64{}
	}
	h.bounds[c.name] = issued
}

// CheckIDs fails unless the ids of a sample continue those that the cursor has passed. recorded means that an earlier call has accepted the
// source's identity. It must run on the connection of the probe.
func (c *Cursor) CheckIDs(ctx context.Context, conn *sql.Conn, s *Source, h *Horizons, sample Sample, recorded bool) (err error) {
	check := idCheck{Cursor: c, conn: conn, source: s, sample: sample}
	if !recorded {
		err = check.record(ctx)
	}
	if err == nil && h.Doubts(c, sample.Issued) {
		_, err = check.refuseAhead(ctx, s.record())
	}
	switch {
	case errors.Is(err, ErrCursorAhead):
		h.setBound(c, math.MaxInt64) // every other shard of the process then checks for itself
		return err
	case err != nil:
		return err
	}
	h.setBound(c, sample.Issued)
	if sample.Maximum > sample.Issued && !sample.changed {
		return s.events.refusal(fmt.Sprintf("it has the id %d, but the last that its sequence or counter has issued is %d, so later events "+
			"would lie behind that row. Change the row's id, or raise the sequence or the counter to %[1]d", sample.Maximum, sample.Issued))
	}
	return nil
}

func checksum(text string) int64 { return int64(crc32.ChecksumIEEE([]byte(text))) + 1 }

// record returns the identity as the two numbers of a row.
func (i Identity) record() Position { return Position{Sequence: checksum(i.Objects), ID: i.Version} }

// idCheck is one call of [Cursor.CheckIDs].
type idCheck struct {
	*Cursor

	conn   *sql.Conn
	source *Source
	sample Sample
}

// recordOf returns the variables for a shard's record. Its count is negative, so no query of positions matches it.
func (c idCheck) recordOf(count uint64, shard string) values {
	which := c.values(0, shard)
	which["cursor"], which["count"] = c.owner.Dialect.literal(fmt.Sprintf("ids:%s:%d", c.name, checksum(c.source.Place))), "-"+decimal(3+count)
	return which
}

// record stores the source's identity, unless it has changed and the table may have new events behind the cursor.
func (c idCheck) record(ctx context.Context) error {
	own, now := c.recordOf(c.owner.Modulus, c.owner.Shard), c.source.record()
	earlier, err := c.readRecord(ctx, own)
	if err != nil || slices.Contains(earlier, now) {
		return err
	}
	if c.furthest.count != 0 {
		inherited, err := c.readRecord(ctx, c.recordOf(c.furthest.count, decimal(c.furthest.number)))
		if err != nil {
			return err
		}
		earlier = append(earlier, inherited...)
	}
	if len(earlier) > 0 && !slices.Contains(earlier, now) {
		if err := c.refuseEventsBehind(ctx, earlier[0]); err != nil {
			return err
		}
	}
	if err := c.insert(ctx, c.conn, own); err != nil {
		return err
	}
	own["new_sequence"], own["new_id"] = strconv.FormatInt(now.Sequence, 10), strconv.FormatInt(now.ID, 10)
	_, err = c.conn.ExecContext(ctx, c.owner.expand(cursorAdvance, own))
	return err
}

// readRecord leaves out a record that was inserted and not yet filled.
func (c idCheck) readRecord(ctx context.Context, which values) ([]Position, error) {
	rows, err := c.read(ctx, c.conn, which)
	if len(rows) == 0 || rows[0].at.Sequence == 0 {
		return nil, err
	}
	return []Position{rows[0].at}, err
}

// refuseAhead returns the highest id of the shards with a record. It reads the issued id again, because they have gone on since the probe.
func (c idCheck) refuseAhead(ctx context.Context, record Position) (highest int64, err error) {
	more := c.valuesAt(0, "", record)
	more["records"] = c.recordOf(0, "")["cursor"]
	var issued int64
	if err := c.conn.QueryRowContext(ctx, c.source.expand(cursorHighest, more)).Scan(&highest, &issued); err != nil {
		return 0, err
	}
	if highest = max(highest, c.furthest.at.Leading()); highest > issued {
		return 0, c.ahead(highest, fmt.Sprintf("the last id that was issued for %q is %d", c.source.events.Table, issued))
	}
	return highest, nil
}

// refuseEventsBehind follows a change of the identity. If only the sequence was altered, a row that is older than that change cannot be new.
func (c idCheck) refuseEventsBehind(ctx context.Context, earlier Position) error {
	highest, err := c.refuseAhead(ctx, earlier)
	if err != nil {
		return err
	}
	more := values{"id": strconv.FormatInt(highest, 10), "may_be_new": "true"}
	if earlier.Sequence == c.source.record().Sequence {
		more["may_be_new"] = "coalesce(" + c.source.expand(eventsSinceSequenceChanged, nil) + ", true)"
	}
	mayBeNew, err := query(ctx, c.conn, c.source.expand(eventsNewestBehind, more), column[bool])
	if err != nil || !slices.Contains(mayBeNew, true) {
		return err
	}
	return c.ahead(highest, fmt.Sprintf("the table %q, or the source of its ids, has been replaced or rebuilt since", c.source.events.Table))
}

func (c idCheck) ahead(highest int64, cause string) error {
	const remedy = "DELETE FROM weir_shard_cursor WHERE group_name = ${group} AND cursor_name = ${cursor}"
	return fmt.Errorf("%w: the cursor %q has passed the id %d, but %s, so it could skip new events. Before `weir group resume %s --failed`, "+
		"look at the rows up to that id. If all are new events, give the cursor a new name, which handles every row. Otherwise make sure that "+
		"the sequence or the counter is at %d or above, insert any new ones again, and run: %s",
		ErrCursorAhead, c.name, highest, cause, c.owner.Group, max(highest, c.sample.Maximum), c.owner.expand(remedy, c.recordOf(0, "")))
}
