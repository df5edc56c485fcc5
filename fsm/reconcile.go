package fsm

import "github.com/weir-project/weir/fsm/internal/wire"

// The leader regularly has an agent compare a changefeed's tables with the catalogs of its source and its sink. The two commands in
// this file store the results.

// ReconcileTables corrects which tables a changefeed has. Corrections that later commands have outdated are ignored.
type ReconcileTables struct {
	ID  ChangefeedID
	Run uint64
	// AsOf is a position after the reading of the source's catalog.
	AsOf Position
	// Origin is that of the ids in this command. With Forget, all ids from before are discarded, and nothing else is done.
	Origin string
	Forget bool
	// Bind gives tables their ids, and Displace marks tables that have lost their names.
	Bind     []TableBinding
	Displace []TableID
	// Join adds tables that the changefeed has missed or evicted. Each begins with a copy.
	Join []TableMove
	// Outsiders updates the outsiders. The standing zero removes one.
	Outsiders []Outsider
	// Surveyed sets [Catalog.Surveyed], provided that the changefeed still has this Scope and Source.
	Surveyed bool
	Scope    Scope
	Source   string
}

// TableBinding gives a table its id at the source.
type TableBinding struct {
	Table TableID
	ID    SourceID
}

// reconciled returns the changefeed that a reconciliation has examined, unless it was removed or rewound since.
func (s *State) reconciled(id ChangefeedID, run uint64) (Changefeed, Verdict) {
	feed, ok := s.ChangefeedByID(id)
	exists := ok && feed.Status != ChangefeedIsRemoving && feed.Status != ChangefeedIsCreating
	if !exists || feed.Run != run || !HasSlot(feed.Source) {
		return feed, rejected(UnknownChangefeed, Facts{ChangefeedID: id})
	}
	return feed, accepted(feedFacts(feed))
}

// liveTable returns a table if the changefeed replicates it.
func (d *data) liveTable(feed ChangefeedID, id TableID) (Table, bool) {
	t, ok := d.Table(id)
	return t, ok && t.Changefeed == feed && t.isLive()
}

func (m *ReconcileTables) apply(s *State, x entryContext) Verdict {
	feed, v := s.reconciled(m.ID, m.Run)
	switch {
	case !v.OK():
		return v
	case len(m.Origin) > maxName || !m.AsOf.Valid() || !m.hasValidNames():
		return malformed("the origin or a name is empty or too long, or a standing or the position's stage is unknown")
	case m.Forget:
		s.forgetIdentities(feed, m.Origin)
		return v
	}
	if outdated := s.checkCatalogCurrent(feed, m.AsOf); !outdated.OK() {
		return outdated
	}
	outsiders := feed.Catalog.Outsiders.set()
	bound := m.bind(s, feed, outsiders)
	for _, id := range m.Displace {
		if t, ok := s.liveTable(feed.ID, id); ok && t.Identity.ID != 0 {
			t.Identity.Displaced = true
			s.setIdentity(id, t.Identity)
		}
	}
	for _, o := range m.Outsiders {
		switch current := outsiders.standing(o.ID, o.Name); {
		case o.Standing == 0 || bound[o.ID]:
			outsiders.remove(o.ID, o.Name)
		case current == LeftOut: // the user has decided meanwhile
			outsiders.put(Outsider{o.ID, LeftOut, o.Name})
		default:
			outsiders.put(o)
		}
	}
	m.join(s, feed, outsiders, bound, x)
	if len(m.Join) > 0 {
		feed.Catalog.RepairedAt = feed.Catalog.RepairedAt.Max(m.AsOf)
	}
	feed.Catalog.Origin, feed.Catalog.Outsiders = m.Origin, outsiders.list()
	hasCurrentSurvey := m.Surveyed && m.Scope == feed.Scope && m.Source == feed.Source
	feed.Catalog.Surveyed = feed.Catalog.Surveyed || hasCurrentSurvey
	s.setChangefeed(feed)
	return v
}

func (m *ReconcileTables) hasValidNames() bool {
	fits := func(t TableRef) bool { return len(t.Name) <= maxName && len(t.Schema) <= maxName }
	for _, j := range m.Join {
		if j.ID == 0 || j.To.Name == "" || !fits(j.To) {
			return false
		}
	}
	for _, o := range m.Outsiders {
		if o.Standing > EvictedNamed || !fits(o.Name) {
			return false
		}
	}
	return true
}

// checkCatalogCurrent rejects what was read from the catalog at a position, if a later barrier may have changed it. It also rejects
// it while a schema change is being written, whose moves must stay as they were ordered.
func (s *State) checkCatalogCurrent(feed Changefeed, asOf Position) Verdict {
	for b := range s.Barriers(feed.ID) {
		if b.Key.At.Stage == StageDDL && b.mayBeInFlight() {
			return rejected(BarrierWriting, s.barrierFacts(b))
		}
	}
	if asOf.Less(feed.Granted) {
		f := feedFacts(feed)
		f.At = feed.Granted
		return rejected(StartTooOld, f)
	}
	return accepted(Facts{})
}

