package fsm

import "github.com/weir-project/weir/fsm/internal/wire"

// Kind implements [Command].
func (*CreateGroup) Kind() CommandKind { return KindCreateGroup }

// Code implements [Command].
func (m *CreateGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Uint32(c, &m.Count)
	wire.Slice(c, &m.Shards, wire.Str[string])
	m.Placement.code(c)
	codeGroupSettings(c, &m.MaxPerWorker, &m.Protected)
}

// Kind implements [Command].
func (*ChangeShards) Kind() CommandKind { return KindChangeShards }

// Code implements [Command].
func (m *ChangeShards) Code(c *wire.Coder) {
	wire.Str(c, &m.Group)
	wire.Slice(c, &m.Add, wire.Str[string])
	wire.Slice(c, &m.Remove, wire.Str[string])
	if c.Decoding() {
		m.Park = nil
	}
	wire.TrailingFields(c, func() bool { return len(m.Park) > 0 }, func() { wire.Slice(c, &m.Park, wire.Str[string]) })
}

// Kind implements [Command].
func (*UpdateGroup) Kind() CommandKind { return KindUpdateGroup }

// Code implements [Command].
func (m *UpdateGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	m.Placement.code(c)
	codeGroupSettings(c, &m.MaxPerWorker, &m.Protected)
}

// codeGroupSettings codes the fields that levels 5 and 6 append to CreateGroup and UpdateGroup.
func codeGroupSettings(c *wire.Coder, maxPerWorker *uint32, protected *bool) {
	if c.Decoding() {
		*maxPerWorker, *protected = 0, false
	}
	wire.TrailingFields(c, func() bool { return *maxPerWorker != 0 || *protected }, func() {
		wire.Uint32(c, maxPerWorker)
		wire.TrailingFields(c, func() bool { return *protected }, func() { c.Bool(protected) })
	})
}

// Kind implements [Command].
func (*PauseGroup) Kind() CommandKind { return KindPauseGroup }

// Code implements [Command].
func (m *PauseGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
}

// Kind implements [Command].
func (*ResumeGroup) Kind() CommandKind { return KindResumeGroup }

// Code implements [Command].
func (m *ResumeGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Slice(c, &m.Shards, wire.Str[string])
}

// Kind implements [Command].
func (*RemoveGroup) Kind() CommandKind { return KindRemoveGroup }

// Code implements [Command].
func (m *RemoveGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
}

func (g *GroupSpec) code(c *wire.Coder) {
	wire.Uint8(c, &g.Kind)
	wire.Uint32(c, &g.Count)
}

func (p *Parking) code(c *wire.Coder) {
	c.Uint64(&p.At)
	wire.Int(c, &p.WallMS)
	wire.Str(c, &p.Reason)
	wire.Str(c, &p.Detail)
}

// codeNodeTail codes the fields that levels 4 to 6 append to a node's row and to its registration. The row is hashed at every tick,
// so the fields are coded in place: a copy for [wire.Trailing] would be allocated.
func codeNodeTail(c *wire.Coder, settings *NodeSettings, group *string, warmUpMS *uint32, resizable, receipts *bool, failsafeMS *uint32) {
	if c.Decoding() {
		*settings, *group, *warmUpMS, *resizable, *receipts, *failsafeMS = NodeSettings{}, "", 0, false, false, 0
	}
	continues := func() bool { return *failsafeMS != 0 }
	needsLevel6 := func() bool { return *receipts || continues() }
	declares := func() bool { return *resizable || needsLevel6() }
	warms := func() bool { return *warmUpMS != 0 || declares() }
	joins := func() bool { return *group != "" || warms() }
	wire.TrailingFields(c, func() bool { return *settings != NodeSettings{} || joins() }, func() {
		settings.code(c)
		wire.TrailingFields(c, joins, func() {
			wire.Str(c, group)
			wire.TrailingFields(c, warms, func() {
				wire.Uint32(c, warmUpMS)
				wire.TrailingFields(c, declares, func() {
					c.Bool(resizable)
					wire.TrailingFields(c, needsLevel6, func() {
						c.Bool(receipts)
						wire.TrailingFields(c, continues, func() { wire.Uint32(c, failsafeMS) })
					})
				})
			})
		})
	})
}

// shardTail holds the fields of a table's row that only a shard uses.
type shardTail struct {
	parked Parking
	rest   tableTail5
}

func (t *shardTail) code(c *wire.Coder) {
	t.parked.code(c)
	wire.Trailing(c, &t.rest, (*tableTail5).code)
}

// tableTail5 holds the fields that level 5 appends to a table's row.
type tableTail5 struct {
	crashes ShardCrashes
	descent Descent
	rest    tableIdentityTail
}

func (t *tableTail5) code(c *wire.Coder) {
	t.crashes.code(c)
	wire.Uint32(c, &t.descent.Count)
	wire.Str(c, &t.descent.Predecessors)
	wire.Trailing(c, &t.rest, (*tableIdentityTail).code)
}

// tableIdentityTail holds the last fields of level 5, and those that levels 7 and 8 append.
type tableIdentityTail struct {
	identity Identity
	cursors  Cursors
	notes    Notes
}

