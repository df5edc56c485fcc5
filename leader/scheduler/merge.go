package scheduler

import "github.com/weir-project/weir/fsm"

// merge proposes to merge adjacent dispatchers that are past the cooldown and have a low combined rate. Each plan scans a
// bounded number of dispatchers, continuing from the cursor.
func (p *planner) merge() {
	l := p.in.Limits
	if p.in.Averages == nil || l.MergeAtOnce <= p.ops.merges || p.room() == 0 {
		return
	}
	m := &merger{planner: p, budget: l.Scan, from: p.from.Merge}
	for f := range p.in.View.Changefeeds() {
		if f.Status != fsm.ChangefeedRunning || f.ID < m.from.Changefeed {
			continue
		}
		if !m.walk(f) {
			return
		}
	}
	p.next.Merge = TableCursor{}
}

// merger holds the state of one scan for merge candidates.
type merger struct {
	*planner
	budget int
	from   TableCursor
	group  []fsm.Dispatcher // adjacent candidates
	rate   uint64           // of the group
}

// walk scans the tables of a changefeed. It returns false when a limit is reached.
func (m *merger) walk(f fsm.Changefeed) bool {
	for t := range m.in.View.Tables(f.ID) {
		at := TableCursor{Changefeed: f.ID, Table: t.ID}
		if t.Trigger || t.Dropping || (f.ID == m.from.Changefeed && t.ID < m.from.Table) {
			continue
		}
		if f.ID == m.from.Changefeed && t.ID == m.from.Table {
			at.Start = m.from.Start
		}
		if !m.walkTable(at) {
			return false
		}
	}
	return true
}

func (m *merger) walkTable(at TableCursor) bool {
	m.group = nil
	for row := range m.in.View.DispatchersOfTable(at.Table) {
		if row.Span.Start < at.Start {
			continue
		}
		if m.budget == 0 || m.room() == 0 || m.ops.merges >= m.in.Limits.MergeAtOnce {
			m.next.Merge = TableCursor{Changefeed: at.Changefeed, Table: at.Table, Start: m.resume(row)}
			m.flush()
			return false
		}
		m.budget--
		m.consider(row)
	}
	m.flush()
	return true
}

// resume returns the key at which the next plan starts if this one stops before row. It backs up to a single preceding
// candidate, which might merge with row, unless the scan would then make no progress.
func (m *merger) resume(row fsm.Dispatcher) string {
	if len(m.group) == 1 && m.budget < m.in.Limits.Scan-1 {
		return m.group[0].Span.Start
	}
	return row.Span.Start
}

// consider adds a dispatcher to the group, or ends the group before it.
func (m *merger) consider(row fsm.Dispatcher) {
	rate, known := m.in.Averages.Rate(row)
	if !known || rate > m.in.Limits.MergeRate || !m.movable(row) || m.pinned(row) || !m.cooledDown(row) {
		m.flush()
		return
	}
	if n := len(m.group); n > 0 {
		end := m.group[n-1].Span.End
		if n == m.in.Limits.MergeSources || m.rate+rate > m.in.Limits.MergeRate || end == "" || end != row.Span.Start {
			m.flush()
		}
	}
	m.group, m.rate = append(m.group, row), m.rate+rate
}

// flush proposes to merge the group if it has at least two members, and starts a new group.
func (m *merger) flush() {
	group := m.group
	m.group, m.rate = nil, 0
	if len(group) < 2 || m.room() == 0 || m.ops.merges >= m.in.Limits.MergeAtOnce {
		return
	}
	if len(m.pool(m.feedOf(group[0])).members) == 0 { // the merged dispatcher could not be placed
		return
	}
	req := &fsm.AdmitOperator{Op: fsm.OpMerge, ExpectEpoch: group[0].Epoch}
	for _, row := range group {
		req.Sources = append(req.Sources, row.ID)
		m.taken[row.ID] = true
	}
	m.admit(req, "the spans are adjacent, and together below the merge rate")
	m.ops.merges++
}
