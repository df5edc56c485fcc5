package fsm

import "github.com/weir-project/weir/fsm/internal/wire"

// A table's name does not say which table it is: a migration can give the name to another table, which the user may never have
// selected. A changefeed therefore knows each of its tables by the source's own id, which survives a rename.
//
// Users select tables by name, so a table starts without an id. It is bound to one by the first barrier that names it
// (table_moves.go), or by a comparison with the source's catalog (reconcile.go). Tables from below level 5 are bound in the same way.

// SourceID identifies a table at its source. At PostgreSQL it is the oid. Zero means that it is unknown.
type SourceID uint32

// Identity says which of the source's tables a changefeed's table is. It is zero below [Level5].
type Identity struct {
	ID SourceID
	// Named is set if the user selected the table by its name. It then stays in the changefeed whatever it is renamed to.
	Named bool
	// Displaced means that the source's table has lost its name, or was dropped, without a barrier. The next barrier that names
	// the table corrects that.
	Displaced bool
	Stamp     Stamp
}

// Stamp is what the last reconciliation saw of a table. The next one compares it with the catalogs to find changes that were not
// logged. The state machine only stores it.
type Stamp struct {
	// File and ReplicaFile identify the storage of the table and of its replica, which a rewrite replaces.
	File, ReplicaFile uint32
	// Spelling is the newest version of enum labels and composite fields that the replica is known to get.
	Spelling uint32
	// Unlogged is a hash of the table's definition if that differs from the last logged one, and otherwise zero.
	Unlogged uint32
	// Filled is set if a column had a value for old rows that only the catalog stores. A vacuum then changes that column.
	Filled bool
}

// Catalog is what a changefeed knows about its source's tables, apart from those that it replicates. It is zero below [Level5].
type Catalog struct {
	// Origin names the database in which the ids are valid. A restore from a dump gives all tables new ids.
	Origin string
	// Surveyed is set once every table within the changefeed's scope is either replicated or an outsider. A table that is neither
	// must then have been missed.
	Surveyed  bool
	Outsiders OutsiderList
	// Cursor says up to where the catalogs have been searched for changes that were not logged. Apply only stores it.
	Cursor string
	// RepairedAt is a position after every repair that has been requested in this run.
	RepairedAt Position
}

func (s *Stamp) code(c *wire.Coder) {
	wire.Uint32(c, &s.File)
	wire.Uint32(c, &s.ReplicaFile)
	wire.Uint32(c, &s.Spelling)
	wire.Uint32(c, &s.Unlogged)
	c.Bool(&s.Filled)
}

func (k *Catalog) code(c *wire.Coder) {
	wire.Str(c, &k.Origin)
	c.Bool(&k.Surveyed)
	wire.Str(c, &k.Outsiders)
	wire.Str(c, &k.Cursor)
	k.RepairedAt.code(c)
}

// name returns the table's name.
func (t *Table) name() TableRef { return TableRef{t.Schema, t.Name} }

// isLive is false for the trigger's pseudo-table, and for a table that has released its name.
func (t *Table) isLive() bool { return !t.Trigger && !t.Dropping }

// setIdentity bypasses setTable, because no index depends on the field.
func (s *State) setIdentity(id TableID, identity Identity) {
	if t, _ := s.Table(id); t.Identity != identity {
		t.Identity = identity
		s.tables.put(&s.hash, t)
	}
}

// addSelectedTables adds the tables of a user's command, whose patterns are in given, and records which of them the user named.
// It returns the last one.
func (s *State) addSelectedTables(feed Changefeed, specs []TableSpec, given Scope, start Position, x entryContext) (last TableID) {
	scope := feed.selector()
	for i := range specs {
		layout := specs[i].layout()
		last = s.addTable(feed, layout, start, x)
		if s.identifiesTables() && HasSlot(feed.Source) {
			s.setIdentity(last, Identity{Named: given == Scope{} || !scope.selectsByPattern(layout.TableRef)})
		}
	}
	return last
}
