//go:build race

package cost

// race is set under the race detector, which finds nothing in one goroutine and makes the workloads ten times slower.
const race = true
