package dispatcher

import (
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/noderuntime"
)

// copyMeter measures the rate of a copy from its first observation on, which may include rows of earlier placements.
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
	default: // a span that is done keeps counting, so that its table's progress does not go back
		a.meter.elapsed = stopwatch{}
		p.CopiedRows = max(a.meter.rows, a.meter.total)
	}
	switch {
	case p.StallReason == ReasonUnknownTable:
	case awaitsCopy:
		p.Copying = true
	default:
		p.SkipReason, p.SkipDetail = s.SkipReason, noderuntime.TruncateDetail(s.SkipDetail)
	}
}
