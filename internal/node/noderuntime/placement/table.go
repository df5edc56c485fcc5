// Package placement tracks a node's placements and their unacknowledged reports.
//
// It guarantees that an incarnation never starts a (dispatcher, epoch) pair that it has already started or stopped, even if
// orders are delayed or duplicated. The package is pure: it must not depend on clocks, goroutines, sinks or streams.
package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Version identifies a leader's applied state by Raft term and index.
type Version struct{ Term, Index uint64 }

// atLeast reports whether m is at least as new as floor. Committed terms and indexes grow together, so a version that is
// behind in either is stale.
func (m Version) atLeast(floor Version) bool { return m.Term >= floor.Term && m.Index >= floor.Index }

func (m Version) max(n Version) Version { return Version{max(m.Term, n.Term), max(m.Index, n.Index)} }

// Entry tracks one placement from its first order until its final report is acknowledged.
type Entry struct {
	pair session.Pair
	// feed is zero if the stop order arrived without a preceding start.
	feed fsm.ChangefeedID
	// Trigger is set for the changefeed's trigger dispatcher.
	Trigger bool
	// At is the final position, once the placement has ended.
	At fsm.Position
	// ended is true once the placement can no longer write.
	ended bool
	// counted is true once "running" is acknowledged, which adds the placement to the running set.
	counted bool
	// report is the unacknowledged report, if any.
	report *fsm.PlacementReport
	// failure goes with the final report.
	failure session.Failure
	sent    bool
	sentAt  time.Duration
}

// Table holds the placements of one incarnation. It is not safe for concurrent use.
//
// A start order can arrive late, for example from a deposed leader, after its placement has been stopped and given to another
// node. Obeying it would create a second owner. Remembering every placement forever would prevent that, but needs unbounded
// memory. The table instead relies on the version that each message of orders carries:
//
//  1. A placement that has ended, or was stopped without having been started, stays in the table as a tombstone. A start order
//     for it is ignored.
//  2. The leader acknowledges the final report with the version at which it was applied. No later state orders that placement
//     to start.
//  3. The table then deletes the tombstone and raises its floor to that version. Orders from below the floor are rejected.
//
// A late start therefore meets either the tombstone or the floor.
type Table struct {
	// Applied is the version of the latest completely applied orders. The caller maintains it.
	Applied Version
	// SetHash is the sum of fsm.PairHash over the running set (see InSet), and Counted is its size. RunningSets partitions
	// it by changefeed.
	SetHash     uint64
	Counted     uint32
	RunningSets map[fsm.ChangefeedID]*RunningSet

	floor  Version // older orders are rejected
	pairs  map[session.Pair]*Entry
	outbox []*Entry // entries with an unacknowledged report, oldest first
}

// RunningSet is one changefeed's part of the running set.
type RunningSet struct {
	Hash    uint64
	Members map[session.Pair]*Entry
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{pairs: make(map[session.Pair]*Entry), RunningSets: make(map[fsm.ChangefeedID]*RunningSet)}
}

// RunningSet returns the running set of a changefeed. The caller must not modify it.
func (t *Table) RunningSet(feed fsm.ChangefeedID) *RunningSet {
	if c := t.RunningSets[feed]; c != nil {
		return c
	}
	return &RunningSet{}
}

// InSet reports whether the placement is in the running set: its "running" report is acknowledged and its final report is
// not.
func (t *Table) InSet(p session.Pair) bool {
	e := t.pairs[p]
	return e != nil && e.counted
}

// Ended reports whether the placement has ended and its final report is unacknowledged.
func (t *Table) Ended(p session.Pair) bool {
	e := t.pairs[p]
	return e != nil && e.ended
}

// Admit reports whether orders of version m may be applied. If so, older orders are rejected from now on.
func (t *Table) Admit(m Version) bool {
	if !m.atLeast(t.floor) {
		return false
	}
	t.floor = m
	return true
}

// Start adds a placement. It returns false if the placement is already known.
func (t *Table) Start(p session.Pair, work *fsm.Work) bool {
	if _, known := t.pairs[p]; known {
		return false
	}
	t.pairs[p] = &Entry{pair: p, feed: work.ChangefeedID, Trigger: work.Trigger, At: work.Start}
	return true
}

// Stop handles a stop order, and reports whether the caller must stop the placement. If the placement is unknown, its start
// order was lost or is still to come, so Stop records it as stopped, without a position. If it has already ended, the leader
// has evidently not received the final report, which becomes due again.
func (t *Table) Stop(p session.Pair) (held bool) {
	e := t.pairs[p]
	switch {
	case e == nil:
		t.pairs[p] = &Entry{pair: p}
		t.End(p, fsm.PlacementReport{
			Dispatcher: p.Dispatcher, Epoch: p.Epoch, What: fsm.ReportStopped,
		})
		return false
	case e.ended:
		e.sent = false
		return false
	default:
		return true
	}
}

