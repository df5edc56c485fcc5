package replica

import (
	"context"
	"reflect"
	"slices"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// changeColumns applies the column changes of attached partitions. PostgreSQL lets only the root of a tree add, drop,
// rename or retype a column, and applies that to all partitions. The migration, however, has the same actions in the step
// of each partition. changeColumns therefore groups the steps by root, applies the actions once to each root, and removes
// them from the steps.
func (c *treeChange) changeColumns(ctx context.Context) error {
	var roots []string
	members := map[string][]*schema.Step{}
	for i := range c.steps {
		s := &c.steps[i]
		if s.From == (fsm.TableRef{}) || s.To == (fsm.TableRef{}) || (len(s.Actions) == 0 && s.Copy == 0) {
			continue
		}
		root, err := c.prepareMember(ctx, s)
		if err != nil {
			return err
		}
		if root == "" || len(parentsOf(s.Table.Partitioning)) == 0 {
			continue
		}
		if members[root] == nil {
			roots = append(roots, root)
		}
		members[root] = append(members[root], s)
	}
	for _, root := range roots {
		if err := c.changeRoot(ctx, root, members[root]); err != nil {
			return err
		}
	}
	return nil
}

// prepareMember returns the root of a step's replica, if it has one and may be changed. It empties a replica that is to be copied
// again, because a column of a partitioned or inherited table can get any type only while all tables below it are empty. A
// staged copy leaves that to its swap.
func (c *treeChange) prepareMember(ctx context.Context, s *schema.Step) (root string, err error) {
	from, err := c.resolve(ctx, s.From, true)
	if err != nil || from.unusable != nil || from.claimedByOther || (from.protected && s.Copy != schema.CopyReplace) {
		return "", err
	}
	node, err := c.db.Partitions.Node(ctx, c.Tx, from.name)
	if err != nil {
		return "", err
	}
	if node.Inherits && !c.stages && s.Reason == "" && s.Copy != 0 && s.Copy != schema.CopyMerge {
		if _, err := c.attempt(ctx, func() error { return c.truncateOnly(ctx, from.name) }); err != nil {
			return "", err
		}
	}
	return c.db.rootOf(ctx, c.Tx, from.name)
}

// isLocal reports whether an action can differ between the partitions of a table.
func isLocal(a schema.Action) bool { return a.Kind == schema.ActionDropNotNull }

func sharedActions(s *schema.Step) []schema.Action {
	return slices.DeleteFunc(slices.Clone(s.Actions), isLocal)
}

// changeRoot applies the actions of one step, the model, to the root. Every partition whose own actions differ from those,
// or for which they could not be applied exactly, is copied again.
func (c *treeChange) changeRoot(ctx context.Context, root string, steps []*schema.Step) error {
	model := steps[max(0, slices.IndexFunc(steps, func(s *schema.Step) bool { return s.Copy == 0 && s.Reason == "" }))]
	actions, exact := sharedActions(model), false
	if len(actions) > 0 {
		var err error
		exact, err = c.applyToRoot(ctx, root, model, actions)
		if err != nil {
			return err
		}
	}
	for _, s := range steps {
		if own := sharedActions(s); (len(actions) > 0 || len(own) > 0) && (!exact || !reflect.DeepEqual(own, actions)) {
			s.Copy = max(s.Copy, schema.CopyOwn)
		}
		s.Actions = slices.DeleteFunc(slices.Clone(s.Actions), func(a schema.Action) bool { return !isLocal(a) })
		for i := range s.Actions { // a partition cannot allow NULL unless its root does
			err := c.tryEdit(ctx, root, func(tbl *Layout, rows bool) error { return c.applyExact(ctx, tbl, nil, &s.Actions[i], rows) })
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// applyToRoot applies actions to a root. It reports whether they were applied exactly, so that the model's partition still
// has the source's rows.
func (c *treeChange) applyToRoot(ctx context.Context, root string, model *schema.Step, actions []schema.Action) (exact bool, err error) {
	// If another changefeed writes to this tree, it is at another position, and would lose values if a column were dropped
	// or renamed now. Leave the root alone. The partitions are then copied again, and their reset adds the missing columns
	// to the root.
	if shared, err := c.isShared(ctx, root); shared || err != nil {
		return false, err
	}
	if model.Copy == 0 && model.Reason == "" && !c.resumed && !c.Replayed {
		failure, err := c.attempt(ctx, func() error {
			want, err := c.rootLayout(ctx, root, model)
			if err != nil {
				return err
			}
			return c.applyActions(ctx, want, &schema.Step{Table: model.Table, Actions: actions})
		})
		if failure == nil {
			return err == nil, err
		}
	}
	return false, c.applyDropsAndRenames(ctx, root, actions)
}

// isShared reports whether another changefeed writes one of the tables below a root.
func (e *Event) isShared(ctx context.Context, root string) (bool, error) {
	tables, err := e.db.Partitions.Descendants(ctx, e.Tx, root)
	for _, table := range tables {
		others, err := e.countFenceRows(ctx, table, "cluster <> ? OR changefeed <> ?", e.Spec.Cluster, e.Spec.Changefeed)
		if others > 0 || err != nil {
			return others > 0, err
		}
	}
	return false, err
}

// rootLayout returns the layout that a root needs for a step's partition. A root needs no primary key.
func (e *Event) rootLayout(ctx context.Context, root string, s *schema.Step) (*Layout, error) {
	want, err := e.db.layoutOf(root, &s.Table)
	if err != nil {
		return nil, err
	}
	have, err := e.db.layout(ctx, e.Tx, root)
	if have != nil && len(have.Key) == 0 {
		want.Key = nil
	}
	return want, err
}

// reconcileTree alters a table until it can store rows of the wanted layout. An attached table gets its columns from its
// root, so the root is reconciled first.
func (e *Event) reconcileTree(ctx context.Context, want *Layout, s *schema.Step) error {
	if len(parentsOf(s.Table.Partitioning)) > 0 {
		root, err := e.db.rootOf(ctx, e.Tx, want.Name)
		if err == nil && root != "" {
			err = e.reconcileRoot(ctx, root, s)
		}
		if err != nil {
			return err
		}
	}
	return e.reconcile(ctx, want, s)
}

func (e *Event) reconcileRoot(ctx context.Context, root string, s *schema.Step) error {
	want, err := e.rootLayout(ctx, root, s)
	if err != nil {
		return err
	}
	return e.reconcile(ctx, want, &schema.Step{Table: s.Table, Copy: s.Copy})
}
