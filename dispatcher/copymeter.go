package dispatcher

import (
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// copyMeter estimates the remaining time of a copy. A copy that has moved here begins with the row count of earlier placements,
// so the rate is measured from the first observation instead of from zero.
type copyMeter struct {
	elapsed            stopwatch
	first, rows, total uint64
}

// observe returns the remaining time, or 0 if it is unknown.
func (m *copyMeter) observe(now time.Duration, rows, total uint64) time.Duration {
	if !m.elapsed.running || rows < m.rows {
		m.elapsed, m.first = stopwatch{true, now}, rows
	}
	m.rows, m.total = rows, total
	if rows == m.first || rows >= total {
		return 0
	}
	const longest = 1000 * time.Hour
	return time.Duration(min(float64(longest), float64(m.elapsed.elapsed(now))*float64(total-rows)/float64(rows-m.first)))
}

// reportGaps adds the copy and skip fields to a progress report.
func (a *activity) reportGaps(now time.Duration, s *WorkerStatus, p *session.Progress) {
	a.mu.Lock()
	defer a.mu.Unlock()
	awaitsCopy := s.SkipReason == ReasonCopyNeeded || s.SkipReason == ReasonCopyDeferred
	switch {
	case s.CopiedRows > 0 || s.CopyTotal > 0:
		p.Copying, p.CopiedRows, p.CopyTotal = true, s.CopiedRows, s.CopyTotal
		p.CopyETAMS = a.meter.observe(now, s.CopiedRows, s.CopyTotal).Milliseconds()
	case p.Copying || s.SkipReason != "":
		a.meter = copyMeter{}
	default:
		// A table's progress is the sum over its spans. A span that has finished keeps reporting its count, so that the sum
		// does not fall.
		a.meter.elapsed = stopwatch{}
		p.CopiedRows = max(a.meter.rows, a.meter.total)
		if s.Staged {
			p.CopyTotal = p.CopiedRows
		}
	}
	switch {
	case p.StallReason == ReasonUnknownTable:
	case awaitsCopy, s.Staged:
		p.Copying, p.StaleSinceMS = true, s.StaleSinceMS
	default:
		p.SkipReason, p.SkipDetail = s.SkipReason, noderuntime.TruncateDetail(s.SkipDetail)
	}
}