func (t *tableIdentityTail) code(c *wire.Coder) {
	wire.Uint32(c, &t.identity.ID)
	c.Bool(&t.identity.Named)
	c.Bool(&t.identity.Displaced)
	hasNotes := func() bool { return t.notes != "" }
	hasWords := func() bool { return t.cursors != "" || hasNotes() }
	wire.TrailingFields(c, func() bool { return t.identity.Stamp != Stamp{} || hasWords() }, func() {
		t.identity.Stamp.code(c)
		wire.TrailingFields(c, hasWords, func() {
			wire.Str(c, &t.cursors)
			wire.TrailingFields(c, hasNotes, func() { wire.Str(c, &t.notes) })
		})
	})
}

func (s *ShardCrashes) code(c *wire.Coder) {
	wire.Uint32(c, &s.Count)
	wire.Uint32(c, &s.Suspects)
	wire.Uint32(c, &s.SingledOut)
	c.Uint64(&s.RanMS)
	c.Uint64(&s.ProofMS)
}

// changefeedTail5 holds the fields that level 5 appends to a group's row.
type changefeedTail5 struct {
	maxPerWorker uint32
	crashes      WorkerCrashes
	resizing     Resizing
	rest         changefeedCatalogTail
}

func (t *changefeedTail5) code(c *wire.Coder) {
	wire.Uint32(c, &t.maxPerWorker)
	wire.Uint32(c, &t.crashes.Count)
	c.Uint64(&t.crashes.LifeMS)
	c.Uint64(&t.crashes.FirstMS)
	c.Uint64(&t.crashes.LastMS)
	c.Uint64(&t.crashes.IdleMS)
	wire.Uint32(c, &t.crashes.Idle)
	wire.Uint32(c, &t.crashes.Alike)
	c.Uint64(&t.crashes.TypicalMS)
	wire.Str(c, &t.crashes.Last)
	t.resizing.code(c)
	wire.Trailing(c, &t.rest, (*changefeedCatalogTail).code)
}

// changefeedCatalogTail holds the last field of level 5, and the one that level 6 appends.
type changefeedCatalogTail struct {
	catalog   Catalog
	protected bool
}

func (t *changefeedCatalogTail) code(c *wire.Coder) {
	t.catalog.code(c)
	wire.TrailingFields(c, func() bool { return t.protected }, func() { c.Bool(&t.protected) })
}

// codeShardRun codes the fields that level 5 appends to the record of a shard's placement.
func (r *PlacementRecord) codeShardRun(c *wire.Coder) {
	if c.Decoding() {
		r.Group, r.RanMS = 0, 0
	}
	wire.TrailingFields(c, func() bool { return r.Group != 0 || r.RanMS != 0 }, func() {
		wire.Uint(c, &r.Group)
		c.Uint64(&r.RanMS)
	})
}

// Kind implements [Command].
func (*ResizeGroup) Kind() CommandKind { return KindResizeGroup }

// Code implements [Command].
func (m *ResizeGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Uint32(c, &m.Count)
	m.Auto.code(c)
}

// Kind implements [Command].
func (*Reshard) Kind() CommandKind { return KindReshard }

// Code implements [Command].
func (m *Reshard) Code(c *wire.Coder) {
	wire.Slice(c, &m.Sources, wire.Uint[DispatcherID])
	wire.Uint32(c, &m.Count)
	wire.Slice(c, &m.Targets, wire.Str[NodeName])
}

// Kind implements [Command].
func (*HandOver) Kind() CommandKind { return KindHandOver }

// Code implements [Command].
func (m *HandOver) Code(c *wire.Coder) {
	wire.Uint(c, &m.Op)
}

func (a *AutoResize) code(c *wire.Coder) {
	wire.Uint32(c, &a.MinCount)
	wire.Uint32(c, &a.MaxCount)
	wire.Uint32(c, &a.SplitRate)
	wire.Uint32(c, &a.MergeRate)
}

func (r *Resizing) code(c *wire.Coder) {
	wire.Uint32(c, &r.Count)
	wire.Uint32(c, &r.Left)
	c.Uint64(&r.ChangedMS)
	r.Auto.code(c)
}

// codeTail5 codes the fields that levels 5 and 6 append to an operator.
func (o *Operator) codeTail5(c *wire.Coder) {
	if c.Decoding() {
		o.Warming, o.Warm, o.Superseded, o.Count, o.Children = false, false, false, 0, nil
	}
	level6 := func() bool { return o.Warm || o.Superseded }
	hasMore := func() bool { return o.Count != 0 || len(o.Children) > 0 || level6() }
	wire.TrailingFields(c, func() bool { return o.Warming || hasMore() }, func() {
		c.Bool(&o.Warming)
		wire.TrailingFields(c, hasMore, func() {
			wire.Uint32(c, &o.Count)
			wire.Slice(c, &o.Children, func(c *wire.Coder, child *Child) {
				wire.Uint(c, &child.Dispatcher)
				wire.Uint32(c, &child.Number)
				c.Bool(&child.Warming)
			})
			wire.TrailingFields(c, level6, func() {
				c.Bool(&o.Warm)
				c.Bool(&o.Superseded)
			})
		})
	})
}
