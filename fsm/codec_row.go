package fsm

import "github.com/weir-project/weir/fsm/internal/wire"

// Each row has one code method, which defines both its bytes in snapshots and its share of the state hash. A test fills every
// field by reflection to catch one that is left out.
//
// A row that does not use the features of a later level must keep its bytes, or its hash would differ between versions. Later
// fields are therefore parts of wire.Optional, which omits trailing parts that are zero. A new field is a new last part: the order
// and the grouping of the existing ones are the format.

func (n *Node) code(c *wire.Coder) {
	wire.Str(c, &n.Name)
	wire.Uint(c, &n.Incarnation)
	wire.Uint8(c, &n.Status)
	c.Uint64(&n.LastTick)
	c.Uint64(&n.RegisteredAt)
	c.Uint64(&n.RegisteredMS)
	wire.Str(c, &n.Address)
	wire.Uint32(c, &n.LeaseMS)
	wire.Uint8(c, &n.ClockClass)
	wire.Uint32(c, &n.Protocol)
	wire.Str(c, &n.BootID)
	c.Uint64(&n.LockDevice)
	c.Uint64(&n.LockInode)
	wire.Str(c, &n.FenceWhy)
	c.Uint64(&n.EndedAt)
	c.Bool(&n.Draining)
	c.Uint64(&n.DrainSince)
	wire.Str(c, &n.DrainBy)
	wire.Uint32(c, &n.DrainFrom)
	c.Uint64(&n.DrainedAt)
	codeNodeOptions(c, &n.NodeSettings, &n.Group, &n.WarmUpMS, &n.Resizable, &n.Receipts, &n.FailsafeMS, &n.Barriers, &n.Checkpoints,
		&n.CheckpointEveryMS, func(c *wire.Coder) { c.Uint64(&n.ChangedAt) })
}

func (s *Server) code(c *wire.Coder) {
	wire.Str(c, &s.ID)
	wire.Str(c, &s.Address)
	wire.Uint32(c, &s.HighestLevel)
	c.Uint64(&s.AnnouncedAt)
	wire.Optional(c, s.Membership.code)
}

func (f *Changefeed) code(c *wire.Coder) {
	wire.Uint(c, &f.ID)
	wire.Str(c, &f.Name)
	wire.Uint8(c, &f.Status)
	wire.Str(c, &f.Source)
	wire.Str(c, &f.Sink)
	c.Bool(&f.SinkFenced)
	wire.Uint32(c, &f.SinkMaxWriteMS)
	f.Start.code(c)
	c.Uint64(&f.Run)
	c.Uint64(&f.CreatedAt)
	c.Uint64(&f.SyncPointEvery)
	f.SyncPointAfter.code(c)
	wire.Uint(c, &f.Trigger)
	f.Watermark.code(c)
	c.Uint64(&f.WatermarkAt)
	f.Chain.code(c)
	f.Granted.code(c)
	c.Uint64(&f.StatusAt)
	wire.Str(c, &f.StatusBy)
	wire.Str(c, &f.Reason)
	wire.Str(c, &f.Detail)
	wire.Uint(c, &f.FailedBy)
	wire.Optional(c,
		f.RewindFloor.code,
		f.Cleanup.code,
		f.Scope.code,
		f.Verification.code,
		f.Placement.code,
		f.Group.code,
		func(c *wire.Coder) { c.Uint64(&f.LagThresholdMS) },
		func(c *wire.Coder) {
			wire.Uint32(c, &f.MaxPerWorker)
			f.WorkerCrashes.code(c)
			f.Resizing.code(c)
		},
		f.Catalog.code,
		func(c *wire.Coder) { c.Bool(&f.Protected) },
		f.Tolerance.code,
		func(c *wire.Coder) {
			c.Bool(&f.HasAction)
			c.Uint64(&f.ResumedMS)
			c.Uint64(&f.Reached)
		},
		f.Checkpoints.code,
		func(c *wire.Coder) { c.Uint64(&f.ChangedAt) },
	)
}

