package health

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/clip"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Reason codes of a [SuspectNode].
const (
	ReasonNodeCannotConnect = "NODE_CANNOT_CONNECT"
	ReasonNodeSuspect       = "NODE_SUSPECT"
)

const (
	// maxSuspects limits the nodes that are listed for one changefeed, and maxNodeError the error of each.
	maxSuspects  = 100
	maxNodeError = 1000
)

// SuspectNode is a node that cannot run a changefeed although others can. The scheduler avoids it, so the changefeed may be OK.
type SuspectNode struct {
	Node                     fsm.NodeName
	Reason, Detail, NextStep string
	// Failure is the node's own error, which Detail includes.
	Failure string
	// SinceMS is in Unix milliseconds.
	SinceMS int64
}

// CannotConnect describes a node whose check of the source and the sink fails while another node's passes.
func CannotConnect(node fsm.NodeName, failure string, sinceMS int64) SuspectNode {
	return SuspectNode{
		Node: node, Reason: ReasonNodeCannotConnect, SinceMS: sinceMS, Failure: nodeError(failure),
		Detail:   "it cannot reach the source or the sink, although another node can: " + nodeError(failure),
		NextStep: "Compare the node's passwords, certificates, allow lists and network routes with those of a working node.",
	}
}

// FailsPlacements describes a node on which dispatchers fail that do not fail elsewhere.
func FailsPlacements(node fsm.NodeName, reason, detail string, sinceMS int64) SuspectNode {
	return SuspectNode{
		Node: node, Reason: ReasonNodeSuspect, SinceMS: sinceMS, Failure: nodeError(cmp.Or(detail, reason)),
		Detail:   "dispatchers have failed on it and on no other node: " + nodeError(strings.TrimSuffix(reason+": "+detail, ": ")),
		NextStep: "Read the node's log, and compare its configuration with that of a working node.",
	}
}

// Concern describes the node for the person on call. others counts the further changefeeds that it cannot run.
func (n *SuspectNode) Concern(changefeed string, others int) concern.Concern {
	c := concern.Concern{Reason: n.Reason, Subject: "node " + string(n.Node), SinceMS: n.SinceMS, NeedsAction: n.Reason == ReasonNodeCannotConnect}
	if others > 0 {
		changefeed += fmt.Sprintf(" and %d more", others)
	}
	c.Summary = fmt.Sprintf("Node %s cannot run changefeed %s, although other nodes can.", n.Node, changefeed)
	c.Explain(advice.Parse(n.Failure), "")
	// The node's own advice assumes that the database is at fault, which the other nodes disprove.
	c.NextStep, c.Statement = n.NextStep, ""
	c.Command = "weir node get " + shellword.Quote(string(n.Node))
	return c
}

func nodeError(text string) string { return clip.Text(text, maxNodeError) }

// blameNode returns a sentence that names the dispatcher's current or last node if that node is suspect, and otherwise "".
func (e *evaluation) blameNode(row fsm.Dispatcher) string {
	if len(e.Suspects) == 0 {
		return ""
	}
	node, placed := e.View.NodeOf(row.Incarnation)
	if !placed {
		for r := range e.View.History(row.ID) {
			node.Name = r.Node
		}
	}
	for _, s := range e.Suspects {
		if s.Node == node.Name && s.Reason == ReasonNodeCannotConnect {
			return fmt.Sprintf("node %s cannot reach the source or the sink, although another node can; ", s.Node)
		}
	}
	return ""
}
