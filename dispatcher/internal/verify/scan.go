package verify

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weir-project/weir/fence/clock"
)

// The scan must look at every row of both tables, although the two databases may sort the keys differently, as with text
// under different collations. It makes up to three passes:
//
//  1. byRanges reads the source page by page, in its key order, and reads the range between each page's bounds from the
//     sink. If the sink sorts differently, some rows fall into another range there, and become candidates, which the
//     recheck finds equal. No row is missed: the first range has no lower bound, the last has no upper bound, and each
//     begins where its predecessor ends, so together they cover the sink in any order. If this pass reaches the end, the
//     scan is done. If a page has too many rows out of place, the pass continues as byLookUps, which looks each page's keys
//     up at the sink.
//  2. Lookups cannot find rows that only the sink has. After byLookUps, sumSinkKeys therefore reads all of the sink's keys,
//     and compares their checksum with that of the source's keys. If they are equal, the scan is done.
//  3. lookUpSinkKeys reads the sink's keys again, and looks each up at the source.

// pass is the phase of a table's scan.
type pass uint8

const (
	byRanges pass = iota + 1
	byLookUps
	sumSinkKeys
	lookUpSinkKeys
)

const (
	// The width of the rows is not known in advance, so the first page has minPageRows rows, and later ones aim at
	// pageBytes. That bounds the time for which a page holds its locks, and the memory of its keys.
	minPageRows = 1 << 10
	maxPageRows = 32 << 10
	pageBytes   = 8 << 20
	// maxCandidates ends a slice early. With the last page, it bounds the slice's memory.
	maxCandidates = 16 << 10
)

// cursor is the position of a scan between slices. It is returned to the leader as JSON, and the next slice may run on
// another agent.
type cursor struct {
	Pass  pass   `json:"pass"`
	After []byte `json:"after"`
	Limit int    `json:"limit"`
	// KeySum is the checksum of the source's keys so far, minus that of the sink's.
	KeySum uint64 `json:"key_sum"`
	// KeyTypes describes the key to which After belongs.
	KeyTypes string `json:"key_types"`
}

// page is a run of rows in one end's key order.
type page struct {
	rows []row
	last bool
	err  error
}

func (c *comparison) resume() (cursor, error) {
	keyLength := len(c.sourceEnd.order)
	start := cursor{
		Pass: byRanges, Limit: minPageRows,
		KeyTypes: fmt.Sprintf("%+q", fmt.Sprintf("%v %v %v", c.sourceEnd.columns[:keyLength], c.sinkEnd.order, c.sinkEnd.forms[:keyLength])),
	}
	if !slices.Equal(c.sinkEnd.order, c.sourceEnd.order) { // the sink's index has the columns in another order
		start.Pass = byLookUps
	}
	if len(c.Cursor) == 0 {
		return start, nil
	}
	var at cursor
	if err := json.Unmarshal(c.Cursor, &at); err != nil {
		return at, fmt.Errorf("read the cursor: %w", err)
	}
	if at.KeyTypes != start.KeyTypes {
		c.result.Restarted = true
		return start, nil
	}
	return at, nil
}

// scan compares pages until the slice ends, and collects the keys that differ as candidates.
func (c *comparison) scan(ctx context.Context) error {
	at, err := c.resume()
	if err != nil {
		return err
	}
	endAt := clock.Wall().Add(c.ScanFor)
	hasRoom := func() bool { return len(c.candidates) < maxCandidates && clock.Wall().Before(endAt) }
	scan := c.scanSource
	if at.Pass >= sumSinkKeys {
		scan = c.scanSinkKeys
	}
	done, err := scan(ctx, &at, hasRoom)
	if done && (at.Pass == byLookUps || (at.Pass == sumSinkKeys && at.KeySum != 0)) {
		at.Pass++
		at.After, done = nil, false
		c.result.RecountsExtra = at.Pass == lookUpSinkKeys
	}
	if err == nil && !done {
		c.result.Cursor, err = json.Marshal(at)
	}
	return err
}

// sumKeys returns a checksum of the rows' keys that does not depend on their order. It is carried from slice to slice, so
// it cannot use the random seed of the digests.
func sumKeys(rows []row) (sum uint64) {
	for i := range rows {
		hash := sha256.Sum256([]byte(rows[i].key))
		sum += binary.BigEndian.Uint64(hash[:])
	}
	return sum
}

