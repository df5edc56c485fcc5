// Package raftnode runs the state machine on hashicorp/raft.
//
// It provides the log and snapshot stores, the transport between servers, bootstrap and identity, membership, leadership,
// group commit, linearizable reads, and the watchdogs that stop a failing server. It must not depend on gRPC or on the
// scheduling of nodes and dispatchers. It proposes only commands that concern terms, generations, servers and feature levels.
//
// [Node.Propose] queues commands, batches them into log entries and returns their verdicts once they are applied.
// [Node.Read] joins the next round of readers, which share one Raft barrier entry and one view. Every [Error] states whether
// the command may have been proposed; the sentinel errors of hashicorp/raft never leave the package.
//
// # Invariants
//
//   - Every AppendEntries, including heartbeats, goes through Raft's main loop, with one in flight per peer ([transport]).
//     With the library's heartbeat fast path, a deposed leader can store an entry under its successor's term.
//   - A leader accepts no proposal or linearizable read until its BeginTerm is applied in the current term. Every proposal
//     carries the leader term in which it was submitted to Raft.
//   - An entry is fully decoded before its first command is applied, so an undecodable entry stops the server without
//     changing the state. After a fatal error nothing is applied, served or snapshotted.
//   - Views are immutable. A linearizable read takes its view after a barrier entry that was appended after the read began.
//   - An entry's append time is read after the entry is received and before it is stored. Overwriting an index updates it.
//   - Historical states are rebuilt from a snapshot and the log, independently of the live state.
//   - Every wait is bounded by both the caller's context and a timeout of this package.
package raftnode
