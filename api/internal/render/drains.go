package render

import (
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// DrainChecker finds out what blocks the drains of one view. Whether some other node can take a changefeed is the same question for
// every draining node, and answering it reads all nodes. The answers are therefore cached, so that draining every node does not
// take quadratic time.
type DrainChecker struct {
	view   *fsm.View
	mayRun Eligibility
	// available holds the live nodes that are not draining, by group. It and pinned are nil until they are needed.
	available map[string][]fsm.Node
	pinned    map[fsm.Incarnation]advice.Message
	feeds     map[fsm.ChangefeedID]advice.Message
}

// NewDrainChecker reads nothing yet.
func NewDrainChecker(view *fsm.View, mayRun Eligibility) *DrainChecker {
	return &DrainChecker{view: view, mayRun: mayRun}
}

// Obstacle returns a message whose summary completes the sentence "the drain waits for". It is zero if nothing keeps the node's work
// from moving.
func (c *DrainChecker) Obstacle(n fsm.Node) (none advice.Message) {
	if !n.Draining {
		return none
	}
	left := c.view.DrainLeft(n)
	if left == 0 {
		return none
	}
	if c.available == nil {
		c.load()
	}
	switch alone := len(c.available[n.Group]) == 0; {
	case alone && n.Group != "":
		return advice.Sayf("another worker of group %s to take its %d shards", n.Group, left).Next("start one")
	case alone:
		return advice.Sayf("a node that can take its work: all are down, fenced or draining, so %d dispatchers cannot move", left).
			Next("start another node")
	case c.pinned[n.Incarnation].Summary != "":
		return advice.With("a change to a pin: "+c.pinned[n.Incarnation].Summary, c.pinned[n.Incarnation].NextStep)
	}
	for feed := range c.view.ChangefeedsAndGroups() {
		if running, _ := c.view.RunningSet(feed.ID, n.Incarnation); running == 0 {
			continue
		}
		if _, cached := c.feeds[feed.ID]; !cached {
			c.feeds[feed.ID] = c.missingSuccessor(feed, c.available[n.Group])
		}
		if c.feeds[feed.ID].Summary != "" {
			return c.feeds[feed.ID]
		}
	}
	return none
}

func (c *DrainChecker) load() {
	c.available = map[string][]fsm.Node{}
	c.pinned = map[fsm.Incarnation]advice.Message{}
	c.feeds = map[fsm.ChangefeedID]advice.Message{}
	for n := range c.view.Nodes() {
		if n.Status == fsm.NodeStatusLive && !n.Draining {
			c.available[n.Group] = append(c.available[n.Group], n)
		}
	}
	for id := range c.view.Pins() {
		if row, _ := c.view.Dispatcher(id); c.pinned[row.Incarnation].Summary == "" {
			_, summary, nextStep := c.view.ExplainObstacle(row)
			c.pinned[row.Incarnation] = advice.With(summary, nextStep)
		}
	}
}

// missingSuccessor describes the node that a changefeed or group needs, or returns nothing if one of the candidates will do.
func (c *DrainChecker) missingSuccessor(feed fsm.Changefeed, candidates []fsm.Node) (none advice.Message) {
	required, labeled := feed.Placement.Require, false
	for _, n := range candidates {
		if !n.Labels.Includes(required) {
			continue
		}
		labeled = true
		if feed.IsGroup() || c.mayRun(c.view, n, feed) {
			return none
		}
	}
	if labeled {
		return advice.Sayf("another node that supports the source and the sink of changefeed %s", feed.Name).Next("start one")
	}
	if feed.IsGroup() {
		return advice.Sayf("another worker with the labels %s, which group %s requires", required, feed.Name).Next("start one")
	}
	return advice.Sayf("another node with the labels %s, which changefeed %s requires", required, feed.Name).
		Next("start one, or label one with: weir node set NODE --label %s", required)
}

// waitsFor returns an obstacle as one line, with the alternative to removing it.
func waitsFor(n fsm.Node, obstacle advice.Message) string {
	if obstacle.Summary == "" {
		return ""
	}
	return obstacle.Line() + ", or end the drain with: " + n.Name.EndDrainCommand()
}
