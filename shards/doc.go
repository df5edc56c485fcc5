// Package shards divides work among the processes of an application, and gives each shard at most one owner at a time.
//
// Every process calls [Run] with the name of a group and a [Handler]. A Weir cluster spreads the group's shards over the processes,
// and moves them when processes start, stop or fail. The handler runs once for each shard that its process owns.
//
// Ownership is enforced at three levels. Use the strongest that your store allows:
//
//  1. The handler's context is canceled when the shard has to stop. In a planned move, the successor starts only after the handler
//     has returned.
//  2. [Shard.Check] compares the clock with the worker's lease. It fails before the cluster reassigns the shards of a worker that
//     is paused or partitioned.
//  3. [Shard.Token] is higher than the token of every earlier owner. A store that rejects lower tokens also stops a process that
//     was paused between its check and its write. Package shardsql does this for PostgreSQL, MySQL and SQLite.
//
// Package service delivers requests to their owners. A [Router] finds the owner of a key,
// and [DefaultProcess] serves metrics and probes. Package shardstest has an in-process cluster
// for tests. docs/shards/workers.md is the guide.
//
// The package links neither Raft nor a database driver.
package shards
