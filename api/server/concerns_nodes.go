package server

import (
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/shellword"
)

// suspectConcern is the concern about a node that cannot run some changefeeds.
type suspectConcern struct {
	concern *weirv1.Concern
	detail  string // for the first changefeed
	others  int
}

// checkSuspects lists the nodes that cannot run a changefeed although other nodes can. Each node gets one concern for all
// changefeeds, because one wrong password can affect them all.
func (c *concernList) checkSuspects(feed fsm.Changefeed, h *weirv1.ChangefeedHealth) {
	for _, n := range h.GetSuspectNodes() {
		if listed := c.suspects[n.GetNode()]; listed != nil {
			listed.others++
			listed.concern.Detail = fmt.Sprintf("%s; other changefeeds that it cannot run: %d", listed.detail, listed.others)
			continue
		}
		x := &weirv1.Concern{
			Severity: warning, Reason: n.GetReason(), Subject: "node " + n.GetNode(), Node: n.GetNode(), Changefeed: feed.Name,
			Detail: fmt.Sprintf("for changefeed %s, %s", feed.Name, n.GetDetail()), SinceUnixMs: n.GetSinceUnixMs(),
			NextStep: n.GetNextStep(), Command: "weir node get " + shellword.Quote(n.GetNode()),
		}
		if n.GetReason() == health.ReasonNodeCannotConnect {
			x.Severity = actionRequired
		}
		c.suspects[n.GetNode()] = &suspectConcern{concern: x, detail: x.GetDetail()}
		c.all = append(c.all, x)
	}
}
