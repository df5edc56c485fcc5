package main

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/internal/availability"
)

// violationList holds the kinds of violations of each world, by seed and in alphabetical order.
type violationList map[uint64][]availability.Kind

// knownViolations lists the worlds, among the first 250, in which the scheduler misses a bound. Each entry is a bug to be fixed, so a
// run also fails if a listed world has stopped violating its bounds.
func knownViolations() violationList {
	return violationList{}
}

// compare returns an error unless a world has exactly the listed kinds of violations.
func (l violationList) compare(seed uint64, found []availability.Kind) error {
	found = slices.Compact(slices.Sorted(slices.Values(found)))
	switch listed := l[seed]; {
	case slices.Equal(found, listed):
		return nil
	case len(listed) == 0:
		return fmt.Errorf("the world has the violations %q", found)
	default:
		return fmt.Errorf("the world has the violations %q, but cmd/weir/internal/simulate/known.go lists %q; update that list", found, listed)
	}
}
