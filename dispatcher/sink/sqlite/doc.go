// Package sqlite is the [dispatcher.Sink] for SQLite. It maintains replicas of source tables in a database file that
// several processes may share. It is meant for users who embed the node runtime: pass the result of [New] to the node as
// its sink.
//
// The package handles the file, type mapping and SQL generation. It does not decide ownership: package fence/sqltoken checks
// the fencing token in the transaction of every write.
//
// The URI is sqlite:PATH. With ?ledger=true the sink also logs all accepted writes for auditing.
//
// A batch, its resume position and its ledger entry commit atomically, and only if the writer's fence row carries its token.
// The lease is checked after taking the write lock and again just before the commit. After Close returns, the writer cannot
// modify the file.
//
// # Types
//
// Integers are INTEGER; values beyond 64 bits are rejected. Decimals are DECIMAL_TEXT, whose text affinity keeps 6.00 as
// 6.00. Floats are REAL and round-trip exactly, except that SQLite has no negative zero and NaN is stored as text. Booleans
// are 0 and 1, binary values are BLOB, and everything else is TEXT. Table public.x becomes x, and other.x becomes "other.x".
// Names that SQLite cannot distinguish are rejected.
//
// # Schema changes
//
// DDL is generated from the description of a change, and commits with its record in weir_ddl. It affects only the
// changefeed's replicas. All non-key columns are nullable, and an added column is filled with its constant default. If the
// source has computed new values without logging them, the table is copied again. With wal2json, such a change is rejected
// unless the table is empty.
//
// Changing the primary key, or changing a type so that values are formatted differently, rebuilds the table and its
// indexes. That takes time and space in proportion to the table's size.
//
// Fence rows are keyed by name and outlive their tables, so a stale token cannot write to a recreated table. Metadata tables
// have the prefix weir_: weir_tables and weir_columns describe the source of each replica, weir_ddl and weir_syncpoints
// record the barriers written, weir_gaps holds the key ranges that are being copied or skipped, and weir_last_rows the keys
// that were written last.
//
// # Limits
//
// SQLite allows one writer per file across all processes, so spans wait for each other, including for fsync. Unless the span
// is the whole table, Delete scans every key in one transaction. A process that is paused inside a transaction holds the
// lock until it exits, so run the agent under a supervisor that kills it when its heartbeat stops.
package sqlite
