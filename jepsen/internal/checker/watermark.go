package checker

import (
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// WatermarkSample is a watermark TS, read at time At.
type WatermarkSample struct {
	At int64  `json:"at"`
	TS uint64 `json:"ts"`
}

// Watermark checks that the watermark never decreases, and that the sink accepts no rows below a watermark already reported.
func Watermark(feed string, samples []WatermarkSample, entries []evidence.Entry) *Report {
	r := &Report{Check: "the watermark passes only delivered changes"}
	highest, next := WatermarkSample{}, 0
	for i := range entries {
		e := &entries[i]
		for ; next < len(samples) && samples[next].At < e.At; next++ {
			if samples[next].TS > highest.TS {
				highest = samples[next]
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
	for i := 1; i < len(samples); i++ {
		if samples[i].TS < samples[i-1].TS {
			r.violateAt(samples[i].At, "%s: the watermark went back from %d to %d", feed, samples[i-1].TS, samples[i].TS)
		}
	}
	r.figure("watermarks told", int64(len(samples)))
	return r
}
