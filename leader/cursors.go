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
	// cursorsPerEntry keeps an entry below 512 KiB even if every list is full.
	cursorsPerEntry = 256
)

// reportedCursors holds the cursors that workers have reported, until the state has them. A worker may not report them again in this
// term, so they also wait here for the cluster's upgrade to level 7.
type reportedCursors struct {
	mu      sync.Mutex
	pending map[fsm.DispatcherID]fsm.Cursors
}

func (c *reportedCursors) add(view *fsm.View, inc fsm.Incarnation, updates []session.Progress) {
	for i := range updates {
		p := &updates[i]
		if p.Cursors == "" || !view.IsCurrent(inc, session.Pair{Dispatcher: p.Dispatcher, Epoch: p.Epoch}) {
			continue
		}
		c.mu.Lock()
		c.pending[p.Dispatcher] = c.pending[p.Dispatcher].With(p.Cursors)
		c.mu.Unlock()
	}
}

// due forgets what the state has, and returns some of the rest.
func (c *reportedCursors) due(view *fsm.View) (due []fsm.ShardCursors) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.pending, func(id fsm.DispatcherID, cursors fsm.Cursors) bool {
		return !view.LacksCursors(fsm.ShardCursors{Dispatcher: id, Cursors: cursors})
	})
	ids := slices.Sorted(maps.Keys(c.pending))
	for _, id := range ids[:min(len(ids), cursorsPerEntry)] {
		due = append(due, fsm.ShardCursors{Dispatcher: id, Cursors: c.pending[id]})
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
