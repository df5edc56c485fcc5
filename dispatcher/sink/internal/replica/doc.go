// Package replica is what the sinks of all SQL databases have in common: it keeps replicas of tables, writes batches,
// schema changes and sync points under the token guard, and leaves evidence.
//
// It knows the sink's own tables, which replica belongs to which source table, what a schema change means for a table
// that is there, and how the guard's refusals are said. It must not know drivers, or how a database spells a type: that
// is a [Database].
//
// The sink's own tables begin with weir_: weir_tables says what the replicas are replicas of and what their keys are,
// weir_ddl and weir_syncpoints hold the events that were written, and weir_ledger, if it is kept, all accepted writes.
// weir_barriers holds the barrier specs of schema changes, which dispatchers replay after a restore of the control plane.
//
// What always holds: a batch, its resume position and its line in the ledger commit together or not at all; nothing is
// written unless the own fence row carries the own token; only replicas of the own changefeed are changed; columns are
// nullable but for those of the primary key, since an update of a row that the sink does not have need not carry the
// others.
package replica
