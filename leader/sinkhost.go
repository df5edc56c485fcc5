package leader

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// A SQLite URI names a different file on every host, and an agent that does not find the file creates it. The changefeed must
// therefore stay on one host. Two kinds of evidence say which:
//
//   - The replicated state names the node that last ran the changefeed. Nodes with its boot id are on its host. A new leader
//     knows this at once, so failover does not wait for a check.
//   - Checks say which nodes have the file. They cover what boot ids cannot: containers with different volumes, a host that has
//     rebooted while that node stays down, and a file that has been moved.
//
// Containers on one host share its boot id, but not necessarily the file's volume. Their host names differ, so a node with
// another host name gets no work until a check has found the file there. It would otherwise create a second file.

func writesFile(feed fsm.Changefeed) bool { return session.SchemeOf(feed.Sink) == sqliteScheme }

// sinkHost describes the nodes that may write a changefeed's SQLite file.
type sinkHost struct {
	// found says, for each node that has been checked, whether it has the file. It is nil if none has.
	found map[fsm.Incarnation]bool
	// home is a node on the file's host. Without one, only the nodes that have the file qualify.
	home *fsm.Node
}

// sameHost is true if a boot id is unknown, as it is outside Linux.
func sameHost(a, b *fsm.Node) bool { return a.BootID == b.BootID || a.BootID == "" || b.BootID == "" }

// sameContainer reports whether two nodes can be assumed to see the same files.
func sameContainer(a, b *fsm.Node) bool { return sameHost(a, b) && hostName(a) == hostName(b) }

// hostName relies on the address that the built-in agent registers, which is "HOST, process PID". It is empty for other nodes.
func hostName(n *fsm.Node) string {
	name, _, found := strings.Cut(n.Address, ", process ")
	if !found {
		return ""
	}
	return name
}

// admits reports whether a node may write the changefeed's file.
func (e *eligibility) admits(h *sinkHost, n *fsm.Node, feed *fsm.Changefeed) bool {
	found, checked := h.found[n.Incarnation]
	switch {
	case h.home != nil && !sameHost(n, h.home):
		return false
	case h.home == nil || checked:
		return found
	}
	// A new leader has no results yet, and must not move running work because of that. Embedded workers perform no
	// checks, and would wait forever.
	running, _ := e.view.RunningSet(feed.ID, n.Incarnation)
	return sameContainer(n, h.home) || running > 0 || !e.term.canCheck(n.Incarnation)
}

func (h *sinkHost) whyNot(n *fsm.Node) string {
	if h.home == nil || sameHost(n, h.home) {
		return "it has not been found to have the sink's SQLite file"
	}
	return "the sink's SQLite file is with node " + string(h.home.Name)
}

func (e *eligibility) hostOf(feed *fsm.Changefeed) *sinkHost {
	h := e.hosts[feed.ID]
	if h == nil {
		h = e.findHost(feed)
		e.hosts[feed.ID] = h
	}
	return h
}

func (e *eligibility) findHost(feed *fsm.Changefeed) *sinkHost {
	found, failing := e.term.checks.sinkFiles(feed)
	nodes := e.candidates(*feed)
	h := &sinkHost{}
	if slices.ContainsFunc(nodes, func(n fsm.Node) bool { return found[n.Incarnation] }) {
		h.found = found // otherwise the file has been deleted or is not created yet, and lacking it rules out no node
	}
	if last, ran := lastOwner(e.view, feed); ran {
		h.home = &last
		// While its host can run the changefeed, a file of the same name elsewhere is another file.
		if h.found != nil && !slices.ContainsFunc(nodes, func(n fsm.Node) bool { return e.admits(h, &n, feed) }) {
			h.home = nil
		}
		return h
	}
	h.home = e.firstHost(feed, nodes, found, failing)
	return h
}

// firstHost chooses the host of a changefeed that is not known to have run anywhere. It returns nil if it has to wait.
func (e *eligibility) firstHost(feed *fsm.Changefeed, nodes []fsm.Node, found, failing map[fsm.Incarnation]bool) *fsm.Node {
	if i := slices.IndexFunc(nodes, func(n fsm.Node) bool { return found[n.Incarnation] }); i >= 0 {
		return &nodes[i]
	}
	canCheck := func(n fsm.Node) bool { return e.term.canCheck(n.Incarnation) }
	if feed.Watermark != feed.Start && slices.ContainsFunc(nodes, canCheck) {
		return nil // it has run, but its history has been evicted, and the host of its file is down
	}
	nodes = slices.DeleteFunc(nodes, func(n fsm.Node) bool {
		return n.Draining || e.term.peer(n.Incarnation) == nil || !n.Labels.Includes(feed.Placement.Require)
	})
	if len(nodes) == 0 {
		return nil
	}
	awaited := func(n fsm.Node) bool {
		_, checked := found[n.Incarnation]
		return !checked && canCheck(n)
	}
	if slices.ContainsFunc(nodes, func(n fsm.Node) bool { return !sameContainer(&n, &nodes[0]) }) && slices.ContainsFunc(nodes, awaited) {
		return nil // the user may have prepared the file on one of the hosts
	}
	return &nodes[max(0, slices.IndexFunc(nodes, func(n fsm.Node) bool { return !failing[n.Incarnation] }))]
}
