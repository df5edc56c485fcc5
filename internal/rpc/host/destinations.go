package host

import (
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// reasonNotEligible rejects an operator whose destination must not run the changefeed.
const reasonNotEligible = "NODE_NOT_ELIGIBLE"

// MayRun reports whether a node may run a changefeed, as far as this server knows.
func (h *Host) MayRun(view *fsm.View, n fsm.Node, feed fsm.Changefeed) bool {
	return h.Leader.Ineligible(view, n.Incarnation, feed) == ""
}

// checkDestinations rejects an operator whose destination would accept the work and then do harm. That applies to a worker
// that declares no schemes, and to an agent that would create a second SQLite file. Apply cannot make this check, because
// only the leader knows those facts. A node that declares other schemes needs no check, because it rejects the work itself.
func (h *Host) checkDestinations(proposals []fsm.Proposal) error {
	var check *destinationCheck
	for i := range proposals {
		operators := operatorsOf(proposals[i].Command)
		if !slices.ContainsFunc(operators, hasDestination) {
			continue
		}
		if check == nil {
			view, ok := h.AppliedView()
			if !ok {
				return nil // proposing fails too
			}
			check = &destinationCheck{host: h, view: view, passed: map[destination]bool{}}
		}
		if _, decided := check.view.Request(proposals[i].Request); decided {
			continue // a retry gets its original verdict
		}
		for j := range operators {
			if err := check.operator(&operators[j]); err != nil {
				return err
			}
		}
	}
	return nil
}

func operatorsOf(command fsm.Command) []fsm.AdmitOperator {
	switch c := command.(type) {
	case *fsm.AdmitOperator:
		return []fsm.AdmitOperator{*c}
	case *fsm.AdmitMany:
		return c.Items
	default:
		return nil
	}
}

func hasDestination(op fsm.AdmitOperator) bool { return op.To != "" || len(op.Targets) > 0 }

type destination struct {
	node       fsm.NodeName
	changefeed fsm.ChangefeedID
}

// destinationCheck checks each node and changefeed of a request once.
type destinationCheck struct {
	host   *Host
	view   *fsm.View
	passed map[destination]bool
}

func (c *destinationCheck) operator(op *fsm.AdmitOperator) error {
	row, exists := c.view.Dispatcher(op.Dispatcher)
	if !exists {
		return nil
	}
	table, _ := c.view.Table(row.Table)
	for _, name := range append([]fsm.NodeName{op.To}, op.Targets...) {
		if err := c.destination(destination{name, table.Changefeed}); err != nil {
			return err
		}
	}
	return nil
}

func (c *destinationCheck) destination(d destination) error {
	if c.passed[d] {
		return nil
	}
	c.passed[d] = true
	n, _ := c.view.Node(d.node)
	feed, _ := c.view.ChangefeedByID(d.changefeed)
	if feed.IsGroup() || n.Group != "" {
		return nil // membership of a group is replicated, so Apply checks it
	}
	if n.Status != fsm.NodeStatusLive || n.Draining || !c.host.Leader.Schemes(n.Incarnation).Supports(feed.Source, feed.Sink) {
		return nil
	}
	why := c.host.Leader.Ineligible(c.view, n.Incarnation, feed)
	if why == "" {
		return nil
	}
	failure := fsm.RecordFailure(reasonNotEligible,
		advice.Sayf("node %s may not run changefeed %s", n.Name, feed.Name).Because("%s", why).Next("choose another node").Fit().String())
	failure.Facts.Node = n.Name
	return apierror.RejectedAt(failure.Reason, failure.Facts, c.view.Meta().Index)
}