func (t *Table) code(c *wire.Coder) {
	wire.Int(c, &t.ID)
	wire.Uint(c, &t.Changefeed)
	wire.Str(c, &t.Schema)
	wire.Str(c, &t.Name)
	c.Bool(&t.Trigger)
	c.Bool(&t.Dropping)
	c.Uint64(&t.CreatedAt)
	wire.Optional(c,
		t.Start.code,
		t.Origin.code,
		t.Difference.code,
		t.Parked.code,
		func(c *wire.Coder) {
			t.Crashes.code(c)
			wire.Uint32(c, &t.Descent.Count)
			wire.Str(c, &t.Descent.Predecessors)
		},
		func(c *wire.Coder) {
			wire.Uint32(c, &t.Identity.ID)
			c.Bool(&t.Identity.Named)
			c.Bool(&t.Identity.Displaced)
		},
		t.Identity.Stamp.code,
		func(c *wire.Coder) { wire.Str(c, &t.Cursors) },
		func(c *wire.Coder) { wire.Str(c, &t.Notes) },
	)
}

func (d *Dispatcher) code(c *wire.Coder) {
	wire.Uint(c, &d.ID)
	wire.Int(c, &d.Table)
	d.Span.code(c)
	d.Position.code(c)
	wire.Uint8(c, &d.Phase)
	c.Bool(&d.Waits)
	c.Bool(&d.Leaving)
	c.Bool(&d.HasRun)
	wire.Uint(c, &d.Incarnation)
	wire.Uint(c, &d.Epoch)
	wire.Uint(c, &d.Slot)
	c.Uint64(&d.PlacedAt)
	c.Uint64(&d.PhaseAt)
	c.Uint64(&d.PhaseMS)
	wire.Uint32(c, &d.Failures)
	c.Uint64(&d.FailedMS)
}

func (o *Operator) code(c *wire.Coder) {
	wire.Uint(c, &o.ID)
	wire.Uint8(c, &o.Kind)
	wire.Uint(c, &o.Dispatcher)
	wire.Str(c, &o.Changefeed)
	wire.Str(c, &o.Table)
	wire.Str(c, &o.From)
	wire.Uint(c, &o.FromIncarnation)
	wire.Str(c, &o.To)
	wire.Uint(c, &o.ToIncarnation)
	wire.Uint(c, &o.Epoch)
	c.Bool(&o.Moved)
	c.Bool(&o.Aborting)
	wire.Uint8(c, &o.AbortResult)
	c.Bool(&o.Drop)
	wire.Str(c, &o.By)
	c.Uint64(&o.Since)
	c.Uint64(&o.SinceMS)
	wire.Uint8(c, &o.Result)
	wire.Str(c, &o.Reason)
	wire.Str(c, &o.Detail)
	c.Uint64(&o.Ended)
	c.Uint64(&o.EndedMS)
	wire.Uint(c, &o.ReplacedBy)
	c.Uint64(&o.DeadlineMS)
	c.Uint64(&o.StuckAt)
	wire.Slice(c, &o.Spans, func(c *wire.Coder, s *Span) { s.code(c) })
	wire.Slice(c, &o.Targets, func(c *wire.Coder, d *Destination) {
		wire.Str(c, &d.Node)
		wire.Uint(c, &d.Incarnation)
	})
	wire.Slice(c, &o.Sources, wire.Uint[DispatcherID])
	wire.Slice(c, &o.Made, wire.Uint[DispatcherID])
	wire.Optional(c,
		func(c *wire.Coder) { c.Bool(&o.Warming) },
		func(c *wire.Coder) {
			wire.Uint32(c, &o.Count)
			wire.Slice(c, &o.Children, codeChild)
		},
		func(c *wire.Coder) {
			c.Bool(&o.Warm)
			c.Bool(&o.Superseded)
		},
		func(c *wire.Coder) { wire.Uint8(c, &o.Cause) },
	)
}

