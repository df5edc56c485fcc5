// Package raftnodetest builds in-memory raftnode clusters for Weir's own tests. Production code must not import it.
//
// The simulated network supports delays and one-way or two-way partitions, and the stores survive crashes. Clusters work
// inside a testing/synctest bubble, where Raft's timeouts use fake time. Every wait is bounded and fails the test on
// timeout.
//
// The in-memory transport and stores model neither connections nor disks, so those faults also need tests on real TCP and
// files.
package raftnodetest
