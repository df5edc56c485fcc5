package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// Owner identifies a placement in an agent's ledger.
type Owner struct {
	Sink, Table       string
	Node, Incarnation string
	Dispatcher        uint64
	Epoch             evidence.Epoch
	Span              evidence.Span
}

// OwnershipInterval lasts from an owner's first sink call to the last time that it may have been permitted to write.
type OwnershipInterval struct {
	Owner
	From, To int64
	// Killed is set if the process died during a call.
	Killed bool
}

// String names the owner.
func (t *OwnershipInterval) String() string {
	return fmt.Sprintf("dispatcher %d under epoch %v on %s/%s", t.Dispatcher, t.Epoch, t.Node, t.Incarnation)
}

// sinkTable identifies a table at a sink.
type sinkTable struct{ sink, table string }

// OwnershipIntervals returns the interval of each owner in the ledgers, sorted by epoch.
func OwnershipIntervals(agents *evidence.Agents, incarnations []cluster.Incarnation) []*OwnershipInterval {
	all := map[Owner]*OwnershipInterval{}
	for i := range agents.Calls {
		c := &agents.Calls[i]
		until, could := lastPermitted(c, incarnations)
		if !could {
			continue
		}
		owner := Owner{c.Sink, c.Table, c.Node, c.Incarnation, c.Dispatcher, c.Epoch, c.Span}
		t := all[owner]
		if t == nil {
			t = &OwnershipInterval{Owner: owner, From: c.Begun, To: until}
			all[owner] = t
		}
		t.From, t.To, t.Killed = min(t.From, c.Begun), max(t.To, until), t.Killed || c.Unfinished()
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *OwnershipInterval) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.From, b.From), cmp.Compare(a.Node, b.Node))
	})
}

// lastPermitted returns the last time at which the gate may have permitted a call. could is false if it never did, as when a
// paused node resumes after its lease expired. A call that never returned has no record of the gate's decision, so it counts as
// permitted until its process was gone.
func lastPermitted(c *evidence.Call, incarnations []cluster.Incarnation) (until int64, could bool) {
	switch {
	case c.Unfinished():
		return goneAfter(incarnations, c.Node, c.Begun), true
	case c.Allowed != 0:
		return c.Allowed, true
	default: // an accepted write counts even if the gate did not permit it
		return c.Returned, c.Outcome == "accepted"
	}
}

// goneAfter returns when the node's process that ran at the given time exited. If the process was paused and then killed, it
// returns the time of the pause. It returns at if the process never exited.
func goneAfter(incarnations []cluster.Incarnation, node string, at int64) int64 {
	for _, incarnation := range incarnations {
		if incarnation.Process == node && incarnation.Started <= at && incarnation.Gone >= at {
			if incarnation.Frozen != 0 {
				return incarnation.Frozen
			}
			return incarnation.Gone
		}
	}
	return at
}
