package leader

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

const (
	// recordCursorsEvery also limits how often workers can cause a log entry this way.
	recordCursorsEvery = 250 * time.Millisecond
	// cursorsPerEntry keeps an entry below 512 KiB even if all lists and notes are full.
	cursorsPerEntry = 192
)

// reportedCursors holds the cursors and the notes that workers have reported, until the state has them. A worker may not report them
// again in this term.
type reportedCursors struct {
	mu      sync.Mutex
	pending map[fsm.DispatcherID]fsm.ShardCursors
}

func (c *reportedCursors) add(view *fsm.View, inc fsm.Incarnation, updates []session.Progress) {
	for i := range updates {
		p := &updates[i]
		if (p.Cursors == "" && p.Notes == "") || !view.IsCurrent(inc, session.Pair{Dispatcher: p.Dispatcher, Epoch: p.Epoch}) {
			continue
		}
		used := fsm.ShardCursors{Dispatcher: p.Dispatcher}
		if view.Meta().Level >= fsm.Level9 { // an older server could not decode these
			used.Epoch, used.Notes = p.Epoch, p.Notes
		}
		c.mu.Lock()
		used.Cursors = c.pending[p.Dispatcher].Cursors.With(p.Cursors)
		c.pending[p.Dispatcher] = used
		c.mu.Unlock()
	}
}

// due forgets what the state has, and returns some of the rest.
func (c *reportedCursors) due(view *fsm.View) (due []fsm.ShardCursors) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.pending, func(_ fsm.DispatcherID, used fsm.ShardCursors) bool { return !view.LacksCursors(used) })
	ids := slices.Sorted(maps.Keys(c.pending))
	for _, id := range ids[:min(len(ids), cursorsPerEntry)] {
		due = append(due, c.pending[id])
	}
	return due
}

func (r *leaderTerm) cursorLoop(ctx context.Context) error {
	return r.every(ctx, recordCursorsEvery, func(ctx context.Context) error {
		view := r.recent()
		if !r.owns(view) {
			return nil
		}
		due := r.cursors.due(view)
		if len(due) == 0 {
			return nil
		}
		if _, err := r.propose(ctx, byLeader, &fsm.RecordCursors{Shards: due}); err != nil {
			r.log.Debug("cursors not recorded; will retry", "error", err)
		}
		return nil
	})
}