func (b *Barrier) code(c *wire.Coder) {
	b.Key.code(c)
	b.Spec.code(c)
	wire.Uint8(c, &b.Status)
	wire.Uint8(c, &b.Result)
	c.Bool(&b.TriggerSaid)
	c.Uint64(&b.Permission)
	wire.Uint(c, &b.Writer)
	wire.Uint(c, &b.WriterEpoch)
	wire.Uint(c, &b.WriterIncarnation)
	c.Bool(&b.NotBegun)
	c.Bool(&b.Unknown)
	c.Uint64(&b.OpenedAt)
	c.Uint64(&b.GrantedAt)
	c.Uint64(&b.WrittenAt)
	c.Uint64(&b.EndedAt)
	c.Uint64(&b.OpenedMS)
	wire.Uint(c, &b.OpenedBy)
	c.Uint64(&b.DeadlineMS)
	c.Uint64(&b.StuckAt)
	wire.Str(c, &b.Notes)
	c.Uint64(&b.Seq)
	wire.Optional(c, b.Spec.codeTraces, func(c *wire.Coder) {
		wire.Str(c, &b.Name)
		wire.Str(c, &b.By)
		c.Uint64(&b.BegunAt)
		c.Uint64(&b.GrantedMS)
		c.Uint64(&b.EndedMS)
		wire.Uint32(c, &b.Arrived)
		c.Bool(&b.Canceling)
	}, func(c *wire.Coder) { c.Bool(&b.Repeated) }, func(c *wire.Coder) {
		wire.Uint(c, &b.Token)
		c.Uint64(&b.Watermark)
		b.Cancellation.code(c)
		c.Bool(&b.Checkpoint)
	}, func(c *wire.Coder) {
		wire.Uint32(c, &b.StoredBytes)
		c.Bool(&b.ExemptsLatecomers)
		c.Uint64(&b.Round.First)
		wire.Slice(c, &b.Round.Late, wire.Uint[DispatcherID])
		c.Uint64(&b.Round.EndMS)
	}, func(c *wire.Coder) { c.Bool(&b.DelaysMarker) }, b.Record.code)
}

func (r *Request) code(c *wire.Coder) {
	wire.Str(c, &r.ID)
	c.Uint64(&r.Seq)
	c.Uint64(&r.Body.A)
	c.Uint64(&r.Body.B)
	c.Uint64(&r.TimeMS)
	c.Uint64(&r.KeptMS)
	r.Verdict.code(c)
}

func (r *PlacementRecord) code(c *wire.Coder) {
	wire.Uint(c, &r.Dispatcher)
	wire.Uint(c, &r.Epoch)
	wire.Str(c, &r.Node)
	wire.Uint(c, &r.Incarnation)
	c.Bool(&r.HasRun)
	c.Uint64(&r.PlacedAt)
	c.Uint64(&r.EndedAt)
	c.Uint64(&r.EndedMS)
	wire.Int(c, &r.WallMS)
	wire.Str(c, &r.Reason)
	wire.Str(c, &r.Detail)
	wire.Uint(c, &r.Operator)
	wire.Uint8(c, &r.OperatorKind)
	r.Position.code(c)
	c.Uint64(&r.Seq)
	wire.Optional(c, func(c *wire.Coder) {
		wire.Uint(c, &r.Group)
		c.Uint64(&r.RanMS)
	}, func(c *wire.Coder) { wire.Uint8(c, &r.Cause) })
}

// code encodes the settings of level 1. Those of later levels are optional, and must therefore come last in the enclosing row or
// command, which calls codeOptional for them.
func (p *Policy) code(c *wire.Coder) {
	c.Uint64(&p.MaxDispatchers)
	wire.Uint32(c, &p.MaxPlacementsPerNode)
	wire.Uint32(c, &p.MaxOperators)
	wire.Uint32(c, &p.MaxNodes)
	wire.Uint32(c, &p.KeepRequests)
	c.Uint64(&p.KeepRequestsMS)
	wire.Uint32(c, &p.KeepOperators)
	wire.Uint32(c, &p.KeepHistory)
	wire.Uint32(c, &p.KeepHistoryEach)
	c.Uint64(&p.HealthyMS)
	wire.Uint32(c, &p.KeepBarriers)
	c.Uint64(&p.OperatorDeadlineMS)
	c.Uint64(&p.BarrierDeadlineMS)
	c.Bool(&p.CancelStuck)
	c.Bool(&p.FenceStuck)
	c.Uint64(&p.FenceStuckMS)
	wire.Uint32(c, &p.FailAfter)
	wire.Uint32(c, &p.DrainAtOnce)
}

