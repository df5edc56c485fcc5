package checker

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// ownership is the part of a table's log that one dispatcher covered under one fencing token.
type ownership struct {
	dispatcher uint64
	epoch      evidence.Epoch
	claim      uint64
	began, end uint64 // resume ts at the claim and after the last write
}

// Gaps returns, per table, the changes that need not be delivered because the table was not in the changefeed.
//
// When a table is dropped and added again, its new dispatcher starts at the changefeed's watermark, which has advanced without
// the table. The gap runs from the old dispatcher's last write to the new one's start. Changes that are skipped between two
// placements of the same dispatcher are lost, and are not reported as a gap. Tables must not have been split.
func Gaps(entries []evidence.Entry, agents *evidence.Agents) map[string][]changelog.Gap {
	gaps := map[string][]changelog.Gap{}
	for table, list := range ownershipsOf(entries, agents) {
		slices.SortFunc(list, func(a, b ownership) int { return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.claim, b.claim)) })
		last := list[0]
		for _, t := range list[1:] {
			if t.dispatcher != last.dispatcher && t.began > last.end {
				gaps[table] = append(gaps[table], changelog.Gap{From: last.end, To: t.began})
			}
			t.end = max(t.end, last.end)
			last = t
		}
	}
	return gaps
}

func ownershipsOf(entries []evidence.Entry, agents *evidence.Agents) map[string][]ownership {
	type token struct {
		table string
		epoch evidence.Epoch
		claim uint64
	}
	wrote := map[token]uint64{}
	for i := range entries {
		if e := &entries[i]; e.Op == "write" {
			wrote[token{e.Table, e.Epoch, e.Claim}] = e.TS
		}
	}
	all := map[string][]ownership{}
	for i := range agents.Calls {
		c := &agents.Calls[i]
		if c.Kind != "claim" || c.Outcome != "accepted" {
			continue
		}
		table := strings.TrimPrefix(c.Table, "public.")
		all[table] = append(all[table], ownership{
			c.Dispatcher, c.Epoch, c.Claim, c.Arrived, max(c.Arrived, wrote[token{table, c.Epoch, c.Claim}]),
		})
	}
	return all
}
