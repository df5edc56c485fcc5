package fault

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// schedule generates a sequence of faults that depends only on the seed.
type schedule struct {
	kinds  []*Kind
	events []string
	rand   *rand.Rand
	// left holds the kinds remaining in this round. Rounds make all kinds equally frequent.
	left []*Kind
}

// plannedFault is one element of a schedule.
type plannedFault struct {
	kind *Kind
	// alone makes the fault wait until no other is active.
	alone bool
	// trigger is the event that it waits for, "" for none.
	trigger string
	// pause is the delay before injection, and lasts is the duration.
	pause, lasts time.Duration
	// seed drives the kind's random choices.
	seed uint64
}

func newSchedule(kinds []*Kind, events map[string]func(context.Context) bool, seed uint64) *schedule {
	return &schedule{kinds: kinds, events: slices.Sorted(maps.Keys(events)), rand: rand.New(rand.NewPCG(seed, 0xfa017))}
}

// next plans a fault: 30% run alone, 40% may overlap, and 30% wait for a trigger.
func (s *schedule) next() plannedFault {
	if len(s.left) == 0 {
		s.left = slices.Clone(s.kinds)
		s.rand.Shuffle(len(s.left), func(i, j int) { s.left[i], s.left[j] = s.left[j], s.left[i] })
	}
	c := plannedFault{kind: s.left[0], seed: s.rand.Uint64()}
	s.left = s.left[1:]
	c.lasts = between(s.rand, c.kind.Least, c.kind.Most)
	switch roll := s.rand.IntN(10); {
	case roll < 3:
		c.alone, c.pause = true, between(s.rand, 300*time.Millisecond, 1500*time.Millisecond)
	case roll < 7 || len(s.events) == 0:
		c.pause = between(s.rand, 0, 300*time.Millisecond)
	default:
		c.trigger = s.events[s.rand.IntN(len(s.events))]
	}
	return c
}

func between(r *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(r.Int64N(int64(high-low)+1))
}
