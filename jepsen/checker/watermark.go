package checker

import (
	"github.com/weir-project/weir/jepsen/evidence"
)

// Mark is a watermark TS, read at time At.
type Mark struct {
	At int64  `json:"at"`
	TS uint64 `json:"ts"`
}

// Watermark checks that the watermark never decreases, and that the sink accepts no rows below a watermark already reported.
func Watermark(feed string, marks []Mark, entries []evidence.Entry) *Report {
	r := &Report{Check: "the watermark passes only delivered changes"}
	lag := Spread{}
	highest, next := Mark{}, 0
	for i := range entries {
		e := &entries[i]
		for ; next < len(marks) && marks[next].At < e.At; next++ {
			if marks[next].TS > highest.TS {
				highest = marks[next]
			}
		}
		if e.Op != "write" || e.Rows == 0 || highest.TS == 0 {
			continue
		}
		r.Looked++
		if e.TS < highest.TS {
			r.violateAt(e.At, "%s, %s: entry %d wrote %d rows up to %d, after the watermark had reached %d at %d",
				feed, e.Table, e.ID, e.Rows, e.TS, highest.TS, highest.At)
		}
	}
	for i := 1; i < len(marks); i++ {
		if marks[i].TS < marks[i-1].TS {
			r.violateAt(marks[i].At, "%s: the watermark went back from %d to %d", feed, marks[i-1].TS, marks[i].TS)
		}
		if marks[i].TS > marks[i-1].TS {
			lag.Add(marks[i].At - marks[i-1].At)
		}
	}
	r.Spreads = map[string]Spread{"time between watermarks ns": lag}
	r.figure("watermarks told", int64(len(marks)))
	return r
}
