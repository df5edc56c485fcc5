// Package dev runs a local cluster of supervised child processes. The demo "shop" stages the design's four behaviours, and
// compares the replica with the source. The demo "shards" kills and pauses the workers of a shard group, and audits their writes.
//
// The package contains no scheduling rules. It observes the cluster through the public API and checks safety against the
// sink's ledger. The demo "shop" passes only if the replica equals the source, each behaviour was seen, and no previous
// owner wrote after its successor.
//
// No child outlives this process: children stop on EOF of their standard input, and on Linux the kernel kills them with
// their parent. The package signals only processes that it started.
package dev
