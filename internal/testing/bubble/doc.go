// Package bubble tests changefeeds on whole clusters under fake time. The servers are those of internal/testing/cluster, and the
// nodes are real too. Sources and sinks are in memory, and record every call for the checkers.
//
// The package contains only tests and must not be imported.
//
// Every randomized test prints its seed. The seed fixes the test's actions but not the interleaving of goroutines, so a rerun
// with -seed is likely, but not certain, to reproduce a failure.
package bubble
