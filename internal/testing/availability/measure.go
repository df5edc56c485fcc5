package availability

import (
	"fmt"
	"time"
)

// Measures describes how well a group has worked.
type Measures struct {
	// Total is the whole time, summed over the shards, and Busy the part of it in which they worked. No fault excuses anything here.
	Total, Busy time.Duration
	// Owed counts only the time in which a shard was healthy while a quorum and an eligible healthy worker existed. Worked is the part
	// of it in which the shards worked, and the remaining fields cover that time too.
	Owed, Worked time.Duration
	// Gaps counts the interruptions, and LongestGap is the longest.
	Gaps       int
	LongestGap time.Duration
	// Imbalance is the mean, over the seconds, of the busiest healthy worker's shards divided by an even share, rounded up. It is at
	// most 1 for a balanced group.
	Imbalance float64
}

// Plus returns the sum with the measures of another group or run. It leaves Imbalance alone.
func (m Measures) Plus(other Measures) Measures {
	m.Total += other.Total
	m.Busy += other.Busy
	m.Owed += other.Owed
	m.Worked += other.Worked
	m.Gaps += other.Gaps
	m.LongestGap = max(m.LongestGap, other.LongestGap)
	return m
}

// Share returns the part of the owed time in which the shards worked.
func (m Measures) Share() float64 { return ratio(m.Worked, m.Owed) }

// PlainShare returns the part of all time in which the shards worked. Each excuse of [Check] is bounded, but nothing there bounds
// their sum, so every fault run also requires a minimum for this share.
func (m Measures) PlainShare() float64 { return ratio(m.Busy, m.Total) }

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
		m.Total += run.Span.Length()
		m.Busy += run.Shards[i].work().within(run.Span).length()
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
