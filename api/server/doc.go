// Package server implements the weir.v1 gRPC API on one control plane server. It is importable for compatibility only:
// programs use package client, and run the weir binary as their server.
//
// The package holds the handlers and what precedes them. interceptor.go authorizes a call, and decides whether it is served
// here or forwarded to the leader. A handler of a read renders a view. A handler of a mutation calls mutate.go, and converts
// the verdict to its response. status.go converts every error to a google.rpc.Status. Work that outlasts a call is done by
// the packages jobs, taskboard, verification, inspector and watch under api/internal. The package must not import Raft; its
// dependencies are the interfaces in interfaces.go.
//
// Invariants:
//   - A rejected command never produces a successful response.
//   - An unknown outcome is never reported as a definite failure.
//   - A request is forwarded at most once.
//   - A server without leader contact serves only explicitly stale reads and queries about itself.
package server
