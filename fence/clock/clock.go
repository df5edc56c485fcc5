package clock

import (
	"fmt"
	"math"
	"math/bits"
	"time"
)

// Reading is a sample of both clocks, relative to an arbitrary origin that is fixed for the lifetime of the process.
type Reading struct {
	// Boot counts suspend and may be slewed (CLOCK_BOOTTIME).
	Boot time.Duration
	// Raw is never slewed and stops during suspend (CLOCK_MONOTONIC_RAW).
	Raw time.Duration
}

// Add returns the reading at which both clocks have advanced by d.
func (r Reading) Add(d time.Duration) Reading {
	return Reading{Boot: r.Boot + d, Raw: r.Raw + d}
}

// Regressed reports whether either clock has gone backwards since earlier, which a correct clock never does.
func (r Reading) Regressed(earlier Reading) bool {
	return r.Boot < earlier.Boot || r.Raw < earlier.Raw
}

// Later returns the component-wise maximum of two readings.
func Later(a, b Reading) Reading {
	return Reading{Boot: max(a.Boot, b.Boot), Raw: max(a.Raw, b.Raw)}
}

// Clock reads the clocks. Implementations are safe for concurrent use and do not allocate in Now.
type Clock interface {
	Now() Reading
}

// MaxElapsed returns the larger of the two clocks' elapsed times. A lease holder uses it, to err on the side of stopping
// early.
func MaxElapsed(from, to Reading) time.Duration {
	return max(to.Boot-from.Boot, to.Raw-from.Raw)
}

// MinElapsed returns the smaller of the two clocks' elapsed times, at least zero. A server uses it when waiting for a lease
// to expire, to err on the side of waiting longer.
func MinElapsed(from, to Reading) time.Duration {
	return max(0, min(to.Boot-from.Boot, to.Raw-from.Raw))
}

// PPM is a rate error in parts per million.
type PPM int64

// Million is the denominator of a PPM.
const Million PPM = 1_000_000

// Class identifies the clocks that a process can read, and thus their maximum drift. It is recorded at node registration, so
// its values are part of the protocol and must not change.
type Class uint8

const (
	// BootRaw is both CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW. The only error is oscillator drift.
	BootRaw Class = 1
	// Monotonic is a single slewed clock that may stop during suspend.
	Monotonic Class = 2
)

// WorstDrift is the largest drift of any class. It bounds clocks whose class is not known.
const WorstDrift PPM = 100_000

// Drift returns the maximum rate error relative to real time. An unknown class has WorstDrift.
func (c Class) Drift() PPM {
	switch c {
	case BootRaw:
		return 1_000
	case Monotonic:
		return WorstDrift
	default:
		return WorstDrift
	}
}

// Valid reports whether the class is known.
func (c Class) Valid() bool { return c == BootRaw || c == Monotonic }

// String names the class as it is shown in status output.
func (c Class) String() string {
	switch c {
	case BootRaw:
		return "boot+raw"
	case Monotonic:
		return "monotonic"
	default:
		return fmt.Sprintf("class(%d)", uint8(c))
	}
}

// ClassOf returns the result of the clock's Class method, or Monotonic, the worst class, if it has none.
func ClassOf(c Clock) Class {
	if s, ok := c.(interface{ Class() Class }); ok {
		return s.Class()
	}
	return Monotonic
}

// ScaleUp returns ceil(d*num/den), saturating at the maximum duration. It requires d >= 0, num >= 0 and den > 0.
func ScaleUp(d time.Duration, num, den PPM) time.Duration {
	hi, lo := bits.Mul64(uint64(d), uint64(num))
	lo, carry := bits.Add64(lo, uint64(den-1), 0)
	hi += carry
	if hi >= uint64(den) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(den))
	if q > math.MaxInt64 {
		return math.MaxInt64
	}
	return time.Duration(q)
}

// ScaleDown returns floor(d*num/den) without overflow, under the conditions of [ScaleUp].
func ScaleDown(d time.Duration, num, den PPM) time.Duration {
	hi, lo := bits.Mul64(uint64(d), uint64(num))
	if hi >= uint64(den) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(den))
	if q > math.MaxInt64 {
		return math.MaxInt64
	}
	return time.Duration(q)
}
