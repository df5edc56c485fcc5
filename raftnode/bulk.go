package raftnode

import (
	"slices"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Some commands change every dispatcher of a changefeed, a group or a node, which takes seconds if there are a million. Readers of the
// state would wait for that, and the leader reads the state for each renewal of a lease. Such a bulk entry is therefore applied without
// the lock, while readers get a view from just before it. Other entries keep the lock, because a view makes the next Apply slower.

func isBulk(p fsm.Proposal) bool {
	switch p.Command.(type) {
	case *fsm.PauseChangefeed, *fsm.ResumeChangefeed, *fsm.RemoveChangefeed, *fsm.DropTables,
		*fsm.PauseGroup, *fsm.ResumeGroup, *fsm.RemoveGroup, *fsm.ResizeGroup, *fsm.Reshard,
		*fsm.ExpireNode, *fsm.ReportExit, *fsm.Goodbye, *fsm.FenceNode, *fsm.StartDrain:
		return true
	default:
		return false
	}
}

// applyToState requires m.mu, and releases it during a bulk entry. No reader touches the state while a view is cached, and the library
// calls the methods that change it from one goroutine.
func (m *machine) applyToState(e fsm.Entry) []fsm.Verdict {
	if !slices.ContainsFunc(e.Proposals, isBulk) {
		return m.state.Apply(e)
	}
	m.cacheView()
	m.mu.Unlock()
	defer m.mu.Lock()
	began := m.clock.Now()
	m.bulkBegan.Store(&began)
	defer m.bulkBegan.Store(nil)
	verdicts := m.state.Apply(e)
	if now := m.clock.Now(); clock.MaxElapsed(began, now) >= minBulkTime {
		m.bulkEnded.Store(&now)
	}
	return verdicts
}

// A bulk entry excuses the delay of others only if it takes at least minBulkTime, so that a stream of small ones hides no stall. One
// that outlasts maxBulkTime is taken to hang.
const (
	minBulkTime = 100 * time.Millisecond
	maxBulkTime = 2 * time.Minute
)

// SinceBulk returns how long ago this server was last busy with a long bulk entry. Later entries wait for such an entry on every server,
// so that part of their delay is no reason for a leader to step down.
func (n *Node) SinceBulk() time.Duration {
	if running := n.since(n.machine.bulkBegan.Load()); running >= minBulkTime && running < maxBulkTime {
		return 0
	}
	return n.since(n.machine.bulkEnded.Load())
}
