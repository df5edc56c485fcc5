package render

import (
	"cmp"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/labels"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Node renders a node without its lease and its schemes. Its drain assumes that every node can run every changefeed.
func Node(view *fsm.View, n fsm.Node) *weirv1.Node {
	return &weirv1.Node{
		Name: string(n.Name), Incarnation: uint64(n.Incarnation), Status: weirv1.NodeStatus(n.Status), Address: n.Address,
		LeaseMs: n.LeaseMS, ClockClass: uint32(n.ClockClass), Protocol: n.Protocol, BootId: n.BootID, LastTick: n.LastTick,
		RegisteredAt: n.RegisteredAt, RegisteredMs: n.RegisteredMS, FenceWhy: n.FenceWhy,
		Placements: view.Load(n.Incarnation).Placements, EndedAt: n.EndedAt, IncarnationText: tokenText(n.Incarnation),
		Labels: labels.ToMap(n.Labels), Weight: n.EffectiveWeight(), Group: n.Group, FailsafeMs: n.FailsafeMS,
		Drain: Drain(view, n, func(*fsm.View, fsm.Node, fsm.Changefeed) bool { return true }),
	}
}

// Eligibility reports whether a node may run a changefeed. It returns true if that is unknown.
type Eligibility func(*fsm.View, fsm.Node, fsm.Changefeed) bool

// Drain returns the progress of a node's drain, or nil if the node is not draining.
func Drain(view *fsm.View, n fsm.Node, mayRun Eligibility) *weirv1.Drain {
	if !n.Draining {
		return nil
	}
	drain := &weirv1.Drain{Since: n.DrainSince, By: n.DrainBy, From: n.DrainFrom, Left: view.DrainLeft(n), ConfirmedAt: n.DrainedAt}
	switch {
	case drain.GetLeft() > 0:
		ending := "s"
		if drain.GetLeft() == 1 {
			ending = ""
		}
		leaving := fmt.Sprintf("%d dispatcher%s to leave it; see them with: weir dispatcher list --node %s",
			drain.GetLeft(), ending, shellword.Quote(string(n.Name)))
		if n.Group != "" {
			leaving = fmt.Sprintf("%d shard%s to leave it; see them with: weir group shards %s", drain.GetLeft(), ending, n.Group)
		}
		drain.WaitsFor = cmp.Or(waitsFor(n, NewDrainChecker(view, mayRun).Obstacle(n)), leaving)
	case n.DrainedAt == 0 && n.Status == fsm.NodeStatusLive && n.Group != "":
		drain.WaitsFor = "the worker to confirm that it runs no shards"
	case n.DrainedAt == 0 && n.Status == fsm.NodeStatusLive:
		drain.WaitsFor = "the node to confirm that it runs no dispatchers"
	}
	return drain
}
