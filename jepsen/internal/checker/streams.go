package checker

import (
	"cmp"
	"slices"
)

// Segment is what one watcher received for the entries from After+1 to Through, over any number of connections. A watcher
// begins a new segment when it is told to list again.
type Segment struct {
	Watcher string `json:"watcher"`
	After   uint64 `json:"after"`
	Through uint64 `json:"through"`
	// Connections counts the streams that delivered part of the segment.
	Connections int      `json:"connections"`
	Changes     []Change `json:"changes"`
}

// Change is a log entry's effect on one object.
type Change struct {
	Index  uint64 `json:"index"`
	Object string `json:"object"`
	// State is the part of the object that the workload can predict, or "" if there is none.
	State string `json:"state,omitempty"`
	// Digest covers the whole message.
	Digest uint64 `json:"digest,omitempty"`
}

// Streams checks the segments that watchers received from Watch streams. expected lists the changes that the workload can
// predict.
//
//   - A segment is in log order, without repeats.
//   - It has every expected change of the entries that it covers.
//   - Any other change in it leaves the object in its last expected state.
//   - Two segments have identical messages for the entries that both cover. This also checks the objects and fields that the
//     workload cannot predict.
func Streams(segments []Segment, expected []Change) *Report {
	r := &Report{Check: "watch streams miss and repeat no change"}
	byObject := map[string][]Change{}
	expected = slices.SortedStableFunc(slices.Values(expected), func(a, b Change) int { return cmp.Compare(a.Index, b.Index) })
	for _, c := range expected {
		byObject[c.Object] = append(byObject[c.Object], c)
	}
	var resumed, compared int
	for i := range segments {
		s := &segments[i]
		r.Looked, resumed = r.Looked+len(s.Changes), resumed+max(0, s.Connections-1)
		if !s.ordered(r) {
			continue
		}
		compared += s.complete(r, expected)
		s.noInventedChange(r, byObject)
		for j := range segments[:i] {
			s.agrees(r, &segments[j])
		}
	}
	r.figure("segments", int64(len(segments)))
	r.figure("resumptions", int64(resumed))
	r.figure("expected changes compared", int64(compared))
	return r
}

type changeKey struct {
	index  uint64
	object string
}

// ordered checks that the changes are in log order, within the segment's range, and without repeats.
func (s *Segment) ordered(r *Report) bool {
	seen, last := map[changeKey]bool{}, s.After+1
	for _, c := range s.Changes {
		switch key := (changeKey{c.Index, c.Object}); {
		case seen[key]:
			r.violate("%s received the change to %s at entry %d twice", s.Watcher, c.Object, c.Index)
		case c.Index < last || c.Index > s.Through:
			r.violate("%s received a change at entry %d when it expected one from %d to %d", s.Watcher, c.Index, last, s.Through)
		default:
			seen[key], last = true, c.Index
			continue
		}
		return false
	}
	return true
}

// within returns the changes of the entries from after+1 to through, given changes in log order.
func within(changes []Change, after, through uint64) []Change {
	first := func(index uint64) int {
		i, _ := slices.BinarySearchFunc(changes, index, func(c Change, index uint64) int { return cmp.Compare(c.Index, index) })
		return i
	}
	from := first(after + 1)
	return changes[from:max(from, first(through+1))]
}

// complete checks that the segment has every expected change in its range, and returns their number.
func (s *Segment) complete(r *Report, expected []Change) int {
	states := map[changeKey]string{}
	for _, c := range s.Changes {
		states[changeKey{c.Index, c.Object}] = c.State
	}
	expected = within(expected, s.After, s.Through)
	for _, want := range expected {
		if got, ok := states[changeKey{want.Index, want.Object}]; !ok {
			r.violate("%s missed that %s became %q at entry %d", s.Watcher, want.Object, want.State, want.Index)
		} else if got != want.State {
			r.violate("%s received %q for %s at entry %d instead of %q", s.Watcher, got, want.Object, want.Index, want.State)
		}
	}
	return len(expected)
}

// noInventedChange checks that a change which was not expected leaves its object in the last expected state.
func (s *Segment) noInventedChange(r *Report, byObject map[string][]Change) {
	for _, c := range s.Changes {
		past := within(byObject[c.Object], 0, c.Index)
		if c.State != "" && (len(past) == 0 || (past[len(past)-1].Index < c.Index && past[len(past)-1].State != c.State)) {
			r.violate("%s received %q for %s at entry %d, which did not happen", s.Watcher, c.State, c.Object, c.Index)
		}
	}
}

// agrees checks that two segments have the same messages for the entries that both cover.
func (s *Segment) agrees(r *Report, other *Segment) {
	after, through := max(s.After, other.After), min(s.Through, other.Through)
	mine, theirs := within(s.Changes, after, through), within(other.Changes, after, through)
	for i := range max(len(mine), len(theirs)) {
		if i < len(mine) && i < len(theirs) && mine[i] == theirs[i] {
			continue
		}
		first := slices.MinFunc(slices.Concat(mine[min(i, len(mine)):], theirs[min(i, len(theirs)):]),
			func(a, b Change) int { return cmp.Compare(a.Index, b.Index) })
		r.violate("%s and %s received different changes at entry %d", other.Watcher, s.Watcher, first.Index)
		return
	}
}
