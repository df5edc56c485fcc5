package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// Outline is what one query over all tables tells about each.
type Outline struct {
	// Version changes with the table's definition.
	Version string
	Traits
	// The remaining fields are set only for PostgreSQL. ID and File are as in [catalog.Replica].
	Table    fsm.TableRef
	ID, File uint32
	Parents  []string
	// Partitioned is set for a partitioned table.
	Partitioned bool
}

// sinkCatalog implements [catalog.Sink]. Its maps are keyed by folded names.
type sinkCatalog struct {
	db   *Database
	conn sqltoken.Tx
	spec *dispatcher.SinkSpec

	outlines      map[string]*Outline
	registrations map[string]registration
	// claimed has the tables with a fence row of the changefeed, and claimedByOther those that another changefeed writes now.
	claimed, claimedByOther map[string]bool
	gapReasons              map[string]string // by the gaps' id
	// outdated has the registrations that have changed while the outlines were read. begun is the last barrier in the journal.
	outdated map[string]registration
	begun    fsm.Position
	// seesTriggers is nil if the database hides none.
	seesTriggers func(table string) bool
}

// Catalog implements [verify.Sink]. The number of its round trips does not depend on that of the tables.
func (r *readBack) Catalog(ctx context.Context) (catalog.Sink, error) {
	c := &sinkCatalog{
		db: r.db, conn: r.conn, spec: &dispatcher.SinkSpec{Cluster: r.owner.Cluster, Changefeed: r.owner.Changefeed},
		outlines: map[string]*Outline{}, registrations: map[string]registration{}, claimed: map[string]bool{}, claimedByOther: map[string]bool{},
		gapReasons: map[string]string{},
	}
	for _, part := range []struct {
		table string
		read  func(context.Context) error
	}{{TablesTable, c.readRegistrations}, {sqltoken.FenceTable, c.readClaims}, {GapTable, c.readGaps}} {
		exists, err := r.exists(ctx, part.table)
		if exists {
			err = part.read(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	outlines, err := r.db.Tables.Outlines(ctx, r.conn)
	if err != nil {
		return nil, err
	}
	for name, outline := range outlines {
		c.outlines[r.db.FoldTable(name)] = outline
	}
	if r.db.SeesTriggers != nil {
		c.seesTriggers, err = r.db.SeesTriggers(ctx, r.conn)
		if err != nil {
			return nil, err
		}
	}
	return c, c.findOwnChanges(ctx, r.owner.Run)
}

func (c *sinkCatalog) readRegistrations(ctx context.Context) (err error) {
	c.registrations, err = c.queryRegistrations(ctx)
	return err
}

func (c *sinkCatalog) queryRegistrations(ctx context.Context) (map[string]registration, error) {
	all := map[string]registration{}
	return all, c.db.eachRow(ctx, c.conn, "SELECT name, source_schema, source_table, key_columns FROM "+TablesTable, nil, func(rows *sql.Rows) error {
		var name, key string
		var r registration
		err := rows.Scan(&name, &r.source.Schema, &r.source.Name, &key)
		err = errors.Join(err, r.decodeKey(key))
		all[c.db.FoldTable(name)] = r
		return err
	})
}

func (c *sinkCatalog) readClaims(ctx context.Context) error {
	query := "SELECT DISTINCT table_name, cluster, changefeed, released FROM " + sqltoken.FenceTable
	return c.db.eachRow(ctx, c.conn, query, nil, func(rows *sql.Rows) error {
		var name, cluster, changefeed string
		var released int
		err := rows.Scan(&name, &cluster, &changefeed, &released)
		if cluster == c.spec.Cluster && changefeed == c.spec.Changefeed {
			c.claimed[c.db.FoldTable(name)] = true
		} else if released == 0 {
			c.claimedByOther[c.db.FoldTable(name)] = true
		}
		return err
	})
}

func (c *sinkCatalog) readGaps(ctx context.Context) error {
	query, args := "SELECT id, reason FROM "+GapTable+ofChangefeed, []any{c.spec.Cluster, c.spec.Changefeed}
	return c.db.eachRow(ctx, c.conn, query, args, func(rows *sql.Rows) error {
		var id, reason string
		err := rows.Scan(&id, &reason)
		c.gapReasons[id] = max(c.gapReasons[id], reason)
		return err
	})
}

// isReplica reports whether the changefeed has written a table that still exists.
func (c *sinkCatalog) isReplica(name string) bool {
	name = c.db.FoldTable(name)
	return c.claimed[name] && !c.claimedByOther[name] && c.outlines[name] != nil && len(c.registrations[name].key) > 0
}

// Replica implements [catalog.Sink].
func (c *sinkCatalog) Replica(table fsm.TableRef) (r catalog.Replica) {
	name := c.db.FoldTable(c.db.nameOf(table))
	r.GapReason, r.Incomplete = c.gapReasons[c.db.gaps(nil, c.spec, table).id()]
	registered := c.registrations[name]
	r.Claimed = c.claimed[name] && registered.source == table
	r.Written = r.Claimed && len(registered.key) > 0
	if outline := c.outlines[name]; outline != nil {
		r.Exists, r.ID, r.File, r.Version = true, outline.ID, outline.File, c.version(name)
		r.HidesTriggers = c.seesTriggers != nil && !c.seesTriggers(c.db.nameOf(table))
		c.describeIdentity(name, &r)
	}
	return r
}

// version covers the tables above a table too.
func (c *sinkCatalog) version(name string) uint64 {
	outline := c.outlines[name]
	if outline == nil {
		return 0
	}
	version := catalog.Hash(name, outline.Version)
	for _, parent := range outline.Parents {
		version = catalog.Hash(version, c.version(parent))
	}
	return version
}

// Compare implements [catalog.Sink].
func (c *sinkCatalog) Compare(ctx context.Context, table fsm.TableRef, definition *schema.Table) (*catalog.Mismatch, error) {
	name := c.db.nameOf(table)
	tbl, err := c.db.layout(ctx, c.conn, name)
	if tbl == nil {
		return nil, err // the next reconciliation finds it missing
	}
	alter := "ALTER TABLE " + c.db.QuoteTable(name)
	if tbl.Unlogged {
		return &catalog.Mismatch{Detail: "it is unlogged, so a crash of the sink empties it", Statement: alter + " SET LOGGED"}, nil
	}
	if why := c.compareColumns(tbl, definition); why != "" {
		return &catalog.Mismatch{Detail: why}, nil
	}
	for _, column := range c.registrations[c.db.FoldTable(name)].record.droppedColumns(definition) {
		if tbl.Find(column) != nil && !c.sharesRoot(name) {
			return &catalog.Mismatch{
				Detail:    "it still has the column " + column + ", which the source has dropped",
				Statement: "ALTER TABLE " + c.db.QuoteTable(c.rootOf(name)) + " DROP COLUMN " + c.db.Quote(column),
			}, nil
		}
	}
	return c.compareParents(ctx, name, definition)
}

func (c *sinkCatalog) compareColumns(tbl *Layout, definition *schema.Table) string {
	if !tbl.hasKeyColumns(definition.Key) {
		return tbl.incompatibility(&Layout{Key: definition.Key})
	}
	for i := range definition.Columns {
		switch col, have := &definition.Columns[i], tbl.Find(definition.Columns[i].Name); {
		case have == nil:
			return "it has no column " + col.Name
		case col.Type != "" && !c.db.IsLossless(have.Declared, col.Type):
			return fmt.Sprintf("its column %s is declared %s, which cannot hold the source's type %s", col.Name, have.Declared, col.Type)
		case have.Generated && !col.Generated:
			return "its column " + col.Name + " is generated, but the source's is not"
		}
	}
	return ""
}

// rootOf returns the topmost table above a table, or that table itself.
func (c *sinkCatalog) rootOf(name string) string {
	if outline := c.outlines[name]; outline != nil && len(outline.Parents) > 0 {
		return c.rootOf(outline.Parents[0])
	}
	return name
}

// sharesRoot reports whether another changefeed writes to a table's tree, whose dropped columns then stay; see applyToRoot.
func (c *sinkCatalog) sharesRoot(name string) bool {
	for other := range c.claimedByOther {
		if c.rootOf(other) == c.rootOf(name) {
			return true
		}
	}
	return false
}

func (c *sinkCatalog) compareParents(ctx context.Context, name string, definition *schema.Table) (*catalog.Mismatch, error) {
	if c.db.Partitions == nil || definition.Partitioning == nil {
		return nil, nil
	}
	parents, unusable := c.db.parentNames(definition.Partitioning)
	if unusable != nil || (len(parents)+len(c.outlines[name].Parents) == 0 && len(definition.Inherits.Parents) == 0) {
		return nil, nil //nolint:nilerr // a table whose parent has an unusable name is skipped
	}
	a := &attachment{db: c.db, tx: c.conn, source: definition, names: append([]string{name}, parents...)}
	complete, err := a.inspect(ctx)
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		return &catalog.Mismatch{Detail: stop.Parts().Line(), OnlyLinks: true}, nil
	}
	if err != nil {
		return nil, err
	}
	if !complete {
		return &catalog.Mismatch{Detail: "it is not attached to " + a.root() + ", which therefore lacks its rows", OnlyLinks: true}, nil
	}
	have := convert(c.outlines[name].Parents, func(parent string) Inheritance { return Inheritance{name, parent} })
	missing, extra, err := c.db.wantedLinks(name, definition, have, func(parent string) (bool, error) {
		return c.isReplica(parent) && !c.outlines[parent].Partitioned, nil
	})
	switch {
	case len(missing) > 0:
		return &catalog.Mismatch{Detail: "it does not inherit from " + missing[0].Parent + ", which therefore lacks its rows", OnlyLinks: true}, nil
	case len(extra) > 0:
		return &catalog.Mismatch{Detail: "it inherits from " + extra[0].Parent + ", but not at the source", OnlyLinks: true}, nil
	default:
		return nil, err
	}
}

// Leftovers implements [catalog.Sink]. It finds the replicas that could not be dropped, and the tables that add rows to a parent.
func (c *sinkCatalog) Leftovers(ctx context.Context, source *catalog.Source, replicated map[fsm.TableRef]bool) (found []catalog.Leftover, err error) {
	above, inUse := c.trees(replicated)
	for _, name := range slices.Sorted(maps.Keys(c.outlines)) {
		registered := c.registrations[name]
		if inUse[name] || c.claimedByOther[name] {
			continue
		}
		if registered.record != nil && registered.record.Undropped != "" && c.claimed[name] {
			found = append(found, catalog.Leftover{
				Table: registered.source, Statement: "DROP TABLE " + c.db.QuoteTable(c.db.nameOf(registered.source)),
				Detail: "the table was dropped at the source or has left the changefeed, but the sink refused to drop its replica: " +
					registered.record.Undropped,
			})
			continue
		}
		stray, err := c.strayPartition(ctx, name, source, above)
		if err != nil {
			return nil, err
		}
		if len(stray) == 0 {
			stray = c.abandonedPartition(name, inUse)
		}
		found = append(found, stray...)
	}
	return found, nil
}

// MissingParts implements [catalog.Sink].
func (c *sinkCatalog) MissingParts(source *catalog.Source, replicated map[fsm.TableRef]bool) map[*catalog.Table]*catalog.Table {
	if c.db.Partitions == nil {
		return nil
	}
	_, inUse := c.trees(replicated)
	missing := map[*catalog.Table]*catalog.Table{}
	var climb func(part, from *catalog.Table)
	climb = func(part, from *catalog.Table) {
		for _, parent := range from.Parents {
			if inUse[c.db.nameOf(parent.Name)] {
				missing[part] = parent
			}
			climb(part, parent)
		}
	}
	for _, t := range source.Tables {
		if name := c.db.nameOf(t.Name); !t.Partitioned && !c.claimed[name] && !c.claimedByOther[name] {
			climb(t, t)
		}
	}
	return missing
}

// trees returns the tables above any replica of the changefeed, and those that are its current replicas or above one.
func (c *sinkCatalog) trees(replicated map[fsm.TableRef]bool) (above, inUse map[string]bool) {
	above, inUse = map[string]bool{}, map[string]bool{}
	var climb func(name string, current bool)
	climb = func(name string, current bool) {
		inUse[name] = inUse[name] || current
		if outline := c.outlines[name]; outline != nil {
			for _, parent := range outline.Parents {
				above[parent] = true
				climb(parent, current)
			}
		}
	}
	for name, registered := range c.registrations {
		if c.claimed[name] {
			climb(name, replicated[registered.source])
		}
	}
	return above, inUse
}

// strayPartition returns a table if it has rows, and is below a parent of the changefeed's at the sink but not at the source. The tables
// below a replica are the user's way of storing it, unless they are replicas themselves.
func (c *sinkCatalog) strayPartition(ctx context.Context, name string, source *catalog.Source, above map[string]bool) ([]catalog.Leftover, error) {
	outline := c.outlines[name]
	for _, parent := range outline.Parents {
		isParent := func(t *catalog.Table) bool { return c.db.nameOf(t.Name) == parent }
		original := source.ByName[outline.Table]
		if !above[parent] || (c.isReplica(parent) && !c.isReplica(name)) || (original != nil && slices.ContainsFunc(original.Parents, isParent)) {
			continue
		}
		tbl, err := c.db.layout(ctx, c.conn, name)
		if tbl == nil {
			return nil, err
		}
		tbl.Only = ""
		if rows, err := c.db.hasRows(ctx, c.conn, tbl); !rows {
			return nil, err
		}
		return []catalog.Leftover{{
			Table: outline.Table, Statement: c.unlinkStatement(name, parent),
			Detail: "at the sink it is a part of " + parent + ", which therefore returns rows that it does not have at the source",
		}}, nil
	}
	return nil, nil
}

// abandonedPartition returns a replica that has left the changefeed, if it is still below a parent that is in use.
func (c *sinkCatalog) abandonedPartition(name string, inUse map[string]bool) []catalog.Leftover {
	outline := c.outlines[name]
	if !c.isReplica(name) || len(outline.Parents) == 0 || !inUse[c.rootOf(name)] {
		return nil
	}
	return []catalog.Leftover{{
		Table: outline.Table, Statement: c.unlinkStatement(name, outline.Parents[0]), Unselected: true,
		Detail: "it is no longer replicated, but at the sink it is still a part of " + outline.Parents[0] + ", which therefore returns its old rows",
	}}
}

func (c *sinkCatalog) unlinkStatement(name, parent string) string {
	if c.outlines[parent].Partitioned {
		return "ALTER TABLE " + c.db.QuoteTable(parent) + " DETACH PARTITION " + c.db.QuoteTable(name)
	}
	return "ALTER TABLE " + c.db.QuoteTable(name) + " NO INHERIT " + c.db.QuoteTable(parent)
}
