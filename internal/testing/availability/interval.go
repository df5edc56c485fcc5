package availability

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Interval is the time from From up to To.
type Interval struct{ From, To time.Duration }

// Length returns the interval's duration.
func (i Interval) Length() time.Duration { return i.To - i.From }

// String returns both ends in seconds.
func (i Interval) String() string {
	return fmt.Sprintf("%.1fs to %.1fs", i.From.Seconds(), i.To.Seconds())
}

// Without returns the parts of the interval that lie outside the others.
func (i Interval) Without(others []Interval) []Interval { return union(set{i}).minus(others) }

// touches is true also for intervals that share only an end, or have no length.
func (i Interval) touches(o Interval) bool { return i.From <= o.To && o.From <= i.To }

// Steps returns when a handler worked, from the times at which it completed a step. It worked between two steps that are at most
// maxPause apart.
func Steps(times []time.Duration, maxPause time.Duration) []Interval {
	times = slices.Sorted(slices.Values(times))
	var work []Interval
	for i := 1; i < len(times); i++ {
		if times[i]-times[i-1] <= maxPause {
			work = append(work, Interval{times[i-1], times[i]})
		}
	}
	return union(work)
}

// set holds intervals that are sorted, disjoint and not empty.
type set []Interval

func union(lists ...[]Interval) set {
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b Interval) int { return cmp.Compare(a.From, b.From) })
	var merged set
	for _, next := range all {
		last := len(merged) - 1
		switch {
		case next.Length() <= 0:
		case last >= 0 && next.From <= merged[last].To:
			merged[last].To = max(merged[last].To, next.To)
		default:
			merged = append(merged, next)
		}
	}
	return merged
}

// within returns the part of the set that lies in the window.
func (s set) within(window Interval) set {
	first, _ := slices.BinarySearchFunc(s, window.From, func(i Interval, t time.Duration) int { return cmp.Compare(i.To, t) })
	var parts set
	for _, i := range s[first:] {
		if i.From >= window.To {
			break
		}
		if part := (Interval{max(i.From, window.From), min(i.To, window.To)}); part.Length() > 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

func (s set) minus(lists ...[]Interval) set {
	holes := union(lists...)
	var rest set
	for _, i := range s {
		for _, hole := range holes.within(i) {
			if hole.From > i.From {
				rest = append(rest, Interval{i.From, hole.From})
			}
			i.From = hole.To
		}
		if i.Length() > 0 {
			rest = append(rest, i)
		}
	}
	return rest
}

func (s set) length() (total time.Duration) {
	for _, i := range s {
		total += i.Length()
	}
	return total
}

func (s set) covers(window Interval) bool { return s.within(window).length() == window.Length() }

func (s set) meets(window Interval) bool { return len(s.within(window)) > 0 }

func (s set) has(t time.Duration) bool { return s.meets(Interval{t, t + 1}) }

// after returns when a duration has passed on a clock that starts at the given time, and that pauses during the set.
func (s set) after(from, duration time.Duration) time.Duration {
	end := from + duration
	for _, pause := range s {
		if pause.To > from && pause.From < end {
			end += pause.To - max(pause.From, from)
		}
	}
	return end
}

// extended returns the intervals, each longer by the same time.
func extended(intervals []Interval, by time.Duration) set {
	longer := make([]Interval, len(intervals))
	for n, i := range intervals {
		longer[n] = Interval{i.From, i.To + by}
	}
	return union(longer)
}
