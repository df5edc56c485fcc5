package reach

import (
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fsm"
)

// Demand says who depends on a server: those whom a leader serves, or whom a follower turns away for lack of a path to the leader.
type Demand uint8

// The values are ordered by importance, and are sent between servers.
const (
	Nobody Demand = iota
	Clients
	Nodes
)

// demandLasts is how long a worker with the default lease stays with a silent leader.
const demandLasts = 5 * time.Second

// Demands remembers the recent demand. The zero value is ready, and safe for concurrent use.
type Demands struct {
	last [Nodes + 1]atomic.Pointer[time.Time]
}

// Note records a call or a message.
func (d *Demands) Note(from Demand, now time.Time) { d.last[from].Store(&now) }

// Highest returns the most important recent demand.
func (d *Demands) Highest(now time.Time) Demand {
	for from := Nodes; from > Nobody; from-- {
		if at := d.last[from].Load(); at != nil && now.Sub(*at) < demandLasts {
			return from
		}
	}
	return Nobody
}

// Standing says how useful a server is, or would be, as the leader.
type Standing struct {
	Demand Demand `json:"demand"`
	// Callable means that a majority of the voters can call the server's API.
	Callable bool `json:"callable"`
}

// Appeal is what a follower tells the leader, over Raft's connection, while it has no path to the leader's API.
type Appeal struct {
	Standing

	// TransferTo passes on an operator's request for a transfer.
	TransferTo fsm.ServerID `json:"transfer_to,omitempty"`
}

// GivesWay reports whether a leader should hand over to a follower that has appealed. canCall says that the leader can call that follower.
//
// The follower must stand strictly higher, so leadership comes to rest even if no server can be called. Demand counts first, because
// a transfer must not take the leader away from the only nodes that work. It cannot do so if the old leader can relay for them. That
// server then has no reason to appeal in turn.
func GivesWay(leader, follower Standing, canCall bool) bool {
	betterConnected := follower.Callable && !leader.Callable
	return follower.Demand > leader.Demand || betterConnected && (canCall || follower.Demand == leader.Demand)
}
