package fsm

import (
	"iter"
	"slices"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A worker in failsafe mode continues its fenced work after its lease, until its store has seen a successor. The store keeps the two
// apart, so no decision here waits for that. But the end of such an incarnation does not show that its work has stopped, and a paused
// or removed shard gets no successor. The state therefore remembers the incarnation, only so that servers can say so.

// MaxFailsafeMS bounds RegisterNode.FailsafeMS: one day.
const MaxFailsafeMS = 86_400_000

// Straggler is an incarnation that has expired, but may still do fenced work. It is forgotten after a [Goodbye] or a [ReportExit] for it.
type Straggler struct {
	Incarnation Incarnation
	Node        NodeName
	Group       string
	BootID      string
	// SinceMS is the state-machine time of the expiry, and UntilMS that by which the worker's limit has passed on any clock.
	SinceMS, UntilMS uint64
	// Shards are those that it had. It is empty after a restore, whose state may not know them.
	Shards []TableID
}

func (r *Straggler) code(c *wire.Coder) {
	wire.Uint(c, &r.Incarnation)
	wire.Str(c, &r.Node)
	wire.Str(c, &r.Group)
	wire.Str(c, &r.BootID)
	c.Uint64(&r.SinceMS)
	c.Uint64(&r.UntilMS)
	wire.Slice(c, &r.Shards, wire.Int[TableID])
}

func (m *RegisterNode) checkFailsafe(s *State) Verdict {
	switch {
	case m.FailsafeMS == 0:
		return accepted(Facts{})
	case m.Group == "" || m.FailsafeMS > MaxFailsafeMS:
		return malformed("only a group's worker can have a failsafe limit, and that is at most 24 hours")
	default:
		return s.RequireLevel(Level6)
	}
}

// FailsafeWaitMS returns how long after the end of its lease a worker may continue, under the worst drift of both clocks.
func (n *Node) FailsafeWaitMS() uint64 {
	return (uint64(n.FailsafeMS)*LongestWaitMS + MaxLeaseMS - 1) / MaxLeaseMS
}

// recordStraggler is called before the placements of an expired incarnation end.
func (s *State) recordStraggler(n *Node, why endCause) {
	if n.FailsafeMS == 0 {
		return
	}
	r := Straggler{
		Incarnation: n.Incarnation, Node: n.Name, Group: n.Group, BootID: n.BootID,
		SinceMS: s.meta.TimeMS, UntilMS: s.meta.TimeMS + s.HoldLeftMS() + MaxTickMS + n.FailsafeWaitMS(),
	}
	if why.reason != EndedByGeneration {
		for row := range s.DispatchersOn(n.Incarnation) {
			r.Shards = append(r.Shards, row.Table)
		}
		if len(r.Shards) == 0 {
			return
		}
	}
	s.stragglers.put(&s.hash, r)
}

// forgetStraggler returns a verdict without a lease, by which it differs from the end of a live incarnation.
func (s *State) forgetStraggler(r Straggler) Verdict {
	s.stragglers.drop(&s.hash, r.Incarnation)
	return accepted(Facts{Node: r.Node, Incarnation: r.Incarnation})
}

// Stragglers yields the stragglers by incarnation, each with whether it may still be working. It is not once its limit has passed, or
// successors have claimed all its shards.
func (d *data) Stragglers() iter.Seq2[Straggler, bool] {
	return func(yield func(Straggler, bool) bool) {
		whole := map[ChangefeedID]bool{} // so that a group is read once, however many of its workers were lost
		for r := range d.stragglers.all() {
			if !yield(r, d.meta.TimeMS < r.UntilMS && !d.succeeded(&r, whole)) {
				return
			}
		}
	}
}

func (d *data) succeeded(r *Straggler, whole map[ChangefeedID]bool) bool {
	if len(r.Shards) > 0 && !slices.ContainsFunc(r.Shards, d.unclaimed) {
		return true
	}
	// The keys of a shard that was split or merged belong to others now. Those of a named shard that was dropped belong to none.
	group, exists := d.groupRow(r.Group)
	if !exists || (len(r.Shards) > 0 && group.Group.Kind == GroupNamed) {
		return false
	}
	if _, known := whole[group.ID]; !known {
		shards := slices.Collect(d.Tables(group.ID))
		whole[group.ID] = len(shards) > 0 && !slices.ContainsFunc(shards, func(t Table) bool { return d.unclaimed(t.ID) })
	}
	return whole[group.ID]
}

// unclaimed relies on a rule of the protocol: a worker with a failsafe limit claims a shard at its store before it reports it as running.
func (d *data) unclaimed(shard TableID) bool {
	for row := range d.DispatchersOfTable(shard) {
		owner, _ := d.NodeOf(row.Incarnation)
		return row.Phase != Running || owner.FailsafeMS == 0
	}
	return true
}
