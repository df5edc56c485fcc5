package replica

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// A query of a table also returns the rows of the tables that inherit from it. If both are replicated, their replicas must therefore
// be linked as they are at the source. The event triggers do not log those links. A reconciliation finds the ones that differ, and
// requests a barrier whose definition has them.

// Inheritance is a link between two ordinary tables.
type Inheritance struct{ Child, Parent string }

// wantedLinks returns the links that a replica lacks, and those that it has although its source does not. Links to tables that are
// not replicas are the user's.
func (d *Database) wantedLinks(
	name string, source *schema.Table, have []Inheritance, isReplica func(string) (bool, error),
) (missing, extra []Inheritance, err error) {
	var want []Inheritance
	for _, parent := range source.Inherits.Parents {
		if parentName := d.nameOf(parent); parentName != "" {
			want = append(want, Inheritance{name, parentName})
		}
	}
	for _, link := range slices.Concat(want, have) {
		wanted := slices.Contains(want, link)
		if link.Child != name || (wanted && slices.Contains(have, link)) {
			continue
		}
		switch replicated, err := isReplica(link.Parent); {
		case err != nil:
			return nil, nil, err
		case replicated && wanted:
			missing = append(missing, link)
		case replicated:
			extra = append(extra, link)
		}
	}
	return missing, extra, nil
}

func (e *Event) isOwnReplica(ctx context.Context, name string) (bool, error) {
	registered, err := e.db.registered(ctx, e.Tx, name)
	if err != nil || len(registered.key) == 0 {
		return false, err
	}
	found, err := e.db.occupant(ctx, e.Tx, e.Spec, name, registered.source, true)
	return found.own, err
}

// linkInherited gives a step's replica the links of its definition. A link that the sink refuses is reported by a reconciliation.
func (e *Event) linkInherited(ctx context.Context, s *schema.Step) error {
	name := e.db.nameOf(s.To)
	if s.Table.Inherits == nil || name == "" {
		return nil
	}
	have, err := e.db.Partitions.Inheritances(ctx, e.Tx, name)
	if err != nil {
		return err
	}
	missing, extra, err := e.db.wantedLinks(name, &s.Table, have, func(parent string) (bool, error) { return e.isOwnReplica(ctx, parent) })
	if err != nil || len(missing)+len(extra) == 0 {
		return err
	}
	if own, err := e.isOwnReplica(ctx, name); !own {
		return err
	}
	if err := e.changeLinks(ctx, extra, false); err != nil {
		return err
	}
	return e.changeLinks(ctx, missing, true)
}

func (e *Event) changeLinks(ctx context.Context, links []Inheritance, linked bool) error {
	for _, link := range links {
		if _, err := e.attempt(ctx, func() error { return e.db.Partitions.SetInheritance(ctx, e.Tx, link, linked) }); err != nil {
			return err
		}
	}
	return nil
}

// unlinkAltered separates replicas that a migration alters in place, and returns their links under the new names. A change of the
// parent would otherwise reach the child twice, which then needs a copy.
func (e *Event) unlinkAltered(ctx context.Context, steps []schema.Step) (restore []Inheritance, err error) {
	newNames := map[string]string{}
	for i := range steps {
		if s := &steps[i]; s.Copy == 0 && s.Reason == "" && len(s.Actions) > 0 && len(parentsOf(s.Table.Partitioning)) == 0 {
			newNames[e.db.nameOf(s.From)] = e.db.nameOf(s.To)
		}
	}
	if len(newNames) < 2 {
		return nil, nil
	}
	for i := range steps {
		name := e.db.nameOf(steps[i].From)
		if newNames[name] == "" {
			continue
		}
		links, err := e.db.Partitions.Inheritances(ctx, e.Tx, name)
		links = slices.DeleteFunc(links, func(l Inheritance) bool { return l.Child != name || newNames[l.Parent] == "" })
		if err == nil {
			err = e.changeLinks(ctx, links, false)
		}
		if err != nil {
			return nil, err
		}
		for _, link := range links {
			restore = append(restore, Inheritance{newNames[link.Child], newNames[link.Parent]})
		}
	}
	return restore, nil
}

// unlinkChildren frees the replicas that inherit from one that is about to be dropped, because they would prevent that.
func (e *Event) unlinkChildren(ctx context.Context, name string) error {
	if e.db.Partitions == nil {
		return nil
	}
	links, err := e.db.Partitions.Inheritances(ctx, e.Tx, name)
	for _, link := range links {
		child, err := e.db.registered(ctx, e.Tx, link.Child)
		if err == nil && link.Parent == name && child.source != (fsm.TableRef{}) {
			err = e.db.Partitions.SetInheritance(ctx, e.Tx, link, false)
		}
		if err != nil {
			return err
		}
	}
	return err
}
