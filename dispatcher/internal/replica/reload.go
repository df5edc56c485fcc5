package replica

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// A source transaction that truncates a table and fills it again is a *reload*. Its truncation is a barrier, and its rows follow
// that barrier in transactions of their own. Emptying the replica at the barrier would therefore show readers a state that the source
// never had.
//
// A reload is instead a staged copy (staging.go) with nothing to copy. The table is known to be empty at the barrier, so an empty
// staging table is already filled. The spans stream the new rows into it, and request the swap. A further reload before that swap
// starts over with an empty staging table that is filled too, so any swap barrier succeeds, however often the table is reloaded.
//
// If the step alters the table as well, or the replica's state is not known, an ordinary new copy keeps the old rows instead.
//
// Readers of a parent see all its partitions at once. If a transaction truncates several of them and fills any, all are therefore
// staged, even those that were empty or stay empty. Their gaps are *joint* until they are swapped together (swap.go), also if a
// copy replaces the reload of one.

// findJointReloads returns the names of the steps' tables that are reloaded together with others of their family.
func (e *Event) findJointReloads(ctx context.Context, steps []schema.Step) (map[fsm.TableRef]bool, error) {
	joint, reloads := map[fsm.TableRef]bool{}, map[string]*schema.Step{}
	for i := range steps {
		if s := &steps[i]; s.Reload != nil && e.stages {
			reloads[e.db.nameOf(s.From)] = s
		}
	}
	for name, s := range reloads {
		if name == "" || s.Reload.Empty || joint[s.To] {
			continue
		}
		family, err := e.db.family(ctx, e.Tx, name)
		if err != nil {
			return nil, err
		}
		family = slices.DeleteFunc(family, func(member string) bool { return reloads[member] == nil })
		for _, member := range family {
			joint[reloads[member].To] = len(family) > 1
		}
	}
	return joint, nil
}

func isJoint(gaps []dispatcher.Gap) bool {
	return slices.ContainsFunc(gaps, func(g dispatcher.Gap) bool { return g.Staging.Joint })
}

// keepsRowsThrough reports whether a step is a reload during which the replica must stay as it is for its readers.
func (e *Event) keepsRowsThrough(s *schema.Step, t *target) bool {
	if s.Reload == nil || !e.stages {
		return false
	}
	return e.jointReloads[s.To] || (t.rows && !s.Reload.Empty)
}

// canStageReload reports whether a staging table can take a reload's rows as they are streamed.
func canStageReload(s *schema.Step, t *target) bool {
	upToDate := len(t.gaps) == 0 || isFilled(t.gaps)
	return upToDate && s.Reload.Table != nil && len(s.Actions) == 0
}

// stageReload creates the staging table of a reload, and returns its gap. A swap that is still due passes its work on to this one.
func (e *Event) stageReload(ctx context.Context, t *target, s *schema.Step) (*dispatcher.Gap, error) {
	failure, err := e.attempt(ctx, func() error {
		want, err := e.db.layoutOf(t.name, s.Reload.Table)
		if err != nil {
			return err
		}
		return e.createStaging(ctx, t, want)
	})
	if failure != nil {
		gap := e.failureGap(t.name, "rows", failure)
		gap.StaleSinceMS = e.staleSince(t)
		return gap, nil
	}
	return &dispatcher.Gap{StaleSinceMS: t.staleSinceMS, Staging: dispatcher.Staging{
		Active: true, Filled: true, ReadUpTo: e.DDL.Key.Position.TS + 1,
		Alters: slices.ContainsFunc(t.gaps, func(g dispatcher.Gap) bool { return g.Staging.Alters }),
	}}, err
}

// postponeReload returns the gap that makes a dispatcher request a new copy, whose barrier has the table's definition.
func (e *Event) postponeReload(t *target) *dispatcher.Gap {
	gap := outdatedGap(e.Spec.Changefeed, t.name, t.source)
	gap.StaleSinceMS = e.staleSince(t)
	return &gap
}
