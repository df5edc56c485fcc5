package worker

import (
	"cmp"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// newCursors lists the cursors that a shard has opened, and that its start order has not listed. After a shard's first owner it is
// empty, and so adds nothing to heartbeats.
type newCursors struct {
	mu   sync.Mutex
	list fsm.Cursors
}

func (c *newCursors) get() fsm.Cursors {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list
}

// CursorOrigin returns the origin of a cursor that the shard or a predecessor has used, and otherwise nothing.
func (s *Shard) CursorOrigin(name string) string {
	return cmp.Or(s.Work().Cursors.Origin(name), s.cursors.get().Origin(name))
}

// NoteCursor tells the cluster that the shard uses a cursor. The origin must be committed at the database.
func (s *Shard) NoteCursor(name, origin string) {
	if s.CursorOrigin(name) != "" {
		return
	}
	s.cursors.mu.Lock()
	s.cursors.list = s.cursors.list.With(fsm.Cursors(name + "=" + origin))
	s.cursors.mu.Unlock()
	s.placement.MarkUrgent()
}
