// Package plane wires one control-plane server from its three parts:
//
//	raftnode     replicates the state machine
//	leader       manages the nodes while this server leads
//	api/server   serves clients, nodes and the other servers
//
// Each part needs the others. The leader proposes through the replica, the replica starts the leader's loops and calls its peers through the
// API, and the API passes sessions to the leader. Neither the leader nor the API may depend on Raft, however, and the replica may not depend
// on gRPC. Each part therefore declares what it needs as interfaces and functions, and this package connects them with small adapters.
//
// The caller supplies storage, network and clocks, so the weir binary and the in-memory test cluster run the same code.
//
// The parts refer to each other, so some references are set only after the part that uses them has been created. That is safe because [New]
// starts nothing. [Plane.Run] runs the parts, and stops all of them when one fails. If only the leader's loops fail, the server steps down
// instead, unless it is the only voter.
package plane
