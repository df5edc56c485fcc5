// Package nemesis injects the kills, pauses and partitions of the fixed test runs. It times them with the history and the
// agent ledgers, so that they interrupt work in flight.
//
// A kill that interrupts nothing is logged but not counted. At most one server is down at a time.
package nemesis
