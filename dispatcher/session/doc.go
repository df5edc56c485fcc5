// Package session defines the messages between a node and the leader, as plain Go values. It is meant for users who implement
// dispatcher.Dialer, for example to test a worker without a cluster. Package api/client has the implementation over gRPC, and
// docs/reference/protocol.md specifies the protocol. Most types have the names of their protobuf messages.
//
// A node and the leader must agree on what the node runs, although a stream can break, and the leader can change, between any two messages.
// The protocol therefore relies on no single message. Each side repeats what it has to say until the other has acted on it, and a duplicate
// changes nothing. A new session, with whichever leader, thus continues where the last one ended.
//
// A node first sends a [Registration], and gets an incarnation. It then opens a session with a [Hello]. The session is one
// bidirectional stream, which carries [FromNode] and [FromLeader] messages:
//
//   - The node sends a [Heartbeat] periodically. The leader's [Ack] renews its lease.
//   - The leader sends [Orders] to start and stop placements. The node sends a [Report] of the result, and repeats it until a
//     [ReportAck] arrives.
//   - The node sends a [BarrierReport] when its dispatchers reach, write or pass a barrier, and repeats it until a
//     [BarrierAnswer] arrives.
//
// Orders carry the term and index of the state from which they were derived, and name each placement with its epoch, so that a node can
// recognize one that is outdated. The end of a session ends neither the node's lease nor its placements.
//
// Everything shares one stream, so that a heartbeat tests the same path that orders use. The package depends on neither gRPC
// nor the logic of either side.
package session
