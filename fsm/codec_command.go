package fsm

import "github.com/weir-project/weir/fsm/internal/wire"

// The order of the fields in this file is the log format, which the golden files of fsm/logcodec pin. A new field needs a new
// feature level. Append it as a new last part of wire.Optional, so that earlier entries keep their encoding.

// Code implements [Command].
func (m *BeginTerm) Code(c *wire.Coder) { wire.Str(c, &m.Server) }

// Code implements [Command].
func (m *BeginGeneration) Code(c *wire.Coder) {
	wire.Uint(c, &m.Generation)
	wire.Str(c, &m.Cluster)
	wire.Uint8(c, &m.Why)
}

// Code implements [Command].
func (m *AnnounceServer) Code(c *wire.Coder) {
	wire.Str(c, &m.Server)
	wire.Str(c, &m.Address)
	wire.Uint32(c, &m.HighestLevel)
}

// Code implements [Command].
func (m *SetFeatureLevel) Code(c *wire.Coder) { wire.Uint32(c, &m.Level) }

// Code implements [Command].
func (m *SetPolicy) Code(c *wire.Coder) {
	m.Policy.code(c)
	m.Policy.codeOptional(c)
}

// Code implements [Command].
func (m *Tick) Code(c *wire.Coder) {
	wire.Uint32(c, &m.ElapsedMS)
	wire.Uint(c, &m.Base)
	c.Blob(&m.Bits)
}

// Code implements [Command].
func (m *RegisterNode) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Str(c, &m.Address)
	wire.Uint32(c, &m.LeaseMS)
	wire.Uint8(c, &m.ClockClass)
	wire.Uint32(c, &m.Protocol)
	wire.Str(c, &m.BootID)
	c.Uint64(&m.LockDevice)
	c.Uint64(&m.LockInode)
	m.Gone.code(c)
	codeNodeOptions(c, &m.Declared, &m.Group, &m.WarmUpMS, &m.Resizable, &m.Receipts, &m.FailsafeMS, &m.Barriers, &m.Checkpoints,
		&m.CheckpointEveryMS, func(*wire.Coder) {})
}

// Code implements [Command].
func (m *Goodbye) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Uint(c, &m.Incarnation)
	wire.Slice(c, &m.Stopped, codePlacementPosition)
}

// Code implements [Command].
func (m *FenceNode) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Uint(c, &m.Incarnation)
	wire.Str(c, &m.Why)
}

// Code implements [Command].
func (m *ExpireNode) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Uint(c, &m.Incarnation)
	c.Uint64(&m.ExpectTick)
}

// Code implements [Command].
func (m *CreateChangefeed) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Str(c, &m.Source)
	wire.Str(c, &m.Sink)
	c.Bool(&m.SinkFenced)
	wire.Uint32(c, &m.SinkMaxWriteMS)
	m.Start.code(c)
	wire.Slice(c, &m.Tables, codeTableSpec)
	c.Uint64(&m.SyncPointEvery)
	wire.Optional(c, m.Scope.code, m.Placement.code)
}

// Code implements [Command].
func (m *PauseChangefeed) Code(c *wire.Coder) { wire.Str(c, &m.Name) }

// Code implements [Command].
func (m *ResumeChangefeed) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	c.Bool(&m.HasFrom)
	m.From.code(c)
	c.Bool(&m.Force)
	wire.Optional(c, func(c *wire.Coder) { c.Bool(&m.Recopy) })
}

// Code implements [Command].
func (m *RemoveChangefeed) Code(c *wire.Coder) { wire.Str(c, &m.Name) }

// Code implements [Command].
func (m *AddTables) Code(c *wire.Coder) {
	wire.Str(c, &m.Changefeed)
	m.Start.code(c)
	wire.Slice(c, &m.Tables, codeTableSpec)
	wire.Optional(c, m.Scope.code)
}

// Code implements [Command].
func (m *DropTables) Code(c *wire.Coder) {
	wire.Str(c, &m.Changefeed)
	wire.Slice(c, &m.Tables, codeTableRef)
}

