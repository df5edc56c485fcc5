// Package sqltoken implements fencing tokens for SQL sinks, so that a sink rejects a stale owner regardless of clocks.
//
// A fence row holds a key range of a downstream table, its owner's token and its resume position. A claim inserts a row and
// trims those that it overlaps; a write is conditional on the writer's row. The package must not depend on the data written,
// the scheduler or a database/sql driver. A [Dialect] holds the differences between databases.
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
