package bounds

import "sync/atomic"

const (
	// MaxMemory bounds the estimated memory of the requests in flight that share a [Budget].
	MaxMemory = 128 << 20
	// freeMemory of each request is not counted, so that large requests cannot starve small ones.
	freeMemory = 64 << 10
	// MemoryPerByte covers a byte's copies in the buffers and in the decoded message.
	MemoryPerByte = 3
	// MemoryPerValue assumes that a value becomes a message.
	MemoryPerValue = 256
)

// Memory estimates what the decoded message takes. One that exceeds the whole budget still fits if it is alone.
func (s Size) Memory() int { return min(s.Bytes*MemoryPerByte+s.Values*MemoryPerValue, MaxMemory) }

// Budget is the estimated memory of some requests in flight.
type Budget struct{ used atomic.Int64 }

// Reservation is one request's part of a budget.
type Reservation struct {
	Budget *Budget
	size   int64
}

func (r *Reservation) counted() int64 { return max(0, r.size-freeMemory) }

// Grow releases the reservation and returns false if the budget is exhausted. It does not wait, because requests that wait for each
// other's memory would deadlock.
func (r *Reservation) Grow(n int) bool {
	before := r.counted()
	r.size += int64(n)
	if more := r.counted() - before; more > 0 && r.Budget.used.Add(more) > MaxMemory {
		r.Release()
		return false
	}
	return true
}

// Release returns the memory to the budget.
func (r *Reservation) Release() {
	r.Budget.used.Add(-r.counted())
	r.size = 0
}
