package server

import (
	"cmp"
	"math"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
)

const reasonDrainBlocked = "DRAIN_BLOCKED"

// checkNodes takes time in proportion to the number of nodes.
func (c *concernList) checkNodes() {
	drains := render.NewDrainChecker(c.view, c.server.host.MayRun)
	lost := map[fsm.Incarnation]*weirv1.Concern{}
	for n := range c.view.Nodes() {
		if obstacle := drains.Obstacle(n); obstacle.Summary != "" {
			c.add(blockedDrain(n, obstacle))
		}
		switch {
		case n.Group != "": // workers come and go; a group's health says whether its shards suffer
		case n.Status == fsm.NodeStatusLive:
			c.checkHeartbeats(n)
		case n.Status == fsm.NodeStatusFenced:
			x := nodeConcern(n, fsm.NodeFenced.String(), "is fenced")
			x.Cause = advice.Sentence(render.ValidText(n.FenceWhy))
			x.NextStep = "Wait: its work moves when its lease has expired. To keep the node from getting new work, drain it too."
			c.add(x)
		case n.Status != fsm.NodeStatusGone && !n.Draining:
			lost[n.Incarnation] = c.lostNode(n)
			c.add(lost[n.Incarnation])
		}
	}
	c.dateLosses(lost)
}

func nodeConcern(n fsm.Node, reason, predicate string) *weirv1.Concern {
	name := string(n.Name)
	return &weirv1.Concern{
		Severity: warning, Reason: reason, Subject: "node " + name, Node: name, Group: n.Group,
		Summary: advice.Sentence(n.Name.Describe() + " " + predicate),
	}
}

// checkHeartbeats has the same limit as the health of the node's changefeeds: the node has stopped writing by then.
func (c *concernList) checkHeartbeats(n fsm.Node) {
	silence, known := c.server.heardAge(n.Incarnation)
	if !known || silence.Milliseconds() <= int64(n.LeaseMS) {
		return
	}
	x := nodeConcern(n, health.ReasonNodeUnreachable, "sends no heartbeats")
	x.SinceUnixMs = c.nowMS - silence.Milliseconds()
	x.NextStep = "Wait: its work moves to other nodes when the leader expires it."
	c.add(x)
}

func (c *concernList) lostNode(n fsm.Node) *weirv1.Concern {
	x := nodeConcern(n, fsm.NodeExpired.String(), "is down, and no longer has any work")
	x.Severity, x.Index = actionRequired, n.EndedAt
	x.Cause = "Its heartbeats stopped without a graceful shutdown, so it has crashed, hangs, or cannot reach the servers."
	if n.Status == fsm.NodeStatusExited {
		x.Cause = "Its process ended without a graceful shutdown."
	}
	x.NextStep = "Read the agent's log, and start it again. If it is gone for good, run: weir node remove " + shellword.Quote(string(n.Name))
	return x
}

// dateLosses sets the times of lost nodes. A node's row has only the index of its end, but the placements that ended with it have
// the time.
func (c *concernList) dateLosses(lost map[fsm.Incarnation]*weirv1.Concern) {
	oldest := uint64(math.MaxUint64)
	for _, x := range lost {
		oldest = min(oldest, x.GetIndex())
	}
	for r := range c.view.RecentPlacements() {
		if len(lost) == 0 || r.EndedAt < oldest {
			return
		}
		if x := lost[r.Incarnation]; x.GetIndex() == r.EndedAt {
			x.SinceUnixMs = cmp.Or(r.WallMS, c.view.WallMS(r.EndedMS, c.nowMS))
			delete(lost, r.Incarnation)
		}
	}
}

func blockedDrain(n fsm.Node, obstacle advice.Message) *weirv1.Concern {
	x := nodeConcern(n, reasonDrainBlocked, "cannot finish its drain")
	x.Severity, x.Index = actionRequired, n.DrainSince
	x.Cause = "It waits for " + obstacle.Summary + "."
	x.NextStep = advice.Sentence(obstacle.NextStep) + " The command below ends the drain instead."
	x.Command = n.Name.EndDrainCommand()
	return x
}

// suspectConcern is the concern about a node that cannot run some changefeeds.
type suspectConcern struct {
	concern *weirv1.Concern
	others  int
}

// addSuspects lists the nodes that cannot run a changefeed although other nodes can. Each node gets one concern for all
// changefeeds, because one wrong password can affect them all.
func (c *concernList) addSuspects(feed fsm.Changefeed, suspects []health.SuspectNode) {
	for _, n := range suspects {
		if listed := c.suspects[n.Node]; listed != nil {
			listed.others++
			listed.concern.Summary = n.Concern(listed.concern.GetChangefeed(), listed.others).Summary
			continue
		}
		x := concernToProto(feed.Name, new(n.Concern(feed.Name, 0)))
		x.Node = string(n.Node)
		c.suspects[n.Node] = &suspectConcern{concern: x}
		c.add(x)
	}
}
