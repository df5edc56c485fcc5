package availability

import (
	"fmt"
	"time"
)

// Measures describes how well a group has worked. It counts the time in which a shard was healthy while a quorum and an eligible
// healthy worker existed, and accepts no other excuse.
type Measures struct {
	// Owed sums that time over the shards, and Worked the part of it in which they worked.
	Owed, Worked time.Duration
	// Gaps counts the interruptions, and LongestGap is the longest.
	Gaps       int
	LongestGap time.Duration
	// Imbalance is the mean, over the seconds, of the busiest healthy worker's shards divided by an even share, rounded up. It is at
	// most 1 for a balanced group.
	Imbalance float64
}

// Share returns the part of the owed time in which the shards worked.
func (m Measures) Share() float64 { return ratio(m.Worked, m.Owed) }

// String returns the measures as one line.
func (m Measures) String() string {
	return fmt.Sprintf("shards worked %.2f %% of the time, with %d gaps of up to %.1fs and an imbalance of %.2f",
		100*m.Share(), m.Gaps, m.LongestGap.Seconds(), m.Imbalance)
}

// Measure measures the span of a run. It needs no reports.
func Measure(run Run) Measures {
	f := newFacts(&run)
	m := Measures{Imbalance: f.imbalance()}
	for i := range run.Shards {
		owed := f.owed(&run.Shards[i])
		gaps := owed.minus(run.Shards[i].work())
		m.Owed += owed.length()
		m.Worked += owed.length() - gaps.length()
		m.Gaps += len(gaps)
		for _, gap := range gaps {
			m.LongestGap = max(m.LongestGap, gap.Length())
		}
	}
	return m
}

func (f *facts) imbalance() float64 {
	held := map[string][]Interval{}
	for _, s := range f.Shards {
		for _, o := range s.Ownerships {
			held[o.Worker] = append(held[o.Worker], o.Held)
		}
	}
	sum, samples := 0.0, 0
	for t := f.Span.From; t < f.Span.To; t += time.Second {
		workers, busiest := 0, 0
		for id, w := range f.workers {
			if !w.Defective && w.eligible.has(t) {
				workers++
				busiest = max(busiest, countAt(held[id], t))
			}
		}
		if busiest > 0 {
			even := (len(f.Shards) + workers - 1) / workers
			sum += float64(busiest) / float64(even)
			samples++
		}
	}
	return sum / float64(max(samples, 1))
}

func countAt(intervals []Interval, t time.Duration) (count int) {
	for _, i := range intervals {
		if i.From <= t && t < i.To {
			count++
		}
	}
	return count
}
