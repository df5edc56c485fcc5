// Package server implements the weir.v1 gRPC API on one control plane server.
//
// It decides whether a request is served locally, forwarded to the leader or rejected, and maps verdicts and errors to
// google.rpc.Status. It must not import Raft; its dependencies are the interfaces in interfaces.go.
//
// Invariants:
//   - A rejected command never produces a successful response.
//   - An unknown outcome is never reported as a definite failure.
//   - A request is forwarded at most once.
//   - A server without leader contact serves only explicitly stale reads and queries about itself.
package server
