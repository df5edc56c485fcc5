package grouphealth

import (
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

const (
	// handoverMS is how long a planned stop, and then the next start, may take before the shard counts as unowned.
	handoverMS = 5_000
	// probationMS is how long a shard must run to count as recovered from a single failure.
	probationMS = 3_000
)

// census sorts a group's shards by their condition.
type census struct {
	shards, running                   int
	parked, failing, unowned, stalled tally
	stall                             session.Progress // the report of the shard that has been stalled longest
}

// tally counts the shards with one problem, and keeps the one that has had it longest.
type tally struct {
	count   int
	table   fsm.Table
	row     fsm.Dispatcher
	sinceMS uint64
}

func (t *tally) add(table fsm.Table, row fsm.Dispatcher, sinceMS uint64) {
	if t.count == 0 || sinceMS < t.sinceMS {
		t.table, t.row, t.sinceMS = table, row, sinceMS
	}
	t.count++
}

func (e *Evaluator) count(group fsm.Changefeed) (c census) {
	nowMS := e.view.Meta().TimeMS
	for t, row := range e.view.Shards(group.ID) {
		c.shards++
		if row.Phase == fsm.Running {
			c.running++
		}
		switch {
		case t.IsParked():
			c.parked.add(t, row, row.PhaseMS)
		case group.Status != fsm.ChangefeedRunning:
		case isFailing(e.view, row):
			c.failing.add(t, row, failingSince(e.view, row))
		case row.Phase != fsm.Absent && !e.responsive[row.Incarnation]:
			c.unowned.add(t, row, nowMS)
		case row.Phase != fsm.Running && !e.inHandover(group, row):
			c.unowned.add(t, row, row.PhaseMS)
		case e.progress != nil:
			if p, _ := e.progress(row.ID); p.Epoch == row.Epoch && p.StallReason != "" {
				c.addStall(t, row, p, nowMS)
			}
		}
	}
	return c
}

func (c *census) addStall(table fsm.Table, row fsm.Dispatcher, p session.Progress, nowMS uint64) {
	ageMS := min(uint64(max(p.StateAgeMS, 0)), nowMS)
	c.stalled.add(table, row, nowMS-ageMS)
	if c.stalled.row.ID == row.ID {
		c.stall = p
	}
}

// isFailing reports whether a shard has yet to recover from a failure. That it runs again is not enough, because a retry also runs
// until it reaches the work that fails.
func isFailing(view *fsm.View, row fsm.Dispatcher) bool {
	if row.Failures == 0 {
		return false
	}
	if row.Phase != fsm.Running {
		return true
	}
	m := view.Meta()
	if row.Failures == 1 {
		return m.TimeMS-row.PhaseMS < probationMS
	}
	return m.TimeMS-row.PhaseMS < m.Policy.HealthyMS
}

// failures returns the retained records of a shard's current run of failures, oldest first.
func failures(view *fsm.View, row fsm.Dispatcher) (records []fsm.PlacementRecord) {
	for r := range view.History(row.ID) {
		if r.EndedMS <= row.FailedMS && !planned(&r) && r.Reason != fsm.EndedByLapse {
			records = append(records, r)
		}
	}
	return records[max(0, len(records)-int(row.Failures)):]
}

func failingSince(view *fsm.View, row fsm.Dispatcher) uint64 {
	if records := failures(view, row); len(records) > 0 {
		return records[0].EndedMS
	}
	return row.FailedMS
}

func planned(r *fsm.PlacementRecord) bool {
	return r.Reason == fsm.EndedByOperator || r.Reason == fsm.EndedByGoodbye
}

// inHandover reports whether a shard that is not running was stopped as planned a moment ago, and has a worker to go to.
func (e *Evaluator) inHandover(group fsm.Changefeed, row fsm.Dispatcher) bool {
	nowMS := e.view.Meta().TimeMS
	if row.Phase == fsm.Stopping {
		return row.HasRun && nowMS-row.PhaseMS < handoverMS
	}
	recent := false
	for r := range e.view.History(row.ID) {
		recent = r.HasRun && planned(&r) && nowMS-r.EndedMS < handoverMS
	}
	return recent && len(e.workers[group.Name]) > 0
}

// Failure returns the error that has parked a shard, or the last one of a shard that is failing. It returns "" for any other shard.
func Failure(view *fsm.View, t fsm.Table, row fsm.Dispatcher) (reason, detail string) {
	if t.IsParked() || !isFailing(view, row) {
		return t.Parked.Reason, t.Parked.Detail
	}
	for _, r := range failures(view, row) {
		reason, detail = r.Reason, fsm.DisplayText(r.Detail)
	}
	return reason, detail
}
