package bubble

import (
	"slices"

	"github.com/weir-project/weir/internal/testing/availability"
)

// A random world that misses the usual bounds is checked against the longer ones for coinciding faults. Any run of worlds
// fails if such worlds are not rare. Fixed worlds always have the usual bounds.

func isUnchecked(v availability.Violation) bool { return v.Kind == availability.Unchecked }

func (s *site) neededLongerBounds() bool {
	return slices.ContainsFunc(s.apps, func(a *app) bool { return a.coincidence })
}

// considerCoincidence switches the group to the longer bounds if its run so far has missed the usual ones.
func (a *app) considerCoincidence(run *availability.Run) {
	if !a.site.allowsCoincidence || a.coincidence {
		return
	}
	if missed := slices.DeleteFunc(availability.Check(*run), isUnchecked); len(missed) > 0 {
		a.site.notef(a.name, "%sthe longer bounds apply, after %v", troublePrefix, missed[0])
		a.coincidence, run.Coincidence = true, true
	}
}

// check returns the group's violations at the end of the world.
func (a *app) check() []availability.Violation {
	run := a.record()
	found := availability.Check(run)
	if len(found) == 0 || slices.ContainsFunc(found, isUnchecked) {
		return found
	}
	// Its defects have ended, and their containment has been checked for long enough under the bounds that applied until now.
	a.considerCoincidence(&run)
	return slices.DeleteFunc(availability.Check(run), isUnchecked)
}
