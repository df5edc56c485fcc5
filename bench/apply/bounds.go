package main

import "fmt"

// bounds are the state machine's performance limits. Ratios compare the largest size with the smallest.
type bounds struct {
	instructions float64 // ratio
	time         float64 // ratio; 0 disables the check
	allocations  float64 // per command, at the largest size
	heap         float64 // bytes per dispatcher, at the largest size
}

func fullBounds() bounds { return bounds{instructions: 1.3, time: 3, allocations: 2, heap: 250} }

// shortBounds omits the time limit, for shared machines.
func shortBounds() bounds { return bounds{instructions: 1.3, allocations: 2, heap: 250} }

// row holds the measurements at one size: per command, except for heap, which is per dispatcher.
type row struct {
	dispatchers  int
	nanoseconds  float64 // median of the rounds
	spread       float64 // (slowest - fastest) / median of the rounds
	allocations  float64
	bytes        float64
	instructions float64
	heap         heap
}

// verdicts checks the rows against the bounds. It returns one line per bound and whether all hold.
func (b bounds) verdicts(rows []row) (lines []string, ok bool) {
	first, last := rows[0], rows[len(rows)-1]
	ok = true
	check := func(what string, have, bound float64) {
		word := "holds"
		if have > bound {
			word, ok = "BROKEN", false
		}
		lines = append(lines, fmt.Sprintf("%-52s %8.2f  <= %6.2f  %s", what, have, bound, word))
	}
	span := fmt.Sprintf("from %d to %d dispatchers", first.dispatchers, last.dispatchers)
	check("instructions, "+span, last.instructions/first.instructions, b.instructions)
	if b.time > 0 {
		check("time, "+span, last.nanoseconds/first.nanoseconds, b.time)
	}
	check(fmt.Sprintf("allocations per command at %d", last.dispatchers), last.allocations, b.allocations)
	check(fmt.Sprintf("heap bytes per dispatcher at %d, built", last.dispatchers), last.heap.Built, b.heap)
	check(fmt.Sprintf("heap bytes per dispatcher at %d, restored", last.dispatchers), last.heap.Restored, b.heap)
	return lines, ok
}
