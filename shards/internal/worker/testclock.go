package worker

import (
	"context"
	"sync"
	"time"
)

// TestClock replaces the database's clock for schedules. A period that runs early never runs again, so no setting leads here: only package
// shardstest can make one, and hands it to the workers of its own cluster. The zero value is ready for use, and so is nil, which is never set.
type TestClock struct {
	mu     sync.Mutex
	now    time.Time
	moved  context.Context //nolint:containedctx // it ends with the present reading
	expire context.CancelFunc
	ends   map[ScheduleName]time.Time
}

// TestClockSource is implemented by the Config.Clock of package shardstest.
type TestClockSource interface{ ForSchedules() *TestClock }

// ScheduleName identifies a schedule of one shard.
type ScheduleName struct{ Group, Shard, Name string }

// Set stops the clock at a time.
func (c *TestClock) Set(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expire != nil {
		c.expire()
	}
	c.now, c.moved = now, nil
}

// Read returns the zero time unless the clock is set. moved ends with the next call of Set.
func (c *TestClock) Read() (now time.Time, moved context.Context) {
	if c == nil {
		return time.Time{}, context.Background()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.moved == nil {
		c.moved, c.expire = context.WithCancel(context.Background())
	}
	return c.now, c.moved
}

// NoteNextEnd records that a schedule has handled all periods before the one with this end.
func (c *TestClock) NoteNextEnd(name ScheduleName, end time.Time) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ends == nil {
		c.ends = map[ScheduleName]time.Time{}
	}
	c.ends[name] = end
}

// NextEnd returns what NoteNextEnd has recorded, or the zero time.
func (c *TestClock) NextEnd(name ScheduleName) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ends[name]
}
