package replica

import (
	"cmp"
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// A swap ends a staged copy (staging.go). It happens at a barrier that changes nothing, and that comes after everything which
// the pages have read. No span is writing then, and the staging table has exactly the source's rows at that position.
//
// Renaming the staging table would lose the replica's indexes, grants and views. Instead, one transaction deletes the old rows,
// alters the empty replica, and inserts the new rows. If that fails permanently, the replica keeps its old rows and is skipped.
//
// There are two complications:
//
//   - Partitions share their columns, which can get another type only while all partitions are empty. Those whose swap alters
//     them form a group, which waits for its last member and is swapped together. So do those that one transaction has
//     reloaded (reload.go).
//   - MySQL cannot alter a table inside a transaction. It builds a table like the replica, and exchanges the two by name. Its
//     grants and views refer to names, so they stay.

// Rebuilder replaces a table atomically on a database without transactional DDL.
type Rebuilder interface {
	// HasForeignKeys reports whether a foreign key leads from or to the table. It would not survive Exchange.
	HasForeignKeys(ctx context.Context, tx sqltoken.Tx, table string) (bool, error)
	// CreateLike creates an empty table with the columns and indexes of another.
	CreateLike(ctx context.Context, tx sqltoken.Tx, name, like string) error
	// Exchange renames table to replaced, and rebuilt to table, in one step.
	Exchange(ctx context.Context, tx sqltoken.Tx, table, rebuilt, replaced string) error
}

// These follow the name of the staging table.
const rebuiltSuffix, replacedSuffix = "_new", "_old"

// stagedCopy is a table with a staging table.
type stagedCopy struct {
	source fsm.TableRef
	name   string
	gaps   []dispatcher.Gap
	// The remaining fields are set once a barrier can swap the table.
	staging string
	saved   savedColumns
	step    *schema.Step
	want    *Layout
}

func (d *Database) stagedCopy(ctx context.Context, tx sqltoken.Tx, spec *dispatcher.SinkSpec, name string, source fsm.TableRef) (*stagedCopy, error) {
	gaps, err := d.gaps(tx, spec, source).overlapping(ctx, fsm.WholeTable())
	return &stagedCopy{source: source, name: name, gaps: gaps}, err
}

func (c *stagedCopy) alters() bool {
	return slices.ContainsFunc(c.gaps, func(g dispatcher.Gap) bool { return g.Staging.Alters })
}

// isGrouped reports whether the table is swapped with those of its family for which the same holds.
func (c *stagedCopy) isGrouped() bool { return c.alters() || isJoint(c.gaps) }

// isStale is false if the replica was empty, and so has had its final definition since the copy began.
func (c *stagedCopy) isStale() bool { return dispatcher.StaleSince(c.gaps) != 0 }

// family returns the tables that share columns with a table, including itself.
func (d *Database) family(ctx context.Context, tx sqltoken.Tx, name string) ([]string, error) {
	if d.Partitions == nil {
		return []string{name}, nil
	}
	return d.Partitions.Family(ctx, tx, name)
}

// stagedAmong returns those of the replicas that have a staged gap and a staging table. A table that is dropped from the
// changefeed leaves both behind, so the user can exclude it by dropping its staging table. It also returns the members of a joint
// reload that are about to get both.
func (d *Database) stagedAmong(ctx context.Context, tx sqltoken.Tx, spec *dispatcher.SinkSpec, names []string) (list []*stagedCopy, err error) {
	for _, name := range names {
		registered, err := d.registered(ctx, tx, name)
		if err != nil {
			return nil, err
		}
		c, err := d.stagedCopy(ctx, tx, spec, name, registered.source)
		if err != nil {
			return nil, err
		}
		if isJoint(c.gaps) && slices.ContainsFunc(c.gaps, awaitsBarrier) {
			list = append(list, c)
			continue
		}
		if !isStaged(c.gaps) {
			continue
		}
		staging, err := d.gaps(tx, spec, c.source).staging(ctx, name)
		if err != nil {
			return nil, err
		}
		if staging != nil {
			list = append(list, c)
		}
	}
	return list, nil
}

// filledGroup returns a table's group, which is usually that table alone. It returns nothing unless all members are filled.
func (d *Database) filledGroup(ctx context.Context, tx sqltoken.Tx, spec *dispatcher.SinkSpec, name string, source fsm.TableRef) ([]*stagedCopy, error) {
	own, err := d.stagedCopy(ctx, tx, spec, name, source)
	if err != nil || !isFilled(own.gaps) {
		return nil, err
	}
	if !own.isGrouped() {
		return []*stagedCopy{own}, nil
	}
	family, err := d.family(ctx, tx, name)
	if err != nil {
		return nil, err
	}
	group, err := d.stagedAmong(ctx, tx, spec, family)
	group = slices.DeleteFunc(group, func(c *stagedCopy) bool { return !c.isGrouped() })
	switch {
	case err != nil, slices.ContainsFunc(group, func(c *stagedCopy) bool { return !isFilled(c.gaps) }):
		return nil, err
	case !slices.ContainsFunc(group, func(c *stagedCopy) bool { return c.source == source }):
		return []*stagedCopy{own}, nil // it has lost its staging table, so the barrier restarts its copy
	default:
		return group, nil
	}
}

func changesNothing(s *schema.Step) bool {
	return s.From == s.To && s.Copy == 0 && s.Reason == "" && !s.Truncate && len(s.Actions) == 0
}

// swapCopies swaps the filled tables among those of the steps, which change nothing. It returns all filled tables, including
// those that have to wait for a later barrier. Their steps must not be applied, because that would restart their copies.
func (e *Event) swapCopies(ctx context.Context, steps []*schema.Step) (filled map[fsm.TableRef]*stagedCopy, err error) {
	filled = map[fsm.TableRef]*stagedCopy{}
	for _, s := range steps {
		c, err := e.filledCopy(ctx, s)
		if err != nil {
			return nil, err
		}
		if c != nil {
			filled[s.To] = c
		}
	}
	visited := map[fsm.TableRef]bool{}
	for _, s := range steps {
		if filled[s.To] == nil || visited[s.To] {
			continue
		}
		group, err := e.db.filledGroup(ctx, e.Tx, e.Spec, filled[s.To].name, s.To)
		if err != nil {
			return nil, err
		}
		for i, member := range group {
			visited[member.source] = true
			group[i] = filled[member.source]
		}
		if err := e.swapGroup(ctx, group); err != nil {
			return nil, err
		}
	}
	return filled, nil
}

// filledCopy returns nil unless a step's table has a complete staging table with the step's definition.
func (e *Event) filledCopy(ctx context.Context, s *schema.Step) (*stagedCopy, error) {
	if e.resumed || e.Replayed || !changesNothing(s) {
		return nil, nil
	}
	t, err := e.resolve(ctx, s.To, true)
	if err != nil || t.protected || !isFilled(t.gaps) {
		return nil, err
	}
	staging, err := e.db.gaps(e.Tx, e.Spec, s.To).staging(ctx, t.name)
	if staging == nil {
		return nil, err
	}
	c := &stagedCopy{source: s.To, name: t.name, staging: staging.Name, gaps: t.gaps, step: s}
	c.want, _ = e.db.layoutOf(t.name, &s.Table) // applyStep reports an error
	if c.want == nil || staging.incompatibility(c.want) != "" {
		return nil, nil
	}
	if replica, err := e.db.layout(ctx, e.Tx, t.name); err != nil || !staging.stagesDomainsFor(replica, c.want) {
		return nil, err
	}
	return c, nil
}

// swapGroup swaps a group, unless the barrier is too early for a member. A member that is not at the barrier is nil.
func (e *Event) swapGroup(ctx context.Context, group []*stagedCopy) error {
	isAhead := func(g dispatcher.Gap) bool { return g.Staging.ReadUpTo > e.DDL.Key.Position.TS }
	if len(group) == 0 || slices.ContainsFunc(group, func(c *stagedCopy) bool { return c == nil || slices.ContainsFunc(c.gaps, isAhead) }) {
		return nil
	}
	failure, err := e.attempt(ctx, func() error {
		if e.transactional {
			return e.replaceRows(ctx, group)
		}
		return e.replaceWithoutTransactionalDDL(ctx, group[0])
	})
	if err != nil {
		return err
	}
	for _, c := range group {
		update := gapUpdate{source: c.source, name: c.name}
		if failure != nil {
			update.gap = e.failureGap(c.name, "rows", failure)
			update.gap.StaleSinceMS = dispatcher.StaleSince(c.gaps)
		}
		e.updates = append(e.updates, update)
		if _, err := e.attempt(ctx, func() error { return e.db.gaps(e.Tx, e.Spec, c.source).dropStaging(ctx, c.name) }); err != nil {
			return err
		}
	}
	return nil
}

func (e *Event) replaceRows(ctx context.Context, group []*stagedCopy) error {
	phases := []func(context.Context, *stagedCopy) error{e.prepareReplica, e.saveOwnColumns, e.deleteOldRows, e.alterReplica, e.insertNewRows}
	for _, phase := range phases {
		for _, c := range group {
			if err := phase(ctx, c); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *Event) prepareReplica(ctx context.Context, c *stagedCopy) error {
	if err := e.db.createMissing(ctx, e.Tx, c.name, &c.step.Table); err != nil {
		return err
	}
	if err := e.db.checkSideEffects(ctx, e.Tx, c.name); err != nil || e.db.Lock == "" {
		return err
	}
	// A lock that is not granted at once makes the barrier start over, so take the locks before the expensive statements.
	tables := e.db.QuoteTable(c.staging)
	if c.alters() {
		tables += ", " + e.db.QuoteTable(c.name)
	}
	return Exec(ctx, e.Tx, e.db.Lock+" "+tables)
}

// deleteOldRows does not use TRUNCATE, which would block readers, and show an empty table to those with an earlier snapshot.
func (e *Event) deleteOldRows(ctx context.Context, c *stagedCopy) error {
	return e.edit(ctx, c.name, func(tbl *Layout, _ bool) error {
		return Exec(ctx, e.Tx, e.db.Delete+" "+tbl.Only+e.db.QuoteTable(c.name))
	})
}

func (e *Event) alterReplica(ctx context.Context, c *stagedCopy) error {
	if !c.isStale() {
		return e.verify(ctx, c.want, &c.step.Table)
	}
	return e.reconcileEmpty(ctx, c.want, c.step)
}

func (e *Event) insertNewRows(ctx context.Context, c *stagedCopy) error {
	tbl, err := e.db.layout(ctx, e.Tx, c.want.Name)
	if err != nil {
		return err
	}
	if tbl == nil {
		return Reject("the table has been dropped")
	}
	var columns []Column
	for _, col := range c.want.Columns {
		have := tbl.Find(col.Name)
		if have == nil {
			return Reject("it has no column %s", col.Name)
		}
		if !have.Generated {
			columns = append(columns, col)
		}
	}
	for _, statement := range e.db.insertStatements(tbl, c, columns) {
		if err := Exec(ctx, e.Tx, statement); err != nil {
			return err
		}
	}
	return nil
}

func (e *Event) replaceWithoutTransactionalDDL(ctx context.Context, c *stagedCopy) error {
	if err := e.prepareReplica(ctx, c); err != nil {
		return err
	}
	if c.alters() {
		linked, err := e.db.Rebuilder.HasForeignKeys(ctx, e.Tx, c.name)
		if err != nil {
			return err
		}
		if !linked {
			return e.rebuild(ctx, *c)
		}
		if err := e.convertOldRows(ctx, c); err != nil {
			return err
		}
	}
	if err := e.saveOwnColumns(ctx, c); err != nil {
		return err
	}
	if err := e.alterReplica(ctx, c); err != nil {
		return err
	}
	err := Exec(ctx, e.Tx, "BEGIN")
	if err == nil {
		err = e.deleteOldRows(ctx, c)
	}
	if err == nil {
		err = e.insertNewRows(ctx, c)
	}
	if err == nil {
		return Exec(ctx, e.Tx, "COMMIT")
	}
	// If the transaction stayed open, the next DDL would commit the deletion. A failed rollback therefore ends the attempt.
	return cmp.Or(Exec(ctx, e.Tx, "ROLLBACK"), err)
}

// convertOldRows changes the types of a table that cannot be rebuilt, as far as its old values allow. They are replaced next.
func (e *Event) convertOldRows(ctx context.Context, c *stagedCopy) error {
	for i := range c.want.Columns {
		err := e.tryEdit(ctx, c.name, func(tbl *Layout, _ bool) error { return e.reconcileColumn(ctx, tbl, &c.want.Columns[i], false) })
		if err != nil {
			return err
		}
	}
	return nil
}

// rebuild fills a new table that is like the replica, and exchanges the two.
func (e *Event) rebuild(ctx context.Context, c stagedCopy) error {
	if err := e.findOwnColumns(ctx, &c); err != nil {
		return err
	}
	rebuilt := *c.want
	rebuilt.Name = c.staging + rebuiltSuffix
	c.want = &rebuilt
	if err := e.db.Rebuilder.CreateLike(ctx, e.Tx, rebuilt.Name, c.name); err != nil {
		return err
	}
	if err := e.alterReplica(ctx, &c); err != nil {
		return err
	}
	if err := e.insertNewRows(ctx, &c); err != nil {
		return err
	}
	return e.db.Rebuilder.Exchange(ctx, e.Tx, c.name, rebuilt.Name, c.staging+replacedSuffix)
}
