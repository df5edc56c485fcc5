// Package server implements the weir.v1 gRPC API on one control plane server. It is not meant for users: programs use package client, and
// run the weir binary as their server.
//
// A client may call any server, but only the leader can change the state, and it may lose its term while the call is under way. The client
// must nevertheless be told the truth: that its request was applied, that it was not, or that this is unknown and it has to retry.
//
// Handlers therefore leave the decisions to the state machine, and all take the same path:
//
//  1. interceptor.go authorizes the call, and serves it here or forwards it to the leader, with its deadline and request id.
//  2. A handler of a read renders an immutable view of the state. A handler of a mutation calls mutate.go, which converts the request to a
//     command and proposes it. The handler converts the verdict to its response.
//  3. status.go converts every error to a google.rpc.Status, whose class tells the client whether the request may have been applied.
//
// Work that outlasts a call, such as a watch or a request that needs an agent, is done by the packages under api/internal and
// dispatcher/coordinator. This package must not import Raft; its dependencies are the interfaces in interfaces.go.
//
// Invariants:
//   - A rejected command never produces a successful response.
//   - An unknown outcome is never reported as a definite failure.
//   - A request is forwarded at most once.
//   - A server without leader contact serves only explicitly stale reads and queries about itself.
package server
