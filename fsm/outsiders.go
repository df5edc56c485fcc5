package fsm

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// An outsider is a table of the source that a changefeed does not replicate, although its name alone would not keep it out. The
// changefeed remembers these tables, because it could not otherwise tell one that the user has left out from one that it has missed.

// Standing says why a table is an outsider.
type Standing uint8

// The standings.
const (
	// LeftOut means that the user did not select the table, or has dropped it from the changefeed.
	LeftOut Standing = iota + 1
	// Undecided means that the table is within the scope, but that the user may have left it out. The user has to add or drop it.
	Undecided
	// Successor means that the table has taken the name of a replicated table. The user has to add or drop it.
	Successor
	// Evicted and EvictedNamed mean that the table was replicated, and lost its name while its new name was unknown. It joins again
	// under that name.
	Evicted
	EvictedNamed
)

// AwaitsUser reports whether the user has to say whether the table is to be replicated.
func (s Standing) AwaitsUser() bool { return s == Undecided || s == Successor }

// IsEvicted reports whether the table is to join again.
func (s Standing) IsEvicted() bool { return s == Evicted || s == EvictedNamed }

// Outsider is one such table. It has a Name only if it awaits the user, or if its ID is zero because the user dropped it before it
// was bound.
type Outsider struct {
	ID       SourceID
	Standing Standing
	Name     TableRef
}

func codeOutsider(c *wire.Coder, o *Outsider) {
	wire.Uint32(c, &o.ID)
	wire.Uint8(c, &o.Standing)
	codeTableRef(c, &o.Name)
}

// OutsiderList is an encoded list of outsiders. A slice would make Changefeed incomparable.
type OutsiderList string

// All returns the outsiders, ordered by id.
func (l OutsiderList) All() (all []Outsider) {
	if l != "" {
		c := wire.NewDecoder([]byte(l))
		wire.Slice(&c, &all, codeOutsider)
	}
	return all
}

// outsiderSet is an OutsiderList that is being changed.
type outsiderSet struct {
	// entries has the standing zero for those that were removed.
	entries []Outsider
	byID    map[SourceID]int
	byName  map[TableRef]int
}

func (l OutsiderList) set() *outsiderSet {
	s := &outsiderSet{byID: map[SourceID]int{}, byName: map[TableRef]int{}}
	for _, o := range l.All() {
		s.put(o)
	}
	return s
}

// index returns the place of the table with the id, or of the unbound table with the name.
func (s *outsiderSet) index(id SourceID, name TableRef) (int, bool) {
	if i, ok := s.byID[id]; ok && s.entries[i].Standing != 0 {
		return i, true
	}
	i, ok := s.byName[name]
	return i, ok && s.entries[i].ID == 0 && s.entries[i].Standing != 0
}

// standing returns zero for a table that is no outsider.
func (s *outsiderSet) standing(id SourceID, name TableRef) Standing {
	if i, ok := s.index(id, name); ok {
		return s.entries[i].Standing
	}
	return 0
}

func (s *outsiderSet) remove(id SourceID, name TableRef) {
	for i, ok := s.index(id, name); ok; i, ok = s.index(id, name) {
		s.entries[i].Standing = 0
	}
}

// put replaces what is known about a table.
func (s *outsiderSet) put(o Outsider) {
	s.remove(o.ID, o.Name)
	if o.ID != 0 {
		s.byID[o.ID] = len(s.entries)
	}
	if o.ID == 0 || o.Standing.AwaitsUser() {
		s.byName[o.Name] = len(s.entries)
	} else {
		o.Name = TableRef{}
	}
	s.entries = append(s.entries, o)
}

// awaitingUser returns the id of the table with the name, if the user has to decide on it.
func (s *outsiderSet) awaitingUser(name TableRef) (SourceID, bool) {
	i, ok := s.byName[name]
	if !ok || !s.entries[i].Standing.AwaitsUser() {
		return 0, false
	}
	return s.entries[i].ID, true
}

func (s *outsiderSet) list() OutsiderList {
	all := slices.DeleteFunc(slices.Clone(s.entries), func(o Outsider) bool { return o.Standing == 0 })
	if len(all) == 0 {
		return ""
	}
	slices.SortFunc(all, func(a, b Outsider) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Name.Schema, b.Name.Schema), cmp.Compare(a.Name.Name, b.Name.Name))
	})
	c := wire.NewEncoder(nil)
	wire.Slice(&c, &all, codeOutsider)
	return OutsiderList(c.Bytes())
}

// setOutsiders stores a changefeed's outsiders.
func (s *State) setOutsiders(id ChangefeedID, outsiders *outsiderSet) {
	feed, _ := s.ChangefeedByID(id)
	hasIDs := s.identifiesTables() && HasSlot(feed.Source)
	if list := outsiders.list(); hasIDs && list != feed.Catalog.Outsiders {
		feed.Catalog.Outsiders = list
		s.setChangefeed(feed)
	}
}
