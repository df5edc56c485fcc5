package report

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// plot holds operation outcomes and latencies per time bucket.
type plot struct {
	From int64 `json:"from"`
	// Step is the bucket width in microseconds.
	Step int64 `json:"step"`
	// OK, Rejected, NotProposed and Unknown count the operations that returned in each bucket.
	OK          []int `json:"ok"`
	Rejected    []int `json:"rejected"`
	NotProposed []int `json:"notProposed"`
	Unknown     []int `json:"unknown"`
	// Median, Most99 and Longest are latencies in microseconds; 0 where nothing returned.
	Median  []int64 `json:"median"`
	Most99  []int64 `json:"most99"`
	Longest []int64 `json:"longest"`
	// Idle counts the dispatchers without an owner. It is nil if the run has no placement history.
	Idle []int `json:"idle,omitempty"`
}

// plots returns a plot of the whole run and a finer one for each detail window.
func (tb *timelineBuilder) plots() []plot {
	ops := slices.Clone(tb.run.Operations)
	slices.SortFunc(ops, func(a, b *history.Operation) int { return cmp.Compare(a.Return, b.Return) })
	list := []plot{tb.plot(ops, span{tb.run.Begin, tb.run.End})}
	for _, s := range tb.detail {
		list = append(list, tb.plot(ops, s))
	}
	return list
}

func (tb *timelineBuilder) plot(ops []*history.Operation, over span) plot {
	step := max(1000, (over.to-over.from)/timeBuckets+1)
	p := plot{From: (over.from - tb.run.Begin) / 1000, Step: step / 1000}
	step = p.Step * 1000
	n := int((over.to-over.from)/step) + 1
	for _, list := range []*[]int{&p.OK, &p.Rejected, &p.NotProposed, &p.Unknown} {
		*list = make([]int, n)
	}
	p.Median, p.Most99, p.Longest = make([]int64, n), make([]int64, n), make([]int64, n)
	first, _ := slices.BinarySearchFunc(ops, over.from, func(op *history.Operation, at int64) int { return cmp.Compare(op.Return, at) })
	for i := first; i < len(ops) && ops[i].Return <= over.to; {
		bucket := int((ops[i].Return - over.from) / step)
		end := i
		for end < len(ops) && int((ops[end].Return-over.from)/step) == bucket {
			end++
		}
		p.count(bucket, ops[i:end])
		i = end
	}
	p.Idle = tb.idle(over.from, step, n)
	return p
}

func (p *plot) count(bucket int, ops []*history.Operation) {
	took := make([]int64, len(ops))
	for i, op := range ops {
		took[i] = (op.Return - op.Call) / 1000
		switch op.Answer.Outcome {
		case history.OK:
			p.OK[bucket]++
		case history.Rejected:
			p.Rejected[bucket]++
		case history.NotProposed:
			p.NotProposed[bucket]++
		case history.Unknown:
			p.Unknown[bucket]++
		}
	}
	slices.Sort(took)
	p.Median[bucket], p.Most99[bucket], p.Longest[bucket] = took[len(took)/2], took[len(took)*99/100], took[len(took)-1]
}

// idle counts the dispatchers between two owners in each bucket.
func (tb *timelineBuilder) idle(from, step int64, n int) []int {
	if len(tb.run.Tenancies) == 0 {
		return nil
	}
	placed := slices.Clone(tb.run.Tenancies)
	slices.SortStableFunc(placed, func(a, b run.Placement) int {
		return cmp.Or(cmp.Compare(a.Dispatcher, b.Dispatcher), cmp.Compare(a.Began, b.Began))
	})
	change := make([]int, n+1)
	for i := 1; i < len(placed); i++ {
		before, next := placed[i-1], placed[i]
		if before.Dispatcher != next.Dispatcher || before.Ended == 0 || next.Began <= before.Ended {
			continue
		}
		begin, end := (before.Ended-from)/step, (next.Began-from)/step+1
		if begin >= int64(n) || end <= 0 {
			continue
		}
		change[max(0, begin)]++
		change[min(int64(n), end)]--
	}
	idle, now := make([]int, n), 0
	for i := range idle {
		now += change[i]
		idle[i] = now
	}
	return idle
}
