// Package oneprocessor sets GOMAXPROCS to 1 under the race detector, for tests that import it.
//
// Tests that use testing/synctest need this workaround. When two threads run one bubble's expired timers concurrently, they
// share race detector state that is not thread-safe, and the process crashes with "ThreadSanitizer: CHECK failed" or SIGSEGV
// (golang/go issue 78156, still present in Go 1.26.8). Races are still detected, because the detector uses happens-before
// order and does not need parallel execution.
//
// The build tag full turns the workaround off. The tests of that tier use no fake time, and their servers would miss their real
// deadlines on one thread.
package oneprocessor