// Code implements [Command].
func (m *AdmitOperator) Code(c *wire.Coder) {
	wire.Uint8(c, &m.Op)
	wire.Uint(c, &m.Dispatcher)
	wire.Str(c, &m.From)
	c.Bool(&m.FromAny)
	wire.Str(c, &m.To)
	wire.Uint(c, &m.ExpectEpoch)
	wire.Slice(c, &m.Spans, func(c *wire.Coder, s *Span) { s.code(c) })
	wire.Slice(c, &m.SplitKeys, wire.Str[string])
	wire.Slice(c, &m.Targets, wire.Str[NodeName])
	wire.Slice(c, &m.Sources, wire.Uint[DispatcherID])
}

// Code implements [Command].
func (m *CancelOperator) Code(c *wire.Coder) { wire.Uint(c, &m.Op) }

// Code implements [Command].
func (m *ReportPlacements) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Uint(c, &m.Incarnation)
	wire.Slice(c, &m.Reports, func(c *wire.Coder, r *PlacementReport) {
		codePlacementPosition(c, &r.PlacementPosition)
		wire.Uint8(c, &r.What)
		c.Bool(&r.Fatal)
		wire.Str(c, &r.Reason)
		wire.Str(c, &r.Detail)
	})
	wire.Optional(c, func(c *wire.Coder) {
		for i := range m.Reports {
			wire.Str(c, &m.Reports[i].Notes)
		}
	})
}

// Code implements [Command].
func (m *UpdateChangefeed) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Str(c, &m.Source)
	c.Bool(&m.HasSyncPoints)
	c.Uint64(&m.SyncPointEvery)
}

// Code implements [Command].
func (m *AdmitMany) Code(c *wire.Coder) {
	wire.Slice(c, &m.Items, func(c *wire.Coder, a *AdmitOperator) { a.Code(c) })
	c.Bool(&m.AllOrNothing)
}

// Code implements [Command].
func (m *StartDrain) Code(c *wire.Coder) { wire.Str(c, &m.Node) }

// Code implements [Command].
func (m *ClearDrain) Code(c *wire.Coder) { wire.Str(c, &m.Node) }

// Code implements [Command].
func (m *ConfirmDrain) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Uint(c, &m.Incarnation)
}

// Code implements [Command].
func (m *ReportBarrier) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Uint(c, &m.Incarnation)
	wire.Slice(c, &m.Reports, func(c *wire.Coder, r *BarrierReport) {
		r.Key.code(c)
		wire.Uint8(c, &r.What)
		wire.Slice(c, &r.Pairs, codePair)
		c.Bool(&r.All)
		c.Uint64(&r.SetHash)
		wire.Slice(c, &r.Except, wire.Uint[DispatcherID])
		c.Uint64(&r.Permission)
		r.Earlier.code(c)
		r.Spec.code(c)
	})
	wire.Optional(c, func(c *wire.Coder) {
		for i := range m.Reports {
			m.Reports[i].Spec.codeTraces(c)
		}
	}, func(c *wire.Coder) {
		for i := range m.Reports {
			wire.Str(c, &m.Reports[i].Name)
			wire.Slice(c, &m.Reports[i].Values, wire.Str[string])
		}
	}, func(c *wire.Coder) {
		for i := range m.Reports {
			wire.Slice(c, &m.Reports[i].ServerRuns, wire.Str[string])
		}
	})
}

// Code implements [Command].
func (m *DecideBarrier) Code(c *wire.Coder) {
	m.Key.code(c)
	c.Uint64(&m.Permission)
	wire.Uint8(c, &m.Decision)
}

// Code implements [Command].
func (m *AdvanceCheckpoint) Code(c *wire.Coder) {
	wire.Uint(c, &m.Changefeed)
	c.Uint64(&m.Run)
	m.To.code(c)
	wire.Slice(c, &m.Nodes, func(c *wire.Coder, n *NodeMinimum) {
		wire.Uint(c, &n.Incarnation)
		c.Uint64(&n.SetHash)
		n.Minimum.code(c)
	})
}

// Code implements [Command].
func (m *ReportExit) Code(c *wire.Coder) {
	wire.Str(c, &m.Node)
	wire.Str(c, &m.BootID)
	m.Exit.code(c)
	wire.Optional(c, func(c *wire.Coder) {
		wire.Str(c, &m.Shard)
		wire.Str(c, &m.Cause)
	})
}

