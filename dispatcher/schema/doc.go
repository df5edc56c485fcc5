// Package schema describes schema changes in the form in which sources deliver them and sinks apply them; see [Change]. It
// is meant for users who write their own source or sink.
//
// A change has one of two origins. With pgoutput, the source derives a [Migration] from a table's catalog entries before
// and after a transaction. With wal2json, the log has only the SQL text, which this package parses; see [Message].
//
// The parser covers CREATE, ALTER and DROP TABLE and TRUNCATE, with their types, constant defaults and name resolution, and
// it recognizes statements that do not affect a replica. The package must not depend on logs, sinks or a sink's types.
//
// The parser is minimal and covers only what a sink can apply. PostgreSQL's own grammar, compiled to WebAssembly, would cost
// each process over a second and a quarter of a gigabyte at its first statement.
//
// Invariants:
//   - Parsing is deterministic: every reader of a message derives the same [Change] and [fsm.BarrierSpec].
//   - A statement that is not understood, or whose effect on rows is not logged, is [KindUnsupported] with an explanation. It
//     is never treated as harmless; harmless statements are listed explicitly.
//   - Every table name in a result has a schema.
package schema
