package worker

import (
	"cmp"
	"strings"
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

// EarlierCursors returns the rest of each name that has the prefix, among the cursors that the shard's earlier owners have used.
func (s *Shard) EarlierCursors(prefix string) (names []string) {
	for word := range strings.FieldsSeq(string(s.Work().Cursors)) {
		listed, _, _ := strings.Cut(word, "=")
		if name, found := strings.CutPrefix(listed, prefix); found {
			names = append(names, name)
		}
	}
	return names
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
