package watch

import (
	"context"

	"github.com/weir-project/weir/fsm"
)

// replayer applies committed entries a second time, to a private fork of the state. Finding changes this way costs the live
// state machine nothing, and works for past entries too.
type replayer struct {
	log   Log
	state *fsm.State
	view  *fsm.View
	// index is the last entry that was replayed. It exceeds the view's index if that entry is one of Raft's own.
	index uint64
}

// replayedEntry is an entry, its verdicts, and the states before and after it.
type replayedEntry struct {
	fsm.Entry
	verdicts []fsm.Verdict
	diff     fsm.Diff
}

// newReplayer continues from view, which is the state at index.
func (e *Engine) newReplayer(view *fsm.View, index uint64) *replayer {
	return &replayer{log: e.log, state: e.host.Fork(view), view: view, index: index}
}

// each replays the entries up to through, or until visit returns false.
func (r *replayer) each(ctx context.Context, through uint64, visit func(*replayedEntry) bool) error {
	if through <= r.index {
		return nil
	}
	for e, err := range r.log.Entries(ctx, r.index, through) {
		if err != nil {
			return err
		}
		replayed := &replayedEntry{Entry: e, verdicts: r.state.Apply(e), diff: fsm.Diff{Before: r.view, After: r.state.View()}}
		r.view, r.index = replayed.diff.After, e.Index
		if !visit(replayed) {
			return nil
		}
	}
	r.index = through
	return nil
}

// skipTo is each without the cost of a view per entry.
func (r *replayer) skipTo(ctx context.Context, through uint64) error {
	if through <= r.index {
		return nil
	}
	for e, err := range r.log.Entries(ctx, r.index, through) {
		if err != nil {
			return err
		}
		r.state.Apply(e)
	}
	r.view, r.index = r.state.View(), through
	return nil
}