// bind applies m.Bind, and returns the ids of all tables of the changefeed.
func (m *ReconcileTables) bind(s *State, feed Changefeed, outsiders *outsiderSet) map[SourceID]bool {
	bound := map[SourceID]bool{}
	for t := range s.Tables(feed.ID) {
		if t.isLive() && t.Identity.ID != 0 {
			bound[t.Identity.ID] = true
		}
	}
	for _, b := range m.Bind {
		t, ok := s.liveTable(feed.ID, b.Table)
		if unbound, isFreeID := ok && t.Identity.ID == 0, b.ID != 0 && !bound[b.ID]; unbound && isFreeID {
			t.Identity.ID, bound[b.ID] = b.ID, true
			s.setIdentity(t.ID, t.Identity)
			outsiders.remove(b.ID, t.name())
		}
	}
	return bound
}

// join applies m.Join. Like a table that the source has created, a missed one is added even beyond max_dispatchers.
func (m *ReconcileTables) join(s *State, feed Changefeed, outsiders *outsiderSet, bound map[SourceID]bool, x entryContext) {
	scope, start := feed.selector(), Position{TS: m.AsOf.Max(feed.Watermark).TS + 1}
	for _, j := range m.Join {
		standing := outsiders.standing(j.ID, j.To)
		_, held := s.TableNamed(feed, j.To.Schema, j.To.Name)
		_, taken := s.otherWriter(feed, j.To)
		missed := standing == 0 && feed.Catalog.Surveyed && scope.joins(j.To)
		replicated, selected := bound[j.ID] || held, missed || scope.rejoins(standing, j.To)
		switch {
		case replicated || !selected:
		case taken:
			outsiders.put(Outsider{j.ID, LeftOut, j.To})
		default:
			id := s.addTable(feed, tableLayout{j.To, []Span{WholeTable()}}, start, x)
			s.setIdentity(id, Identity{ID: j.ID, Named: standing == EvictedNamed})
			outsiders.remove(j.ID, j.To)
			bound[j.ID] = true
		}
	}
}

// forgetIdentities makes a changefeed learn its tables again by their names.
func (s *State) forgetIdentities(feed Changefeed, origin string) {
	for _, t := range s.tablesOfFeed(feed.ID) {
		s.setIdentity(t.ID, Identity{Named: t.Identity.Named})
	}
	feed.Catalog = Catalog{Origin: origin}
	s.setChangefeed(feed)
}

// RecordStamps stores how far a reconciliation has searched for changes that were not logged. It follows the requests that repair
// them, so that a crash in between repeats a repair instead of losing it.
type RecordStamps struct {
	ID     ChangefeedID
	Run    uint64
	Cursor string
	// RepairedAt is zero if nothing was requested.
	RepairedAt Position
	Stamps     []TableStamp
}

// TableStamp is a table's new stamp.
type TableStamp struct {
	Table TableID
	Stamp Stamp
}

// MaxCatalogCursor bounds [Catalog.Cursor], in bytes.
const MaxCatalogCursor = 64 << 10

func (m *RecordStamps) apply(s *State, _ entryContext) Verdict {
	feed, v := s.reconciled(m.ID, m.Run)
	switch {
	case !v.OK():
		return v
	case len(m.Cursor) > MaxCatalogCursor || !m.RepairedAt.Valid():
		return malformed("the cursor is longer than 64 KiB, or the position has no such stage")
	}
	for _, stamped := range m.Stamps {
		if t, ok := s.liveTable(feed.ID, stamped.Table); ok {
			t.Identity.Stamp = stamped.Stamp
			s.setIdentity(t.ID, t.Identity)
		}
	}
	feed.Catalog.Cursor, feed.Catalog.RepairedAt = m.Cursor, feed.Catalog.RepairedAt.Max(m.RepairedAt)
	s.setChangefeed(feed)
	return v
}

// Kind implements [Command].
func (*ReconcileTables) Kind() CommandKind { return KindReconcileTables }

// Kind implements [Command].
func (*RecordStamps) Kind() CommandKind { return KindRecordStamps }

// Code implements [Command].
func (m *ReconcileTables) Code(c *wire.Coder) {
	wire.Uint(c, &m.ID)
	c.Uint64(&m.Run)
	m.AsOf.code(c)
	wire.Str(c, &m.Origin)
	c.Bool(&m.Forget)
	wire.Slice(c, &m.Bind, func(c *wire.Coder, b *TableBinding) {
		wire.Int(c, &b.Table)
		wire.Uint32(c, &b.ID)
	})
	wire.Slice(c, &m.Displace, wire.Int[TableID])
	wire.Slice(c, &m.Join, func(c *wire.Coder, j *TableMove) {
		wire.Uint32(c, &j.ID)
		codeTableRef(c, &j.From)
		codeTableRef(c, &j.To)
	})
	wire.Slice(c, &m.Outsiders, codeOutsider)
	c.Bool(&m.Surveyed)
	m.Scope.code(c)
	wire.Str(c, &m.Source)
}

// Code implements [Command].
func (m *RecordStamps) Code(c *wire.Coder) {
	wire.Uint(c, &m.ID)
	c.Uint64(&m.Run)
	wire.Str(c, &m.Cursor)
	m.RepairedAt.code(c)
	wire.Slice(c, &m.Stamps, func(c *wire.Coder, t *TableStamp) {
		wire.Int(c, &t.Table)
		t.Stamp.code(c)
	})
}