// advance moves past a page.
func (at *cursor) advance(rows []row) {
	size := 1
	for i := range rows {
		size += rows[i].bytes
	}
	if len(rows) > 0 {
		at.After = []byte(rows[len(rows)-1].key)
		at.Limit = min(max(len(rows)*pageBytes/size, 1), 4*at.Limit, maxPageRows)
	}
}

func (c *comparison) sourcePage(ctx context.Context, at cursor) (p page) {
	p.err = c.atSource(ctx, func(conn Conn) (err error) {
		p.rows, err = c.sourceEnd.readRange(ctx, conn, key(at.After), "", at.Limit)
		return err
	})
	p.last = len(p.rows) < at.Limit
	return p
}

// scanSource reads each page of the source while it compares the previous one with the sink.
func (c *comparison) scanSource(ctx context.Context, at *cursor, hasRoom func() bool) (done bool, err error) {
	next := c.sourcePage(ctx, *at)
	for next.err == nil {
		p, after := next, key(at.After)
		at.advance(p.rows)
		at.KeySum += sumKeys(p.rows)
		more := !p.last && hasRoom()
		var reading sync.WaitGroup
		if from := *at; more {
			reading.Go(func() { next = c.sourcePage(ctx, from) })
		}
		err := c.atSink(ctx, func(State) error { return c.comparePage(ctx, at, after, &p) })
		reading.Wait()
		c.result.Rows += uint64(len(p.rows))
		if err != nil || !more {
			return p.last, err
		}
	}
	return false, next.err
}

func (c *comparison) comparePage(ctx context.Context, at *cursor, after key, p *page) error {
	if at.Pass == byRanges {
		if aligned, err := c.compareRange(ctx, after, p); aligned || err != nil {
			return err
		}
		at.Pass = byLookUps
	}
	stored, err := c.sinkEnd.lookUp(ctx, c.sink, keysOf(p.rows))
	if err == nil {
		c.addCandidates(p.rows, stored)
	}
	return err
}

// compareRange compares a page with the same key range of the sink, and adds the keys that differ as candidates. If too
// many keys are in only one of the two, it adds none and returns false.
func (c *comparison) compareRange(ctx context.Context, after key, p *page) (aligned bool, err error) {
	var through key
	if !p.last {
		through = p.rows[len(p.rows)-1].key
	}
	tolerance := len(p.rows)/4 + minPageRows/8
	limit := len(p.rows) + tolerance + 1
	rows, err := c.sinkEnd.readRange(ctx, c.sink, after, through, limit)
	if err != nil || len(rows) == limit {
		return false, err
	}
	if len(rows) == len(p.rows) && checksum(rows) == checksum(p.rows) {
		return true, nil
	}
	stored := make(map[key]row, len(rows))
	for _, r := range rows {
		stored[r.key] = r
	}
	shared := 0
	for i := range p.rows {
		if stored[p.rows[i].key].digest != 0 {
			shared++
		}
	}
	if len(rows)+len(p.rows)-2*shared > tolerance {
		return false, nil
	}
	c.addCandidates(p.rows, stored)
	for i := range p.rows {
		delete(stored, p.rows[i].key)
	}
	for k := range stored {
		c.addExtraCandidate(k)
	}
	return true, nil
}

func (c *comparison) scanSinkKeys(ctx context.Context, at *cursor, hasRoom func() bool) (done bool, err error) {
	for more := true; more; more = !done && hasRoom() {
		var rows []row
		err := c.atSink(ctx, func(State) (err error) {
			rows, err = c.sinkEnd.keysOnly().readRange(ctx, c.sink, key(at.After), "", at.Limit)
			return err
		})
		at.KeySum -= sumKeys(rows)
		if err == nil && at.Pass == lookUpSinkKeys {
			err = c.findExtra(ctx, rows)
		}
		if err != nil {
			return false, err
		}
		done = len(rows) < at.Limit
		if !done && rows[len(rows)-1].key == key(at.After) {
			return false, errors.New("the sink's keys cannot be read in order, because some are not of their column's type")
		}
		at.advance(rows)
	}
	return done, nil
}

func (c *comparison) findExtra(ctx context.Context, stored []row) error {
	return c.atSource(ctx, func(conn Conn) error {
		found, err := c.sourceEnd.keysOnly().lookUp(ctx, conn, keysOf(stored))
		if err != nil {
			return err
		}
		for i := range stored {
			if found[stored[i].key].digest == 0 {
				c.addExtraCandidate(stored[i].key)
			}
		}
		return nil
	})
}
