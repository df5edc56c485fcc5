package shardsql

import (
	"errors"
	"fmt"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
)

var errCursorMisused = errors.New("SHARD_CURSOR_MISUSED")

// Position is an event's place in the order of all shards' events: by Sequence, and then by ID. It must be unique, and above the zero
// Position. Put the column of [Events] into ID, and leave Sequence at 0. If events are ordered by two columns, that column is the Sequence,
// and must be above 0.
type Position struct{ Sequence, ID int64 }

// Cursor is a shard's progress, for one transaction of [Consume]. It is not safe for concurrent use.
type Cursor struct {
	keys        shards.Keys
	inherited   sqlfence.Positions
	horizon     sqlfence.Horizon
	exhausted   int64 // see lookout
	start, last sqlfence.Position
	offered     sqlfence.Position // the latest argument of Take
	held        int64             // the first id that has to wait, or 0
	taken       int
	misuse      error
	ended       bool
}

// After returns the position after which the transaction must read the shard's events.
func (c *Cursor) After() Position { return Position(c.start) }

// Take moves the cursor to an event, and reports whether the transaction must handle that event. After a merge, an earlier owner may
// already have done so. If a lower id can still commit, the cursor stays where it is, and a later transaction gets the event again.
// Call it for each event, in order. hash is the number by which the query has selected the event for the shard; a named shard ignores it.
//
// An event that is out of order or belongs to another shard fails the transaction. Take panics once the function has returned.
func (c *Cursor) Take(hash uint64, at Position) bool {
	if c.ended {
		panic(fmt.Errorf("%w: the cursor's transaction has ended; call Take only inside the function", errCursorMisused))
	}
	if c.misuse == nil {
		c.misuse = c.check(hash, sqlfence.Position(at))
	}
	if c.misuse != nil {
		return false
	}
	c.offered = sqlfence.Position(at)
	id := c.offered.Leading()
	if isSettled := c.exhausted < id && id <= c.horizon.ID; c.held == 0 && !isSettled {
		c.held = id
	}
	if c.held != 0 {
		return false
	}
	c.last = c.offered
	if c.inherited.Covers(hash, c.last) {
		return false
	}
	c.taken++
	return true
}

func (c *Cursor) check(hash uint64, at sqlfence.Position) error {
	if at.Compare(c.offered) <= 0 {
		return fmt.Errorf("%w: position %v does not follow %v; select the events after Cursor.After, ordered by a unique position",
			errCursorMisused, at, c.offered)
	}
	if c.keys.Count > 0 && hash%uint64(c.keys.Count) != uint64(c.keys.Number) {
		return fmt.Errorf("%w: hash %d does not belong to shard %v; give Take the number by which the query selects events",
			errCursorMisused, hash, c.keys)
	}
	return nil
}

func (c *Cursor) advanced() bool { return c.last != c.start }
