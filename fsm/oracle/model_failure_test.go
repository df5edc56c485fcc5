package oracle

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// pastEnd is a placement that has ended.
type pastEnd struct {
	lost                       bool
	placedAt, endedAt, endedMS uint64
}

func (m *model) healthy(d *dispatcher) bool {
	return d.phase == fsm.Running && m.timeMS-d.phaseMS >= m.policy.HealthyMS
}

func (m *model) countFailure(d *dispatcher, why end) {
	if m.healthy(d) && (why.failure || m.level >= fsm.Level4) {
		d.failures = 0
	}
	if why.failure {
		d.failures++
	}
}

// remember keeps as many placements as the history does.
func (m *model) remember(d *dispatcher, why end) {
	ends := append(slices.Clone(m.ends[d.id]), pastEnd{lost: why.lost, placedAt: d.placedAt, endedAt: m.index, endedMS: m.timeMS})
	m.ends[d.id] = ends[max(0, len(ends)-int(m.policy.KeepHistoryEach)):]
}

// stalledFeeds counts the changefeeds that have not advanced since a dispatcher of theirs was placed on the node.
func (m *model) stalledFeeds(n *node) int {
	stalled := map[fsm.ChangefeedID]bool{}
	for _, d := range m.dispatchers {
		if f := m.feedOf(d); d.phase != fsm.Absent && d.inc == n.inc && f.advancedAt <= d.placedAt {
			stalled[f.id] = true
		}
	}
	return len(stalled)
}

// blame reports whether the loss of its node is a failure of the dispatcher. The worlds' healthy_ms is below the limit of 20 s.
func (m *model) blame(d *dispatcher) bool {
	f := m.feedOf(d)
	if d.phase == fsm.Stopping {
		return false
	}
	if f.advancedAt > d.placedAt {
		d.failures = 0
		return false
	}
	var losses []pastEnd
	for _, e := range m.ends[d.id] {
		if e.lost && e.endedAt > f.statusAt && m.timeMS-e.endedMS < 180_000 {
			losses = append(losses, e)
		}
	}
	return m.timeMS-d.phaseMS < min(m.policy.HealthyMS, 20_000) && len(losses) >= 2 && f.advancedAt <= losses[len(losses)-1].placedAt
}
