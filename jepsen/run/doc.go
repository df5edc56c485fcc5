// Package run combines clusters, workloads, faults and checkers into the test runs of the jepsen command.
//
// A run fails on a violation, or if it misses a minimum count of the work that it should exercise. It stores its evidence in
// a directory, prints its seed, a summary and a command that repeats it, and leaves no process running.
package run
