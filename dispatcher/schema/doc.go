// Package schema parses the PostgreSQL DDL in a change log into the changes that a replica must apply.
//
// It covers CREATE, ALTER and DROP TABLE and TRUNCATE, with their types, constant defaults and name resolution, and it
// recognizes statements that do not affect a replica. It must not depend on logs, sinks or a sink's types.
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