// Code implements [Command].
func (m *UpdatePolicy) Code(c *wire.Coder) {
	wire.Slice(c, &m.Settings, func(c *wire.Coder, s *PolicySetting) {
		wire.Str(c, &s.Name)
		c.Uint64(&s.Value)
	})
}

// Code implements [Command].
func (m *JoinServer) Code(c *wire.Coder) {
	wire.Str(c, &m.Server)
	wire.Str(c, &m.Address)
	wire.Str(c, &m.RaftAddress)
	wire.Str(c, &m.Directory)
	wire.Uint32(c, &m.HighestLevel)
	c.Bool(&m.Member)
}

// Code implements [Command].
func (m *RemoveServer) Code(c *wire.Coder) {
	wire.Str(c, &m.Server)
	c.Bool(&m.Done)
}

// Code implements [Command].
func (m *ReserveChangefeed) Code(c *wire.Coder) { m.Create.Code(c) }

// Code implements [Command].
func (m *CommitChangefeed) Code(c *wire.Coder) {
	wire.Uint(c, &m.ID)
	m.Create.Code(c)
}

// Code implements [Command].
func (m *AdvanceCleanup) Code(c *wire.Coder) {
	wire.Uint(c, &m.ID)
	wire.Uint8(c, &m.Step)
	wire.Str(c, &m.Reason)
	wire.Str(c, &m.Detail)
}

// Code implements [Command].
func (m *AbandonChangefeed) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Uint(c, &m.ID)
}

// Code implements [Command].
func (m *RecordVerdict) Code(c *wire.Coder) {
	wire.Uint8(c, &m.Reason)
	m.Facts.code(c)
}

// Code implements [Command].
func (m *ReplaceSink) Code(c *wire.Coder) {
	m.Update.Code(c)
	wire.Str(c, &m.Sink)
	c.Uint64(&m.StatusAt)
}

func (e *Exit) code(c *wire.Coder) {
	wire.Uint(c, &e.Incarnation)
	wire.Uint32(c, &e.WaitedMS)
}

func codePlacementPosition(c *wire.Coder, p *PlacementPosition) {
	wire.Uint(c, &p.Dispatcher)
	wire.Uint(c, &p.Epoch)
	c.Bool(&p.HasPosition)
	p.Position.code(c)
}

func (p *Position) code(c *wire.Coder) {
	c.Uint64(&p.TS)
	wire.Uint8(c, &p.Stage)
}

func (s *Span) code(c *wire.Coder) {
	wire.Str(c, &s.Start)
	wire.Str(c, &s.End)
}

func codeTableSpec(c *wire.Coder, t *TableSpec) {
	wire.Str(c, &t.Schema)
	wire.Str(c, &t.Name)
	wire.Slice(c, &t.SplitKeys, wire.Str[string])
}

func (k *BarrierKey) code(c *wire.Coder) {
	wire.Uint(c, &k.Changefeed)
	c.Uint64(&k.Run)
	k.At.code(c)
}

func codeTableRef(c *wire.Coder, t *TableRef) {
	wire.Str(c, &t.Schema)
	wire.Str(c, &t.Name)
}

// code leaves out the traces, which are an optional part of the enclosing row or command.
func (s *BarrierSpec) code(c *wire.Coder) {
	wire.Uint8(c, &s.Influence)
	wire.Slice(c, &s.Tables, codeTableRef)
	wire.Str(c, &s.Schema)
	wire.Slice(c, &s.Drop, codeTableRef)
	wire.Slice(c, &s.Add, codeTableSpec)
	wire.Slice(c, &s.Rename, func(c *wire.Coder, r *TableRename) {
		codeTableRef(c, &r.From)
		codeTableRef(c, &r.To)
	})
	c.Bool(&s.Trigger)
	wire.Str(c, &s.Statement)
}

func (s *BarrierSpec) codeTraces(c *wire.Coder) { wire.Slice(c, &s.Traces, codeTableTrace) }

func codePair(c *wire.Coder, p *Pair) {
	wire.Uint(c, &p.Dispatcher)
	wire.Uint(c, &p.Epoch)
}
