//go:build !linux

package clock

import "time"

// SystemClock reads the plain monotonic clock of package time for both components.
type SystemClock struct{ start time.Time }

// System returns the clock of this machine. Its origin is the Unix epoch as the wall clock shows it at the call. Readings of
// different processes can thus be compared in a record of events, unless the wall clock was set in between, but never for a lease.
func System() SystemClock { return SystemClock{start: time.Now()} }

// Class is Monotonic: one clock that may be slewed and may skip a suspend.
func (SystemClock) Class() Class { return Monotonic }

// Now reads the monotonic clock.
func (c SystemClock) Now() Reading {
	d := time.Duration(c.start.UnixNano()) + time.Since(c.start)
	return Reading{Boot: d, Raw: d}
}
