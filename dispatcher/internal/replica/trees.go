package replica

import (
	"context"
	"maps"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// treeChange applies what a migration does to trees of partitions. The steps describe one partition each, but a tree's columns can
// only be changed at its root, and a partition can only be attached once its range is free. The order is therefore:
//
//  1. Detach what the source has detached.
//  2. Change the columns of each root; see changeColumns.
//  3. Move parents that the source has renamed or dropped out of the way, because other tables may take their names.
//  4. Apply the steps, which is the caller's part.
//  5. Give the parents their new names, or drop them.
//  6. Attach the partitions. One that cannot be attached is skipped.
type treeChange struct {
	*Event
	steps []schema.Step
	moved []movedParent
	// unlinked has the links of inheritance that are lifted while the steps are applied.
	unlinked []Inheritance
}

// movedParent is a parent under a temporary name. to is empty if the source has dropped it.
type movedParent struct{ from, temporary, to string }

// prepareTrees does parts 1 to 3 of a treeChange. It removes the actions that it has applied from the steps.
func (e *Event) prepareTrees(ctx context.Context, steps []schema.Step) (*treeChange, error) {
	c := &treeChange{Event: e}
	if e.db.Partitions == nil {
		return c, nil
	}
	c.steps = steps
	var err error
	c.unlinked, err = e.unlinkAltered(ctx, steps)
	if err != nil {
		return nil, err
	}
	newNames := map[string]string{} // the new names of parents, by their old names
	for i := range steps {
		if err := c.detach(ctx, &steps[i]); err != nil {
			return nil, err
		}
		c.recordParentNames(&steps[i], newNames)
	}
	if err := c.changeColumns(ctx); err != nil {
		return nil, err
	}
	for _, from := range slices.Sorted(maps.Keys(newNames)) {
		if err := c.moveAside(ctx, from, newNames[from]); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func parentsOf(p *schema.Partitioning) []schema.Parent {
	if p == nil {
		return nil
	}
	return p.Parents
}

// detach compares a table's parents before and after a step, from the nearest one up, and removes the first link that the
// step does not keep. It leaves the links further up, which other partitions still use. If the sink refuses to detach the
// table, attachStep later finds it attached wrongly, and skips it.
func (c *treeChange) detach(ctx context.Context, s *schema.Step) error {
	before, after := parentsOf(s.Before), parentsOf(s.Table.Partitioning)
	kept := 0
	for kept < min(len(before), len(after)) && before[kept].ID == after[kept].ID && before[kept].Bound == after[kept].Bound {
		kept++
	}
	// A partition that the source has dropped in lost WAL would keep its siblings from getting the parent's new columns.
	gone := s.To == fsm.TableRef{} || s.Reason == dispatcher.ReasonUnknownTable
	if kept == len(before) || s.From == (fsm.TableRef{}) || (!gone && s.Table.Partitioning == nil) {
		return nil
	}
	from, err := c.resolve(ctx, s.From, true)
	if err != nil || from.unusable != nil || from.claimedByOther {
		return err
	}
	_, err = c.attempt(ctx, func() error {
		parents, err := c.db.parentNames(s.Before)
		if err != nil {
			return err
		}
		child := append([]string{from.name}, parents...)[kept]
		node, err := c.db.Partitions.Node(ctx, c.Tx, child)
		if err != nil || node.Parent != parents[kept] {
			return err
		}
		return c.db.Partitions.Detach(ctx, c.Tx, child, node.Parent)
	})
	return err
}

// recordParentNames adds those of a table's earlier parents to newNames that the migration renames or drops. A dropped
// parent gets the empty name.
func (c *treeChange) recordParentNames(s *schema.Step, newNames map[string]string) {
	before, beforeErr := c.db.parentNames(s.Before)
	after, afterErr := c.db.parentNames(s.Table.Partitioning)
	if beforeErr != nil || afterErr != nil {
		return // attach reports the name
	}
	for i, parent := range parentsOf(s.Before) {
		at := slices.IndexFunc(parentsOf(s.Table.Partitioning), func(p schema.Parent) bool { return p.ID == parent.ID })
		switch {
		case at >= 0 && after[at] != before[i]:
			newNames[before[i]] = after[at]
		case at < 0 && slices.Contains(c.DDL.Change.Tables, parent.Name) && newNames[before[i]] == "":
			// Steps name a partitioned table only if it is dropped, or if an ordinary table takes its name.
			newNames[before[i]] = ""
		}
	}
}

func (c *treeChange) moveAside(ctx context.Context, from, to string) error {
	node, err := c.db.Partitions.Node(ctx, c.Tx, from)
	if err != nil || !node.Kind.isParent() {
		return err
	}
	temporary := c.db.Partitions.Beside(from, ReservedPrefix+"moved_"+digest(from)[:16])
	failure, err := c.attempt(ctx, func() error { return c.db.Tables.Rename(ctx, c.Tx, from, temporary, true) })
	if failure == nil && err == nil {
		c.moved = append(c.moved, movedParent{from, temporary, to})
	}
	return err
}

// finish does parts 5 and 6 of a treeChange.
func (c *treeChange) finish(ctx context.Context) error {
	// The parents depend on each other: a dropped one must go before the dropped one above it, and before a renamed one can
	// take its name. Repeat until a pass makes no progress. Those that remain get their old names back.
	for progress := true; progress; {
		left := c.moved[:0]
		for _, m := range c.moved {
			failure, err := c.attempt(ctx, func() error { return c.renameOrDrop(ctx, m) })
			if err != nil {
				return err
			}
			if failure != nil {
				left = append(left, m)
			}
		}
		progress, c.moved = len(left) < len(c.moved), left
	}
	for _, m := range c.moved {
		if _, err := c.attempt(ctx, func() error { return c.db.Tables.Rename(ctx, c.Tx, m.temporary, m.from, true) }); err != nil {
			return err
		}
	}
	return c.linkSteps(ctx)
}

func (c *treeChange) linkSteps(ctx context.Context) error {
	if err := c.changeLinks(ctx, c.unlinked, true); err != nil {
		return err
	}
	for i := range c.steps {
		if err := c.attachStep(ctx, &c.steps[i]); err != nil {
			return err
		}
		if err := c.linkInherited(ctx, &c.steps[i]); err != nil {
			return err
		}
	}
	return nil
}

// renameOrDrop gives a parent that was moved aside its new name, or drops it. Dropping a parent would drop its partitions
// too, so one that still has any is kept.
func (c *treeChange) renameOrDrop(ctx context.Context, m movedParent) error {
	if m.to != "" {
		return c.db.Tables.Rename(ctx, c.Tx, m.temporary, m.to, true)
	}
	below, err := c.db.Partitions.Descendants(ctx, c.Tx, m.temporary)
	if err != nil {
		return err
	}
	if len(below) > 0 {
		return Reject("table %s has partitions that this changefeed does not replicate", m.from)
	}
	return c.db.Tables.Drop(ctx, c.Tx, m.temporary)
}

// attachStep attaches a step's replica to its parents, unless the table is skipped. If that fails permanently, it skips the
// table.
func (c *treeChange) attachStep(ctx context.Context, s *schema.Step) error {
	at := slices.IndexFunc(c.updates, func(u gapUpdate) bool { return u.source == s.To })
	if s.Table.Partitioning == nil || at < 0 || isSkipped(c.updates[at].gap) {
		return nil
	}
	update := &c.updates[at]
	attach := func() error {
		if err := c.prepareRoot(ctx, update.name, s); err != nil {
			return err
		}
		if update.isStaged() { // the replica gets its definition at the swap
			_, err := c.db.attach(ctx, c.Tx, update.name, &s.Table)
			return err
		}
		return c.db.adoptDefinition(ctx, c.Tx, update.name, &s.Table)
	}
	failure, err := c.attempt(ctx, attach)
	for _, all := range []bool{false, true} {
		if failure == nil || !c.stages || len(parentsOf(s.Table.Partitioning)) == 0 {
			break
		}
		failure, err = c.attempt(ctx, func() error {
			if err := c.clearStaleRows(ctx, update, s, all); err != nil {
				return err
			}
			return attach()
		})
	}
	if failure != nil {
		update.gap = c.failureGap(update.name, "definition", failure)
	}
	return err
}

func (u *gapUpdate) isStaged() bool { return u.gap != nil && u.gap.Staging.Active }

// clearStaleRows is the last resort if the old rows of staged partitions keep a table from being attached: they may lie outside
// its new bound or inside it in a default partition, or keep the root from getting its types. It empties the table itself and
// the default partitions, or all partitions, but only those that are staged. Their swaps fill them again.
func (c *treeChange) clearStaleRows(ctx context.Context, update *gapUpdate, s *schema.Step, all bool) error {
	stale, err := c.stagedInTree(ctx, s)
	if err != nil {
		return err
	}
	for _, name := range stale {
		node, err := c.db.Partitions.Node(ctx, c.Tx, name)
		if err == nil && (all || node.Bound == "DEFAULT") {
			err = c.truncateOnly(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	if !update.isStaged() {
		return nil
	}
	want, err := c.db.layoutOf(update.name, &s.Table)
	if err != nil {
		return err
	}
	return c.reset(ctx, want, &schema.Step{Table: s.Table})
}

// stagedInTree lists the replicas below a step's root that are staged after this barrier.
func (c *treeChange) stagedInTree(ctx context.Context, s *schema.Step) ([]string, error) {
	parents, err := c.db.parentNames(s.Table.Partitioning)
	if err != nil {
		return nil, err
	}
	tree, err := c.db.Partitions.Descendants(ctx, c.Tx, parents[len(parents)-1])
	if err != nil {
		return nil, err
	}
	earlier, err := c.db.stagedAmong(ctx, c.Tx, c.Spec, tree)
	staged := map[string]bool{}
	for _, table := range earlier {
		staged[table.name] = true
	}
	for i := range c.updates { // these gaps are not stored yet
		staged[c.updates[i].name] = c.updates[i].isStaged()
	}
	return slices.DeleteFunc(tree, func(name string) bool { return !staged[name] }), err
}

func isSkipped(gap *dispatcher.Gap) bool { return gap != nil && gap.Reason != "" }

// prepareRoot reconciles the root that a replica is about to be attached to. A root without partitions is in no step, so it can
// have missed changes of its columns.
func (c *treeChange) prepareRoot(ctx context.Context, name string, s *schema.Step) error {
	parents, err := c.db.parentNames(s.Table.Partitioning)
	if len(parents) == 0 {
		return err
	}
	root := parents[len(parents)-1]
	if current, err := c.db.rootOf(ctx, c.Tx, name); err != nil || current == root {
		return err
	}
	if node, err := c.db.Partitions.Node(ctx, c.Tx, root); err != nil || !node.Kind.isParent() {
		return err
	}
	return c.reconcileRoot(ctx, root, s)
}
