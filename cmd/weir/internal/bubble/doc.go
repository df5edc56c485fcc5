// Package bubble tests whole clusters in one process under fake time. The Raft replicas, control loop, gRPC API and nodes
// are real, wired by package serve as in production. The network, disks, sources and sinks are in memory.
//
// The package contains only tests and must not be imported. In a testing/synctest bubble, seconds of cluster time pass in
// milliseconds.
//
// Every randomized test prints its seed and a rerun command. The seed fixes the test's actions but not the interleaving of
// goroutines, so a rerun is likely, but not certain, to reproduce a failure.
package bubble
