// Election compares Weir with a small program built on etcd's session and election packages. Both write shards to a sink
// under the same partitions, pauses and crashes, and one checker measures how often and for how long a shard had two
// possible writers.
//
// The binary has three roles, because jepsen/cluster starts processes with weir's command lines: `server` execs an etcd
// server, `agent` is a worker, and without either it runs the comparison.
//
// etcd guarantees linearizable keys, revisions and transactions, and that a lease expires after its TTL. It does not
// guarantee mutual exclusion for a lease holder; its documentation advises having the sink compare revisions
// (https://etcd.io/docs/latest/learning/why/#notes-on-the-usage-of-lock-and-lease). The comparison covers both variants.
package main