func (p *Policy) codeOptional(c *wire.Coder) { wire.Optional(c, p.Spans.code, p.Scheduling.code) }

func (p *SchedulingPolicy) code(c *wire.Coder) {
	c.Bool(&p.BalanceOff)
	c.Bool(&p.SpreadChangefeeds)
	wire.Uint32(c, &p.MovesPerMinute)
	wire.Uint32(c, &p.PackRate)
}

func (p *SpanPolicy) code(c *wire.Coder) {
	wire.Uint32(c, &p.SplitRate)
	wire.Uint32(c, &p.MergeRate)
	wire.Uint32(c, &p.WindowMS)
}

func (m *Meta) code(c *wire.Coder) {
	wire.Str(c, &m.Cluster)
	wire.Uint(c, &m.Generation)
	wire.Uint8(c, &m.GenerationWhy)
	c.Uint64(&m.GenerationAt)
	c.Uint64(&m.HoldUntilMS)
	wire.Uint32(c, &m.Level)
	m.Policy.code(c)
	c.Uint64(&m.Index)
	c.Uint64(&m.RaftTerm)
	c.Uint64(&m.Term)
	wire.Str(c, &m.Leader)
	c.Uint64(&m.BeganAt)
	c.Uint64(&m.TickedTerm)
	c.Uint64(&m.TimeMS)
	wire.Uint(c, &m.LastEpoch)
	wire.Uint(c, &m.LastIncarnation)
	wire.Uint(c, &m.LastDispatcher)
	wire.Uint(c, &m.LastChangefeed)
	wire.Int(c, &m.LastTable)
	c.Uint64(&m.LastRequest)
	c.Uint64(&m.LastRecord)
	c.Uint64(&m.LastRun)
	c.Uint64(&m.RequestBaseMS)
	c.Uint64(&m.RequestFloorMS)
	m.Policy.codeOptional(c)
}

func (m *Membership) code(c *wire.Coder) {
	wire.Str(c, &m.RaftAddress)
	wire.Str(c, &m.Directory)
	c.Bool(&m.Leaving)
	c.Bool(&m.Removed)
}

func (u *Cleanup) code(c *wire.Coder) {
	wire.Str(c, &u.FormerSources)
	c.Bool(&u.KeepSlot)
}

func (s *Scope) code(c *wire.Coder) {
	wire.Str(c, &s.Include)
	wire.Str(c, &s.Exclude)
}

func (v *Verdict) code(c *wire.Coder) {
	wire.Uint8(c, &v.Reason)
	c.Uint64(&v.Index)
	v.Facts.code(c)
	wire.Slice(c, &v.Items, func(c *wire.Coder, item *Item) {
		wire.Uint8(c, &item.Reason)
		item.Facts.code(c)
	})
}

func (f *Facts) code(c *wire.Coder) {
	wire.Uint(c, &f.Operator)
	wire.Uint8(c, &f.OperatorKind)
	wire.Uint8(c, &f.Result)
	wire.Uint(c, &f.Dispatcher)
	wire.Uint(c, &f.Epoch)
	wire.Str(c, &f.Node)
	wire.Uint(c, &f.Incarnation)
	wire.Uint32(c, &f.LeaseMS)
	wire.Str(c, &f.Changefeed)
	wire.Uint(c, &f.ChangefeedID)
	wire.Str(c, &f.Table)
	wire.Int(c, &f.TableID)
	c.Uint64(&f.Term)
	wire.Str(c, &f.Server)
	wire.Str(c, &f.Limit)
	c.Uint64(&f.Have)
	c.Uint64(&f.Want)
	wire.Str(c, &f.Detail)
	c.Uint64(&f.Run)
	f.At.code(c)
	c.Uint64(&f.Permission)
}
