package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
)

// Owner identifies a placement in an agent's ledger.
type Owner struct {
	Sink, Table       string
	Node, Incarnation string
	Dispatcher        uint64
	Epoch             evidence.Epoch
	Span              evidence.Span
}

// Tenure is the interval from an owner's first sink call to the last time that it may have been permitted to write.
type Tenure struct {
	Owner
	From, To int64
	// Killed is set if the process died during a call.
	Killed bool
}

// String names the owner.
func (t *Tenure) String() string {
	return fmt.Sprintf("dispatcher %d under epoch %v on %s/%s", t.Dispatcher, t.Epoch, t.Node, t.Incarnation)
}

// place is a table at a sink.
type place struct{ sink, table string }

// Tenures returns the tenures of all owners, sorted by epoch.
func Tenures(agents *evidence.Agents, lives []cluster.Life) []*Tenure {
	all := map[Owner]*Tenure{}
	for i := range agents.Calls {
		c := &agents.Calls[i]
		until, could := lastPermitted(c, lives)
		if !could {
			continue
		}
		who := Owner{c.Sink, c.Table, c.Node, c.Incarnation, c.Dispatcher, c.Epoch, c.Span}
		t := all[who]
		if t == nil {
			t = &Tenure{Owner: who, From: c.Begun, To: until}
			all[who] = t
		}
		t.From, t.To, t.Killed = min(t.From, c.Begun), max(t.To, until), t.Killed || c.Unfinished()
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *Tenure) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.From, b.From), cmp.Compare(a.Node, b.Node))
	})
}

// lastPermitted returns the last time at which the gate may have permitted a call. could is false if it never did, as when a
// paused node resumes after its lease expired.
func lastPermitted(c *evidence.Call, lives []cluster.Life) (until int64, could bool) {
	switch {
	case c.Unfinished():
		return goneAfter(lives, c.Node, c.Begun), true
	case c.Allowed != 0:
		return c.Allowed, true
	default: // an accepted write counts even if the gate did not permit it
		return c.Returned, c.Outcome == "accepted"
	}
}

// goneAfter returns when the process that ran at the given time exited, or when it was paused if it never resumed. It
// returns at if the process never exited.
func goneAfter(lives []cluster.Life, node string, at int64) int64 {
	for _, life := range lives {
		if life.Process == node && life.Started <= at && life.Gone >= at {
			if life.Frozen != 0 {
				return life.Frozen
			}
			return life.Gone
		}
	}
	return at
}
