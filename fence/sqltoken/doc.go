// Package sqltoken implements fencing tokens for SQL sinks, so that a sink rejects a stale owner regardless of clocks.
//
// It is meant for users who write a sink for a SQL database.
//
// A lease cannot stop a process that is paused between its lease check and its write. The database itself must therefore refuse
// that write. It holds a table of fence rows, each with a key range of a downstream table, the token of the range's owner, and
// the position up to which the range is written (its resume position). An owner uses them in two steps:
//
//  1. [Guard.Claim] takes the range from all overlapping rows with lower tokens, trimming or deleting them, and inserts the
//     owner's row. It returns the position at which the earlier owners stopped.
//  2. [Guard.Guarded] runs each write in a transaction that first locks the owner's row and checks that it is unchanged.
//
// Rows are keyed by range and not by dispatcher, because a split or merge gives the same keys to a new dispatcher, which must
// fence the old one.
//
// The package must not depend on the data written, the scheduler or a database/sql driver. A [Dialect] holds the differences
// between databases.
//
// # Invariants
//
//   - Fence rows of one table never overlap.
//   - The token of a key never decreases. A claimed range keeps a row permanently, even once released, so that no older
//     token can claim it.
//   - A write commits only if it holds the lock on its own row and that row has the writer's token and range. Trimming a
//     row therefore fences its owner from the whole range, and a claim waits for in-flight writes.
//   - The resume position commits in the same transaction as the data.
//
// # Stalled owners
//
// An owner that stalls with an open transaction must not block its successor. A sink for a database server therefore
//
//   - opens its pool through [Dialect.Connector], which sets server-side timeouts of one lease;
//   - sets Config.Lease, so that a claim terminates a blocking older owner's session after a quarter of a lease;
//   - calls [Prove] once per database before any claim, and does not start if it fails;
//   - allows at least three connections, and one for each claim that may block.
//
// A successor then preempts a stalled write within a quarter of a lease and a stalled claim within one lease, plus the time
// of a few statements.
package sqltoken
