package checker

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// In the evidence of a group's barriers, the offset of a key is the number of writes that have been committed for it.

// Arrival is the value with which a shard has arrived at a barrier.
type Arrival struct {
	// Shard has the keys that leave this remainder when they are divided by Count.
	Shard string `json:"shard"`
	Count int    `json:"count"`
	// Value is a JSON array of the offsets of those keys, in their order.
	Value string `json:"value"`
}

// Checkpoint is a row that the action of a barrier has committed.
type Checkpoint struct {
	Barrier  string    `json:"barrier"`
	Arrivals []Arrival `json:"arrivals"`
	// Seen has the offset of each key, as the action has read it from the store.
	Seen []int64 `json:"seen"`
	// Position is the place of the action's commit among the ids of the writes.
	Position int64 `json:"position"`
}

// BarrierOutcome is the end of a barrier, as its client has learned it.
type BarrierOutcome struct {
	Barrier  string    `json:"barrier"`
	Canceled bool      `json:"canceled,omitempty"`
	Arrivals []Arrival `json:"arrivals,omitempty"`
}

// Checkpoints checks that each checkpoint has one offset for every key, and that the store had exactly that content both when the action
// read it and when the action committed. writes are in commit order, and their tables are the keys.
func Checkpoints(keys int, checkpoints []Checkpoint, writes []evidence.Entry) *Report {
	r := &Report{Check: "checkpoints equal the store", Looked: len(checkpoints)}
	stored := make([]int64, keys)
	for _, c := range slices.SortedFunc(slices.Values(checkpoints), func(a, b Checkpoint) int { return cmp.Compare(a.Position, b.Position) }) {
		for ; len(writes) > 0 && writes[0].ID < c.Position; writes = writes[1:] {
			key, _ := strconv.Atoi(writes[0].Table)
			stored[key]++
		}
		switch reported, complete := offsetsOf(keys, c.Arrivals); {
		case !complete:
			r.violate("checkpoint %s does not have exactly one offset for each key: %v", c.Barrier, c.Arrivals)
		case !slices.Equal(reported, c.Seen):
			r.violate("checkpoint %s has the offsets %v, but its action has read %v", c.Barrier, reported, c.Seen)
		case !slices.Equal(reported, stored):
			r.violate("checkpoint %s has the offsets %v, but the store had %v at its commit (%d)", c.Barrier, reported, stored, c.Position)
		}
	}
	return r
}

func offsetsOf(keys int, arrivals []Arrival) (offsets []int64, complete bool) {
	offsets, covered := make([]int64, keys), map[int]bool{}
	for _, a := range arrivals {
		var values []int64
		first, err := strconv.Atoi(a.Shard)
		if err != nil || first < 0 || first >= a.Count || json.Unmarshal([]byte(a.Value), &values) != nil {
			return nil, false
		}
		for i, value := range values {
			key := first + i*a.Count
			if key >= keys || covered[key] {
				return nil, false
			}
			offsets[key], covered[key] = value, true
		}
	}
	return offsets, len(covered) == keys
}

// Publications checks that no barrier has two checkpoints, that a completed one has a checkpoint with the values that its client has
// received, and that a canceled one has none. The client must not force a cancellation, nor request a name twice.
func Publications(checkpoints []Checkpoint, outcomes []BarrierOutcome) *Report {
	r := &Report{Check: "each completed barrier is published once", Looked: len(outcomes)}
	published := map[string]Checkpoint{}
	for _, c := range checkpoints {
		if first, repeated := published[c.Barrier]; repeated {
			r.violate("checkpoint %s was committed at %d, and again at %d", c.Barrier, first.Position, c.Position)
		}
		published[c.Barrier] = c
	}
	for _, o := range outcomes {
		switch c, found := published[o.Barrier]; {
		case o.Canceled && found:
			r.violate("barrier %s was canceled, but its checkpoint was committed at %d", o.Barrier, c.Position)
		case o.Canceled:
		case !found:
			r.violate("barrier %s has completed, but has no checkpoint", o.Barrier)
		case !slices.Equal(sortedArrivals(o.Arrivals), sortedArrivals(c.Arrivals)):
			r.violate("the client of barrier %s has received %v, but its checkpoint has %v", o.Barrier, o.Arrivals, c.Arrivals)
		}
	}
	return r
}

func sortedArrivals(arrivals []Arrival) []Arrival {
	return slices.SortedFunc(slices.Values(arrivals), func(a, b Arrival) int {
		return cmp.Or(cmp.Compare(a.Count, b.Count), cmp.Compare(a.Shard, b.Shard))
	})
}

// GroupWatermarkSample is a group's watermark, read at time At.
type GroupWatermarkSample struct {
	At        int64 `json:"at"`
	Watermark int64 `json:"watermark"`
	// Stored is the number of the key that was furthest behind in the store, just after that read.
	Stored int64 `json:"stored"`
}

// GroupWatermark checks the samples of one client. A shard reports only numbers that it has committed for all its keys.
func GroupWatermark(samples []GroupWatermarkSample) *Report {
	r := &Report{Check: "the watermark never goes back or passes a shard", Looked: len(samples)}
	var highest, advances int64
	for _, s := range samples {
		switch {
		case s.Watermark > s.Stored:
			r.violateAt(s.At, "the watermark was %d while a key had only reached %d", s.Watermark, s.Stored)
		case s.Watermark < highest:
			r.violateAt(s.At, "the watermark went back from %d to %d", highest, s.Watermark)
		case s.Watermark > highest:
			advances++
		}
		highest = max(highest, s.Watermark)
	}
	r.figure(Advances, advances)
	return r
}

// Advances names the figure of [GroupWatermark] that counts the samples which were higher than all earlier ones.
const Advances = "advances"
