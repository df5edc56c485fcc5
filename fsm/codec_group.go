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
}

// Kind implements [Command].
func (*ChangeShards) Kind() CommandKind { return KindChangeShards }

// Code implements [Command].
func (m *ChangeShards) Code(c *wire.Coder) {
	wire.Str(c, &m.Group)
	wire.Slice(c, &m.Add, wire.Str[string])
	wire.Slice(c, &m.Remove, wire.Str[string])
}

// Kind implements [Command].
func (*UpdateGroup) Kind() CommandKind { return KindUpdateGroup }

// Code implements [Command].
func (m *UpdateGroup) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	m.Placement.code(c)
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

// codeNodeTail codes the fields that level 4 appends to a node's row and to its registration. The row is hashed at every tick,
// so the fields are coded in place: a copy for [wire.Trailing] would be allocated.
func codeNodeTail(c *wire.Coder, settings *NodeSettings, group *string) {
	if c.Decoding() {
		*settings, *group = NodeSettings{}, ""
	}
	isSet := func() bool { return *settings != NodeSettings{} || *group != "" }
	wire.TrailingFields(c, isSet, func() {
		settings.code(c)
		wire.Trailing(c, group, func(name *string, c *wire.Coder) { wire.Str(c, name) })
	})
}
