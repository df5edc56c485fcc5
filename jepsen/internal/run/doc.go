// Package run combines clusters, workloads, faults and checkers into the test runs of the jepsen command.
//
// A run fails on a violation. It also fails if it misses a minimum count, such as the number of faults that hit work in flight,
// because it has then tested too little. It stores its evidence in a directory, prints its seed, a summary and a command that
// repeats it, and leaves no process running.
//
// Start with [Workload], which defines a load and its checkers, and with compose.go, which has the steps of a run.
package run
