// Package schedbench measures the quality and the cost of a scheduling policy. It runs the policy against the real state machine
// in seeded worlds, whose nodes obey orders at once and whose loads are known exactly.
//
// `make bench ONLY=scheduler` compares the current policy with that of release 0.2.0, and this package's test runs a sample.
package schedbench
