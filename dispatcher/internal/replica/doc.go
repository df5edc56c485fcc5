// Package replica is the implementation that the PostgreSQL, MySQL and SQLite sinks share. It writes rows, schema changes
// and sync points under a fencing token. A replica is the sink's table for one source table.
//
// The package owns the metadata tables, the mapping from source tables to replicas, the rules for applying a schema change,
// and the translation of fencing errors. It must not depend on drivers or SQL dialects; a [Database] supplies those.
// Package sqltoken implements the fencing itself.
//
// # Metadata tables
//
//	weir_fence       the token and resume position of each claimed key range; see package sqltoken
//	weir_tables      each replica's source table, primary key and identity
//	weir_gaps        the key ranges that are being copied or skipped
//	weir_ddl         the schema changes that have been applied
//	weir_ddl_begun   those in progress, on a database without transactional DDL
//	weir_barriers    the barrier of each schema change, to replay after a restore of the control plane
//	weir_syncpoints  the sync points at which the sink was consistent
//	weir_ledger      every accepted write, if the URI has ledger=true
//
// # Invariants
//
//   - A batch commits atomically with its resume position, its gaps and its ledger entry.
//   - A writer writes only while its fence row carries its token, and alters only its own changefeed's replicas.
//   - A key range without a gap holds the source's rows as of its resume position, or newer ones that the stream has yet to
//     repeat.
//   - In the tables that the sink creates, all columns outside the primary key are nullable, because an update of a row
//     that the sink lacks may omit them.
//
// # Reading order
//
//  1. writer.go: the calls of one span's writer, and its claim. loss.go and history.go check during a claim that the sink
//     and the control plane agree.
//  2. batch.go: writing rows. pipeline.go and load.go are faster paths, and pace.go handles slow tables.
//  3. gaps.go and tracking.go: copies and skipped tables. ownership.go keeps the user's rows safe.
//  4. event.go: writing a barrier at most once. journal.go does that without transactional DDL.
//  5. migration.go, reset.go and trees.go: schema changes from pgoutput. change.go and alter.go: those from wal2json.
//  6. staging.go, swap.go and reload.go: new copies that leave the old rows readable.
//  7. identity.go: noticing that someone else has replaced a table or a column.
//  8. pool.go: connections, and how abandoned statements are ended.
package replica
