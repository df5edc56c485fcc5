// Package schedbench measures the quality of the scheduling policy. It runs the policy against the real state machine
// in seeded worlds, whose nodes obey orders at once and whose loads are known exactly.
//
// `make bench ONLY=scheduler` prints the figures of 200 worlds, and this package's test runs a sample.
package schedbench
