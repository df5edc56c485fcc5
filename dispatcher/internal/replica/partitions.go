package replica

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Each partition is replicated as a table of its own. The sink attaches those replicas to partitioned tables like the source's,
// so that they can be queried through their parents. It creates the parents that are missing.

// Partitions inspects and changes trees of partitions. A parent is normally a partitioned table. If the source's bounds
// could select other rows at the sink, it is instead an empty table that Weir creates, and from which the partitions
// inherit.
type Partitions interface {
	// Node describes a relation.
	Node(ctx context.Context, tx sqltoken.Tx, name string) (Node, error)
	// Descendants lists all tables below a parent.
	Descendants(ctx context.Context, tx sqltoken.Tx, parent string) ([]string, error)
	// Family lists the tables that have a common ancestor with a table, including itself, each after those that it inherits from.
	Family(ctx context.Context, tx sqltoken.Tx, table string) ([]string, error)
	// Lock excludes other writers that attach to the same tree, until the transaction ends.
	Lock(ctx context.Context, tx sqltoken.Tx, root string) error
	// CreateParent creates a parent with the columns of another table, in the source's order. Unless it is declarative, partitions
	// inherit from it.
	CreateParent(ctx context.Context, tx sqltoken.Tx, name, like string, source *schema.Parent, declarative bool) error
	// Attach gives the child the parent's columns and constraints, and attaches it. The root gets the columns that it lacks.
	Attach(ctx context.Context, tx sqltoken.Tx, child, parent, root, bound string) error
	Detach(ctx context.Context, tx sqltoken.Tx, child, parent string) error
	// Inheritances lists the links between a table and the ordinary tables above and below it.
	Inheritances(ctx context.Context, tx sqltoken.Tx, table string) ([]Inheritance, error)
	// SetInheritance adds or removes a link. A new child first gets the parent's types and constraints.
	SetInheritance(ctx context.Context, tx sqltoken.Tx, link Inheritance, linked bool) error
	// Beside returns the sink's name for a relation in the same schema as table.
	Beside(table, name string) string
	// SameBound reports whether two bounds have the same constants.
	SameBound(a, b string) bool
}

// Node is a relation's place in a tree of partitions.
type Node struct {
	Kind NodeKind
	// Parent is empty unless the relation is attached. Bound is empty unless the parent is a partitioned table.
	Parent, Bound string
	// Inherits is set if the relation takes columns from any other, which need not be a parent.
	Inherits bool
}

// NodeKind says whether a relation can be a parent.
type NodeKind uint8

// The kinds of relations. The zero value means that there is none of that name.
const (
	NodePartitioned NodeKind = iota + 1
	NodeInherited            // see Partitions
	NodeView
	NodeOther
)

func (k NodeKind) isParent() bool { return k == NodePartitioned || k == NodeInherited }

