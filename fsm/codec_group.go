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
	wire.Optional(c,
		func(c *wire.Coder) { wire.Uint32(c, &m.MaxPerWorker) },
		func(c *wire.Coder) { c.Bool(&m.Protected) },
		m.Tolerance.code,
		m.Interval.code,
	)
}

// Kind implements [Command].
func (*ChangeShards) Kind() CommandKind { return KindChangeShards }

// Code implements [Command].
func (m *ChangeShards) Code(c *wire.Coder) {
	wire.Str(c, &m.Group)
	wire.Slice(c, &m.Add, wire.Str[string])
	wire.Slice(c, &m.Remove, wire.Str[string])
	wire.Optional(c,
		func(c *wire.Coder) { wire.Slice(c, &m.Park, wire.Str[string]) },
		func(c *wire.Coder) { c.Uint64(&m.SeenIndex) },
	)
}

// Kind implements [Command].
func (*UpdateGroup) Kind() CommandKind { return KindUpdateGroup }

// Code implements [Command].
func (m *UpdateGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	m.Placement.code(c)
	wire.Optional(c,
		func(c *wire.Coder) { wire.Uint32(c, &m.MaxPerWorker) },
		func(c *wire.Coder) { c.Bool(&m.Protected) },
		m.Tolerance.code,
		func(c *wire.Coder) { c.Bool(&m.ClearAction) },
		m.Interval.code,
	)
}

func (i *CheckpointInterval) code(c *wire.Coder) {
	c.Bool(&i.Set)
	c.Uint64(&i.EveryMS)
}

func (k *Checkpoints) code(c *wire.Coder) {
	c.Bool(&k.HasAction)
	k.Interval.code(c)
	c.Uint64(&k.DueMS)
	c.Uint64(&k.FreshMS)
}

func (t *Tolerance) code(c *wire.Coder) {
	c.Bool(&t.Set)
	wire.Uint32(c, &t.Shards)
}

// Kind implements [Command].
func (*PauseGroup) Kind() CommandKind { return KindPauseGroup }

// Code implements [Command].
func (m *PauseGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Optional(c, func(c *wire.Coder) { c.Uint64(&m.SeenIndex) })
}

// Kind implements [Command].
func (*ResumeGroup) Kind() CommandKind { return KindResumeGroup }

// Code implements [Command].
func (m *ResumeGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	wire.Slice(c, &m.Shards, wire.Str[string])
	wire.Optional(c, func(c *wire.Coder) {
		c.Bool(&m.Failed)
		c.Uint64(&m.SeenIndex)
	})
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

// codeNodeOptions codes the optional fields of a node's row and of its registration.
func codeNodeOptions(
	c *wire.Coder, settings *NodeSettings, group *string, warmUpMS *uint32, resizable, receipts *bool, failsafeMS *uint32,
	barriers, checkpoints *BarrierSupport, checkpointEveryMS *uint64, ofRow func(*wire.Coder),
) {
	wire.Optional(c,
		settings.code,
		func(c *wire.Coder) { wire.Str(c, group) },
		func(c *wire.Coder) { wire.Uint32(c, warmUpMS) },
		func(c *wire.Coder) { c.Bool(resizable) },
		func(c *wire.Coder) { c.Bool(receipts) },
		func(c *wire.Coder) { wire.Uint32(c, failsafeMS) },
		func(c *wire.Coder) { wire.Uint8(c, barriers) },
		func(c *wire.Coder) {
			wire.Uint8(c, checkpoints)
			c.Uint64(checkpointEveryMS)
		},
		ofRow,
	)
}

func (s *ShardCrashes) code(c *wire.Coder) {
	wire.Uint32(c, &s.Count)
	wire.Uint32(c, &s.Suspects)
	wire.Uint32(c, &s.SingledOut)
	c.Uint64(&s.RanMS)
	c.Uint64(&s.ProofMS)
}

func (w *WorkerCrashes) code(c *wire.Coder) {
	wire.Uint32(c, &w.Count)
	c.Uint64(&w.LifeMS)
	c.Uint64(&w.FirstMS)
	c.Uint64(&w.LastMS)
	c.Uint64(&w.IdleMS)
	wire.Uint32(c, &w.Idle)
	wire.Uint32(c, &w.Alike)
	c.Uint64(&w.TypicalMS)
	wire.Str(c, &w.Last)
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

func codeChild(c *wire.Coder, child *Child) {
	wire.Uint(c, &child.Dispatcher)
	wire.Uint32(c, &child.Number)
	c.Bool(&child.Warming)
}

// Kind implements [Command].
func (*RequestBarrier) Kind() CommandKind { return KindRequestBarrier }

// Code implements [Command].
func (m *RequestBarrier) Code(c *wire.Coder) {
	wire.Str(c, &m.Group)
	wire.Str(c, &m.Name)
	c.Uint64(&m.TimeoutMS)
	wire.Optional(c, func(c *wire.Coder) {
		c.Bool(&m.Checkpoint)
		c.Bool(&m.Due)
	})
}

// Kind implements [Command].
func (*CancelBarrier) Kind() CommandKind { return KindCancelBarrier }

// Code implements [Command].
func (m *CancelBarrier) Code(c *wire.Coder) {
	wire.Str(c, &m.Group)
	wire.Str(c, &m.Name)
	c.Bool(&m.Force)
}
