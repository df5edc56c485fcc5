package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// joinAgent starts a node that declares the built-in schemes, on the host with the given boot id.
func (h *harness) joinAgent(name fsm.NodeName, bootID string) *fakeNode {
	n := h.registerOn(name, bootID)
	n.schemes = session.NewSchemes([]string{"wal2json"}, []string{"sqlite", "mysql"})
	n.open()
	return n
}

// joinContainer starts an agent with a host name of its own, on the host whose boot id is "boot".
func (h *harness) joinContainer(name fsm.NodeName) *fakeNode {
	n := h.registerAs(fsm.RegisterNode{Node: name, BootID: "boot", Address: string(name) + ", process 1"})
	n.schemes = session.NewSchemes([]string{"wal2json"}, []string{"sqlite"})
	n.open()
	return n
}

// splitFeed creates the changefeed f with a table that the scheduler spreads over all eligible nodes.
func (h *harness) splitFeed(sink string) {
	v := h.start(&fsm.CreateChangefeed{Name: "f", Source: "wal2json:x", Sink: sink, SinkFenced: true, Tables: []fsm.TableSpec{splitTable(8)}})
	require.Equal(h.t, fsm.Accepted, v.Reason)
}

func (n *fakeNode) shutDown() {
	n.p.cut()
	require.Equal(n.h.t, fsm.Accepted, n.h.log.Do(&fsm.Goodbye{Node: n.name, Incarnation: n.inc}).Reason)
}

// electAnother replaces the leader with one that knows only the replicated state, and connects the given nodes to it.
func (h *harness) electAnother(nodes ...*fakeNode) {
	_ = h.depose() // it returns the cancellation
	leader, err := New(h.leader.cfg)
	require.NoError(h.t, err)
	h.leader = leader
	h.lead(h.log.BeginTerm("s2"))
	for _, n := range nodes {
		n.open()
	}
}

func TestANodeWithoutSchemesGetsOnlyWorkThatNoOtherNodeDeclares(t *testing.T) {
	inBubble(t, func(h *harness) {
		agent, custom := h.joinAgent("agent", ""), h.join("custom")
		h.pass(time.Second)
		h.splitFeed("mysql://x")
		h.pass(3 * time.Second)
		h.requireOwnersFor(time.Minute, "agent")

		agent.shutDown()
		h.requireOwnersFor(time.Minute)
		require.Equal(t, health.ReasonNoCapableNode, h.healthOfF().Reason)
		require.Contains(t, h.healthOfF().Detail, "node custom may not, because it declares no URI schemes")
		h.electAnother(custom)
		h.requireOwnersFor(declarationPatience - time.Second)
		h.joinAgent("agent", "")
		h.pass(time.Second)
		h.requireOwnersFor(time.Minute, "agent")

		h.feed("own", 1)
		h.pass(time.Second)
		require.Equal(t, 2, custom.holds())
	})
}

func TestASQLiteSinkStaysOnItsHost(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		far, n1, n2 := h.joinAgent("far", "other"), h.joinAgent("n1", "boot"), h.joinAgent("n2", "boot")
		c.with(func() { c.hasFile["n1"], c.hasFile["n2"] = true, true }) // the user has prepared it
		h.pass(time.Second)
		h.splitFeed("sqlite:/replica.db")
		h.pass(3 * time.Second)
		h.requireOwnersFor(time.Minute, "n1", "n2")

		c.with(func() { c.hasFile["far"] = true })
		h.electAnother(far, n1, n2)
		h.requireOwnersFor(time.Minute, "n1", "n2")
		c.with(func() { c.hasFile["far"] = false })
		h.pass(2 * fileRefresh)

		n1.shutDown()
		n2.shutDown()
		h.electAnother(far)
		h.requireOwnersFor(time.Minute)
		require.Contains(t, h.healthOfF().Detail, "node far may not, because the sink's SQLite file is with node n")

		c.with(func() { c.hasFile["n3"] = true })
		h.joinAgent("n3", "after a reboot")
		h.pass(3 * time.Second)
		h.requireOwnersFor(time.Minute, "n3")
	})
}

func TestANewSQLiteFileIsCreatedOnOneHost(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		c.with(func() { c.broken["a"] = true }) // the directory does not exist there
		h.joinAgent("a", "A")
		h.joinAgent("b1", "B")
		h.joinAgent("b2", "B")
		h.joinAgent("c", "C")
		h.pass(time.Second)
		h.splitFeed("sqlite:/replica.db")
		h.pass(3 * time.Second)
		c.with(func() { c.hasFile["b1"], c.hasFile["b2"] = true, true })
		h.requireOwnersFor(2*time.Minute, "b1", "b2")
		require.Empty(t, h.healthOfF().Suspects, "another host is not broken")
	})
}

func TestAContainerGetsASQLiteSinkOnlyIfItHasTheFile(t *testing.T) {
	withChecker(t, func(h *harness, c *fakeChecker) {
		first, shared, apart := h.joinContainer("a"), h.joinContainer("shared"), h.joinContainer("apart")
		h.pass(time.Second)
		h.splitFeed("sqlite:/replica.db")
		h.pass(3 * time.Second)
		h.requireOwnersFor(3*time.Second, "a")

		c.with(func() { c.hasFile["a"], c.hasFile["shared"] = true, true })
		h.pass(time.Minute)
		h.requireOwnersFor(time.Minute, "a", "shared")
		held := shared.holds()
		h.electAnother(first, shared, apart)
		h.requireOwnersFor(time.Minute, "a", "shared")
		require.Equal(t, held, shared.holds())

		first.shutDown()
		h.electAnother(shared, apart)
		h.requireOwnersFor(time.Minute, "shared")
		require.Equal(t, 9, shared.holds())
	})
}

func TestASQLiteSinkStaysOnItsHostWithoutChecks(t *testing.T) {
	inBubble(t, func(h *harness) {
		n1 := h.joinAgent("n1", "boot")
		h.splitFeed("sqlite:/replica.db")
		h.pass(time.Second)
		h.joinAgent("far", "other")
		h.requireOwnersFor(time.Minute, "n1")
		n1.shutDown()
		h.requireOwnersFor(time.Minute)
		h.joinAgent("n1", "after a reboot")
		h.joinAgent("n2", "after a reboot")
		h.pass(time.Minute)
		require.Equal(t, []fsm.NodeName{"n1", "n2"}, h.owners())
	})
}