// Running queues a placement's "running" report.
func (t *Table) Running(p session.Pair) {
	e := t.pairs[p]
	if e == nil || e.ended {
		return
	}
	t.post(e, fsm.PlacementReport{
		Dispatcher: p.Dispatcher, Epoch: p.Epoch, What: fsm.ReportRunning,
	})
}

// End marks a placement as ended and queues its final report.
func (t *Table) End(p session.Pair, r fsm.PlacementReport) {
	e := t.pairs[p]
	if e == nil || e.ended {
		return
	}
	e.ended = true
	if r.HasPosition {
		e.At = r.Position
	}
	t.post(e, r)
}

// Explain adds the fields of a failure to the final report of a placement.
func (t *Table) Explain(p session.Pair, failure session.Failure) {
	if e := t.pairs[p]; e != nil {
		e.failure = failure
	}
}

// Message returns reports of this table together with their failures.
func (t *Table) Message(reports []fsm.PlacementReport) *session.Report {
	m := &session.Report{Reports: reports}
	for i := range reports {
		pair := session.Pair{Dispatcher: reports[i].Dispatcher, Epoch: reports[i].Epoch}
		m.AddFailure(pair, t.pairs[pair].failure)
	}
	return m
}

func (t *Table) post(e *Entry, r fsm.PlacementReport) {
	if e.report == nil {
		t.outbox = append(t.outbox, e)
	}
	e.report, e.sent = &r, false
}

// Acked handles the acknowledgement of reports that were applied, or found to be no-ops, at version m.
func (t *Table) Acked(m Version, pairs []session.ReportedPair) {
	for _, p := range pairs {
		e := t.pairs[p.Pair]
		if e == nil {
			continue
		}
		if p.What == fsm.ReportRunning {
			t.count(e)
		}
		if e.report == nil || e.report.What != p.What {
			continue
		}
		e.report = nil
		if e.ended {
			t.forget(e, m)
		}
	}
	t.outbox = slices.DeleteFunc(t.outbox, func(e *Entry) bool { return e.report == nil })
}

func (t *Table) count(e *Entry) {
	if e.counted {
		return
	}
	e.counted = true
	t.Counted++
	share := fsm.PairHash(e.pair.Dispatcher, e.pair.Epoch)
	t.SetHash += share
	c := t.RunningSets[e.feed]
	if c == nil {
		c = &RunningSet{Members: make(map[session.Pair]*Entry)}
		t.RunningSets[e.feed] = c
	}
	c.Hash += share
	c.Members[e.pair] = e
}

// forget removes a tombstone, and raises the floor above every order that could still start the placement.
func (t *Table) forget(e *Entry, m Version) {
	if e.counted {
		share := fsm.PairHash(e.pair.Dispatcher, e.pair.Epoch)
		t.Counted--
		t.SetHash -= share
		c := t.RunningSets[e.feed]
		c.Hash -= share
		delete(c.Members, e.pair)
		if len(c.Members) == 0 {
			delete(t.RunningSets, e.feed)
		}
	}
	delete(t.pairs, e.pair)
	t.floor = t.floor.max(m)
}

// Due returns up to limit reports that are unsent or were sent at least repeat ago, and marks them sent.
func (t *Table) Due(now, repeat time.Duration, limit int) []fsm.PlacementReport {
	var out []fsm.PlacementReport
	for _, e := range t.outbox {
		if len(out) == limit {
			break
		}
		if e.sent && now-e.sentAt < repeat {
			continue
		}
		e.sent, e.sentAt = true, now
		out = append(out, *e.report)
	}
	return out
}

// HasReports reports whether any report is unacknowledged.
func (t *Table) HasReports() bool { return len(t.outbox) > 0 }

// Resend makes every report due, because those sent in an earlier session may be lost.
func (t *Table) Resend() {
	for _, e := range t.outbox {
		e.sent = false
	}
}

// Len counts the placements that run, or whose final report is unacknowledged.
func (t *Table) Len() int { return len(t.pairs) }

// List returns all pairs in the table, sorted.
func (t *Table) List() []session.Pair {
	out := make([]session.Pair, 0, len(t.pairs))
	for p := range t.pairs {
		out = append(out, p)
	}
	slices.SortFunc(out, ComparePairs)
	return out
}

// Positions returns all placements, sorted, with their final positions where known, for a Goodbye.
func (t *Table) Positions() []fsm.PlacementPosition {
	out := make([]fsm.PlacementPosition, 0, len(t.pairs))
	for _, p := range t.List() {
		at := fsm.PlacementPosition{Dispatcher: p.Dispatcher, Epoch: p.Epoch}
		if e := t.pairs[p]; e.ended && e.report != nil {
			at = e.report.PlacementPosition
		}
		out = append(out, at)
	}
	return out
}

// ComparePairs orders pairs by dispatcher, then epoch.
func ComparePairs(x, y session.Pair) int {
	return cmp.Or(cmp.Compare(x.Dispatcher, y.Dispatcher), cmp.Compare(x.Epoch, y.Epoch))
}
