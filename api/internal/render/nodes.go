package render

import (
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/labels"
	"github.com/weir-project/weir/internal/shellword"
)

// Node renders a node without its lease and its schemes. Its drain assumes that every node can run every changefeed.
func Node(view *fsm.View, n fsm.Node) *weirv1.Node {
	return &weirv1.Node{
		Name: string(n.Name), Incarnation: uint64(n.Incarnation), Status: weirv1.NodeStatus(n.Status), Address: n.Address,
		LeaseMs: n.LeaseMS, ClockClass: uint32(n.ClockClass), Protocol: n.Protocol, BootId: n.BootID, LastTick: n.LastTick,
		RegisteredAt: n.RegisteredAt, RegisteredMs: n.RegisteredMS, FenceWhy: n.FenceWhy,
		Placements: view.Load(n.Incarnation).Placements, EndedAt: n.EndedAt, IncarnationText: tokenText(n.Incarnation),
		Labels: labels.ToMap(n.Labels), Weight: n.EffectiveWeight(), Group: n.Group,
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
	left := view.DrainLeft(n)
	return &weirv1.Drain{
		Since: n.DrainSince, By: n.DrainBy, From: n.DrainFrom, Left: left, ConfirmedAt: n.DrainedAt,
		WaitsFor: drainWaitsFor(view, n, left, mayRun),
	}
}

// drainWaitsFor describes what a drain is waiting for. It returns "" once the drain is complete.
func drainWaitsFor(view *fsm.View, n fsm.Node, left uint64, mayRun Eligibility) string {
	switch {
	case left > 0 && n.Group != "" && !HasSuccessor(view, n):
		return fmt.Sprintf("another worker of group %s to take its %d shards; start one, or end a drain with: weir node clear NAME", n.Group, left)
	case left > 0 && !HasSuccessor(view, n):
		return fmt.Sprintf("a node that can take its work: all are down, fenced or draining, so %d dispatchers cannot move; "+
			"start another node, or end a drain with: weir node clear NAME", left)
	case left > 0:
		if rule := RuleBlockingDrain(view, n); rule != "" {
			return rule
		}
		if feed, pinned := UnsupportedElsewhere(view, n, mayRun); pinned {
			return fmt.Sprintf("another node that supports the source and the sink of changefeed %s; start one", feed.Name)
		}
		return fmt.Sprintf("%d dispatchers to leave it; see them with: weir dispatcher list --node %s", left, shellword.Quote(string(n.Name)))
	case n.DrainedAt == 0 && n.Status == fsm.NodeStatusLive:
		return "the node to confirm that it runs no dispatchers"
	default:
		return ""
	}
}

// UnsupportedElsewhere returns a changefeed that runs on a draining node and that no available node supports.
func UnsupportedElsewhere(view *fsm.View, n fsm.Node, mayRun Eligibility) (fsm.Changefeed, bool) {
	for feed := range view.Changefeeds() {
		supports := func(other fsm.Node) bool { return other.Serves(&feed) && mayRun(view, other, feed) }
		if running, _ := view.RunningSet(feed.ID, n.Incarnation); running > 0 && !anyAvailable(view, supports) {
			return feed, true
		}
	}
	return fsm.Changefeed{}, false
}

// HasSuccessor reports whether an available node does the same kind of work as n: changefeeds, or the shards of its group.
func HasSuccessor(view *fsm.View, n fsm.Node) bool {
	return anyAvailable(view, func(other fsm.Node) bool { return other.Group == n.Group })
}

// anyAvailable reports whether a live node that is not draining matches.
func anyAvailable(view *fsm.View, matches func(fsm.Node) bool) bool {
	for n := range view.Nodes() {
		if n.Status == fsm.NodeStatusLive && !n.Draining && matches(n) {
			return true
		}
	}
	return false
}

// RuleBlockingDrain describes a pin or a required label that keeps a dispatcher on a draining node. It returns "" if there is none.
func RuleBlockingDrain(view *fsm.View, n fsm.Node) string {
	for id := range view.Pins() {
		row, _ := view.Dispatcher(id)
		if row.Incarnation != n.Incarnation {
			continue
		}
		if _, text, found := view.PlacementObstacle(row); found {
			return "a change to a pin: " + text
		}
	}
	for feed := range view.ChangefeedsAndGroups() {
		required := feed.Placement.Require
		running, _ := view.RunningSet(feed.ID, n.Incarnation)
		eligible := func(other fsm.Node) bool { return other.Serves(&feed) && other.Labels.Includes(required) }
		if required != "" && running > 0 && !anyAvailable(view, eligible) {
			return fmt.Sprintf("another node with the labels %s, which %s %s requires; "+
				"start one, or label one with: weir node set NODE --label %s", required, feed.Noun(), feed.Name, required)
		}
	}
	return ""
}