// parentNames returns the sink's names for a table's parents, nearest first.
func (d *Database) parentNames(p *schema.Partitioning) (names []string, err error) {
	if p == nil {
		return nil, nil
	}
	for i := range p.Parents {
		name, err := d.Table(dispatcher.TableName(p.Parents[i].Name))
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

// rootOf returns the topmost parent of a table at the sink, or "" if the table is not attached.
func (d *Database) rootOf(ctx context.Context, tx sqltoken.Tx, name string) (root string, err error) {
	for d.Partitions != nil {
		node, err := d.Partitions.Node(ctx, tx, name)
		if err != nil || node.Parent == "" {
			return root, err
		}
		root, name = node.Parent, node.Parent
	}
	return "", nil
}

// attachment is the chain of tables from a replica up to its root.
type attachment struct {
	db     *Database
	tx     sqltoken.Tx
	source *schema.Table
	// names has the replica and then its parents, and nodes their current states.
	names []string
	nodes []Node
}

// attach makes a replica a partition of the same tables as at the source, and reports whether it has changed anything. It rejects
// a replica that is attached in another way, because detaching that one is the user's decision.
func (d *Database) attach(ctx context.Context, tx sqltoken.Tx, name string, source *schema.Table) (changed bool, err error) {
	if d.Partitions == nil || source.Partitioning == nil {
		return false, nil
	}
	parents, err := d.parentNames(source.Partitioning)
	if err != nil {
		return false, err
	}
	a := &attachment{db: d, tx: tx, source: source, names: append([]string{name}, parents...)}
	if complete, err := a.inspect(ctx); complete || err != nil {
		return false, err
	}
	if err := d.Partitions.Lock(ctx, tx, a.root()); err != nil {
		return false, err
	}
	if complete, err := a.inspect(ctx); complete || err != nil { // another dispatcher may have been first
		return complete, err
	}
	return true, a.build(ctx)
}

func (a *attachment) root() string { return a.names[len(a.names)-1] }

// inspect reads the nodes, and reports whether nothing is left to do.
func (a *attachment) inspect(ctx context.Context) (complete bool, err error) {
	a.nodes = make([]Node, len(a.names))
	for i, name := range a.names {
		a.nodes[i], err = a.db.Partitions.Node(ctx, a.tx, name)
		if err != nil {
			return false, err
		}
	}
	if slices.ContainsFunc(a.nodes[1:], func(n Node) bool { return n.Kind == NodeView }) {
		// A view with a parent's name means that the user wants the partitions to stay separate tables.
		return true, nil
	}
	complete = true
	for i, node := range a.nodes {
		if err := a.checkNode(i); err != nil {
			return false, err
		}
		complete = complete && (node.Parent != "" || i == len(a.nodes)-1)
	}
	return complete, nil
}

func (a *attachment) checkNode(i int) error {
	node, name, isRoot := &a.nodes[i], a.names[i], i == len(a.nodes)-1
	tbl := &Layout{Name: a.names[0]}
	switch {
	case i > 0 && node.Kind == NodeOther:
		return tbl.mismatch("at the source it is a partition of %s, which at the sink is not a partitioned table", name).
			Next("rename or drop that table")
	case node.Parent == "":
		return nil
	case isRoot || node.Parent != a.names[i+1]:
		return tbl.mismatch("%s is a partition of %s, but not at the source", name, node.Parent).Next("detach it at the sink")
	case node.Bound != "" && !a.db.Partitions.SameBound(node.Bound, a.source.Partitioning.Parents[i].Bound):
		return tbl.mismatch("partition %s has the bound %s, but at the source %s",
			name, Excerpt(node.Bound), Excerpt(a.source.Partitioning.Parents[i].Bound)).
			Next("detach it at the sink, so that it is attached again")
	default:
		return nil
	}
}

// build creates and attaches what is missing, from the root down, so that each table takes its types from the one above.
func (a *attachment) build(ctx context.Context) error {
	parents, top := a.source.Partitioning.Parents, len(a.nodes)-1
	declarative := a.nodes[top].Kind == NodePartitioned ||
		(a.nodes[top].Kind == 0 && !slices.ContainsFunc(parents, func(p schema.Parent) bool { return len(p.Key) == 0 }))
	for i := top; i >= 0; i-- {
		if i > 0 && a.nodes[i].Kind == 0 {
			if err := a.createParent(ctx, i, declarative); err != nil {
				return err
			}
		}
		if i == top || a.nodes[i].Parent != "" {
			continue
		}
		if err := a.checkTypes(ctx, a.names[i+1]); err != nil {
			return err
		}
		if err := a.db.Partitions.Attach(ctx, a.tx, a.names[i], a.names[i+1], a.root(), parents[i].Bound); err != nil {
			return err
		}
	}
	return nil
}

func (a *attachment) createParent(ctx context.Context, i int, declarative bool) error {
	source := &a.source.Partitioning.Parents[i-1]
	if declarative && len(source.Key) == 0 {
		return (&Layout{Name: a.names[0]}).mismatch("its parent %s has a partition key that cannot be reproduced, such as an expression", a.names[i]).
			Next("create that table at the sink as a partition of %s", a.names[min(i+1, len(a.names)-1)])
	}
	return a.db.Partitions.CreateParent(ctx, a.tx, a.names[i], a.names[0], source, declarative)
}

// checkTypes rejects a parent whose types would change values, before the replica is converted to them.
func (a *attachment) checkTypes(ctx context.Context, parent string) error {
	tbl, err := a.db.layout(ctx, a.tx, parent)
	if tbl == nil {
		return err
	}
	for i := range a.source.Columns {
		col := &a.source.Columns[i]
		if have := tbl.Find(col.Name); have != nil && !a.db.IsLossless(have.Declared, col.Type) {
			return (&Layout{Name: a.names[0]}).mismatch("column %s of its parent %s is declared %s, which would change values of the source's type %s",
				col.Name, parent, have.Declared, col.Type).
				Next("declare it %s", a.db.Declare(col.Type))
		}
	}
	return nil
}
