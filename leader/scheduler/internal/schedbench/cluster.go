package schedbench

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// cluster is a state machine whose nodes carry out their orders in the step after they were given.
type cluster struct {
	state *fsm.State
	index uint64
	loads *Loads
	// broken is the node on which every start fails, if there is one.
	broken fsm.NodeName
	// starts counts the placements that have started or failed to.
	starts int
}

func newCluster() *cluster {
	c := &cluster{state: fsm.New(), loads: newLoads()}
	c.must(&fsm.BeginTerm{Server: "s1"})
	c.must(&fsm.BeginGeneration{Generation: 1, Cluster: "bench", Why: fsm.GenerationBootstrap})
	c.must(&fsm.AnnounceServer{Server: "s1", Address: "s1:1", HighestLevel: fsm.HighestLevel})
	c.must(&fsm.SetFeatureLevel{Level: fsm.HighestLevel})
	c.must(&fsm.Tick{})
	return c
}

func (c *cluster) apply(p fsm.Proposal) fsm.Verdict {
	c.index++
	p.Term = 1
	return c.state.Apply(fsm.Entry{Index: c.index, Term: 1, Proposals: []fsm.Proposal{p}})[0]
}

// must applies a command of the simulation itself. A rejection is a bug in this package.
func (c *cluster) must(command fsm.Command) {
	if v := c.apply(fsm.Proposal{Command: command}); !v.OK() {
		panic(fmt.Sprintf("%T was rejected: %s", command, v.Sentence()))
	}
}

func (c *cluster) nowMS() uint64 { return c.state.Meta().TimeMS }

func (c *cluster) register(name fsm.NodeName) {
	c.must(&fsm.RegisterNode{Node: name, LeaseMS: 2_000, ClockClass: fsm.ClockBootRaw, Protocol: 1})
}

func (c *cluster) shutDown(name fsm.NodeName) {
	n, _ := c.state.Node(name)
	c.must(&fsm.Goodbye{Node: name, Incarnation: n.Incarnation})
}

// obey lets every node carry out its orders, and reports whether there were any.
func (c *cluster) obey() bool { return c.obeyWhere(func(fsm.Node) bool { return true }) }

func (c *cluster) obeyWhere(isUp func(fsm.Node) bool) bool {
	view := c.state.View()
	if view.OperatorCount() == 0 {
		return false
	}
	for n := range view.Nodes() {
		if !isUp(n) {
			continue
		}
		var reports []fsm.PlacementReport
		for o := range view.Orders(n.Incarnation) {
			report := fsm.PlacementReport{Dispatcher: o.Dispatcher, Epoch: o.Epoch}
			report.What = c.outcome(n.Name, o.Kind)
			reports = append(reports, report)
		}
		if len(reports) > 0 {
			c.must(&fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: reports})
		}
	}
	return true
}

func (c *cluster) outcome(node fsm.NodeName, order fsm.OrderKind) fsm.ReportKind {
	if order == fsm.OrderStop {
		return fsm.ReportStopped
	}
	c.starts++
	if node == c.broken {
		return fsm.ReportStartFailed
	}
	return fsm.ReportRunning
}
