package grouphealth

import (
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

const reasonHandlerStuck = "HANDLER_STUCK"

const (
	// handoverMS is how long a planned stop, or the start after it, may take before the shard counts as unowned. restartMS is the
	// same for the start after an error.
	handoverMS = 3_000
	restartMS  = 1_000
	// waveMS is how long the scheduler may hold a new shard back, so that the watermark can advance or a barrier complete.
	waveMS = 5_000
	// probationMS is how long a shard must run for a single failure to be no longer shown.
	probationMS = 3_000
	// A shard that has failed repeatedly has recovered once it has run for recoveryMS, and twice as long as its last attempt.
	recoveryMS = 15_000
	// timeoutMS is how long a handler may take to fail again. It covers the 30 s for which many clients wait by default.
	timeoutMS = 35_000
)

// census sorts a group's shards by their condition.
type census struct {
	shards, working int
	awaited         int // on workers that a new leader has not heard yet
	perhapsWorking  int // those of them that had started
	parkedOnRequest int // these are in no tally but anyParked
	anyParked       tally
	// obstructing has the shards that keep failing, whether they wait for a retry or are in one. They are in other tallies too.
	obstructing tally
	// These shards are not working. The excess ones wait for a worker with room.
	parked, failing, unowned, excess, stalled tally
	quarantined                               int              // the isolated shards that are not working
	saving                                    int              // the stalled shards that have a finding of their own
	stall                                     session.Progress // the report of the shard that has been stalled longest
	// These may be working at the moment.
	isolated, restarting tally
	failedOnce           tally // within timeoutMS
	struck               tally // see isStruck
	// lastStrikeMS is the latest crash of those. setAsideMS is when a shard that had been in repeated crashes was last parked.
	lastStrikeMS, setAsideMS uint64
	mostStruck               mostStruck
	catching                 tally
	caught                   string // the oldest warning

	// troubled counts the shards that have a problem of their own, and worst has the newest of those.
	troubled     int
	lastTroubled fsm.DispatcherID
	worst        []Trouble

	lags                                          []Lag // the highest
	unmeasured, unmeasuredTroubled, unmeasuredNew int
}

func (c *census) isMost(t *tally) bool { return t.count > max(c.shards/2, 1) }

// tally counts the shards with one problem, and keeps the one that has had it longest.
type tally struct {
	count   int
	table   fsm.Shard
	row     fsm.Dispatcher
	sinceMS int64
	strikes int // see addByCrashes
}

func (t *tally) add(table fsm.Shard, row fsm.Dispatcher, sinceMS int64) {
	if t.count == 0 || sinceMS < t.sinceMS {
		t.table, t.row, t.sinceMS = table, row, sinceMS
	}
	t.count++
}

// addByCrashes keeps the shard that was lost with the most workers instead. Unrelated crashes can isolate a healthy shard beside the one
// that kills its workers, and a finding names only one.
func (t *tally) addByCrashes(table fsm.Shard, row fsm.Dispatcher, strikes int, sinceMS int64) {
	before := *t
	t.add(table, row, sinceMS)
	switch {
	case strikes > before.strikes:
		t.table, t.row, t.strikes = table, row, strikes
	case strikes < before.strikes:
		t.table, t.row = before.table, before.row
	}
}

// Working is the definition of a working shard. Its worker has reported it running, still sends heartbeats, and reports no stall.
// A shard that keeps failing right after its start does not work just because it has been started again.
func (e *Evaluator) Working(row fsm.Dispatcher) bool { return e.works(row, new(e.reportOf(row))) }

// works is Working for a caller that has the shard's report already. Looking it up is much of the cost of a large group's health.
func (e *Evaluator) works(row fsm.Dispatcher, report *session.Progress) bool {
	if row.Phase != fsm.Running || !e.heard(row.Incarnation) {
		return false
	}
	if report.Stalled() && !e.failsBeside(report.StallReason) {
		return false
	}
	return row.Failures < 2 || e.meta.TimeMS-row.PhaseMS >= fsm.QuickFailureMS || e.View.QuickFailures(row) < 2
}

// reportOf returns what the current owner of a shard has reported, if anything.
func (e *Evaluator) reportOf(row fsm.Dispatcher) session.Progress {
	if e.Progress == nil || row.Phase == fsm.Absent {
		return session.Progress{}
	}
	p, _ := e.Progress(row.ID)
	if p.Epoch != row.Epoch {
		return session.Progress{}
	}
	return p
}

func (e *Evaluator) count() (c census) {
	full := e.full()
	for t, row := range e.View.Shards(e.group.ID) {
		if e.Abandoned != nil && e.Abandoned() {
			return census{}
		}
		c.shards++
		report := e.reportOf(row)
		working := e.works(row, &report)
		if working {
			c.working++
		}
		crashes := e.crashes.Of(row, e.heard(row.Incarnation))
		e.countStrikes(&c, t, row, &crashes)
		e.countObstacle(&c, t, row, working)
		switch {
		case t.IsParkedOnRequest():
			c.parkedOnRequest++
			continue
		case t.IsParked():
			c.addTroubled(&c.parked, fsm.ShardParked.String(), t, row, e.wall(row.PhaseMS))
		case e.group.Status != fsm.ChangefeedRunning:
		case e.awaited(row.Incarnation):
			c.addAwaited(row)
		case crashes.Isolated():
			c.isolated.addByCrashes(t, row, crashes.Strikes, e.wall(row.PhaseMS))
			c.noteTrouble(ReasonShardIsolated, t, row, e.wall(crashes.IsolatedAtMS()))
			if !working {
				c.quarantined++
			}
		case working || e.inHandover(row):
			e.countRestarted(&c, t, row, &report)
		default:
			e.countIdle(&c, t, row, full)
		}
		if working {
			e.countCatching(&c, t, row, &report)
		}
		e.noteLag(&c, t, row, &report)
	}
	if c.lastStrikeMS <= c.setAsideMS { // a person is testing that shard, and only a further crash would point to another
		c.struck, c.mostStruck = tally{}, mostStruck{}
	}
	// One error is no concern. The same from most shards is an outage, in which handlers that wait for a timeout look as if they worked.
	if c.restarting.count == 0 && c.isMost(&c.failedOnce) {
		c.restarting = c.failedOnce
	}
	return c
}

func (e *Evaluator) countObstacle(c *census, t fsm.Shard, row fsm.Dispatcher, working bool) {
	if t.IsParked() {
		c.anyParked.add(t, row, e.wall(row.PhaseMS))
	} else if !working && e.obstructsBarriers(row) {
		c.obstructing.add(t, row, e.wall(row.FailedMS))
	}
}

func (c *census) addAwaited(row fsm.Dispatcher) {
	c.awaited++
	if row.HasRun {
		c.perhapsWorking++
	}
}

func (e *Evaluator) countStrikes(c *census, t fsm.Shard, row fsm.Dispatcher, crashes *crashpolicy.Shard) {
	switch {
	case crashes.Strikes < crashpolicy.Repeated:
	case t.IsParked():
		c.setAsideMS = max(c.setAsideMS, row.PhaseMS)
	case e.isStruck(*crashes):
		c.struck.addByCrashes(t, row, crashes.Strikes, e.wall(row.PhaseMS))
		c.mostStruck.add(t.Name, crashes.Strikes)
		c.lastStrikeMS = max(c.lastStrikeMS, crashes.LastMS)
	}
}

// manyStrikes are too many for unrelated losses.
const manyStrikes = 2 * crashpolicy.Repeated

// isStruck reports whether a shard with repeated strikes may be about to cause another crash. A few crashes are reported only briefly,
// because they may be chance. Many are reported until the shard is cleared, so that the pauses between slow crashes do not look healthy.
func (e *Evaluator) isStruck(crashes crashpolicy.Shard) bool {
	return !crashes.Isolated() && (crashes.Strikes >= manyStrikes || e.meta.TimeMS-crashes.LastMS < maxCrashingMS)
}

// countRestarted notes the recent errors of a shard that runs, or is about to.
func (e *Evaluator) countRestarted(c *census, t fsm.Shard, row fsm.Dispatcher, report *session.Progress) {
	switch {
	case row.Phase == fsm.Stopping:
	case row.Failures > 1 && isFailing(e.View, row), e.mayStillBeStuck(row, report):
		e.addFailing(c, &c.restarting, ReasonShardRestarting, t, row)
	case row.Failures > 1 || e.meta.TimeMS-row.FailedMS >= timeoutMS:
	case row.Failures == 1 || e.mayFailAgain(row):
		c.failedOnce.add(t, row, e.wall(row.FailedMS))
	}
}

// mayStillBeStuck reports whether a handler has made no progress since its predecessor missed the deadline. The count of failures cannot
// tell, because a run as long as the deadline may have reset it, and a worker knows only of its own handlers.
func (e *Evaluator) mayStillBeStuck(row fsm.Dispatcher, report *session.Progress) bool {
	if hasProgressed := report.Idle || report.Rows > 0; row.Failures == 0 || hasProgressed {
		return false
	}
	w := e.workerOf[row.Incarnation]
	return w != nil && w.Watchers.ProgressDeadlineMS > 0 && lastRun(e.View, row).Reason == reasonHandlerStuck
}

// mayFailAgain reports whether a shard's retry has yet to outlast its failed run. Resuming a group resets the count of failures, but
// restarts no handler.
func (e *Evaluator) mayFailAgain(row fsm.Dispatcher) bool {
	if row.FailedMS == 0 || row.PhaseMS >= row.FailedMS+restartMS {
		return false
	}
	last := lastRun(e.View, row)
	return last.Failed() && e.meta.TimeMS-row.FailedMS < 2*last.RanMS
}

// countIdle finds out why a shard that should work does not.
func (e *Evaluator) countIdle(c *census, t fsm.Shard, row fsm.Dispatcher, full bool) {
	progress := e.reportOf(row)
	switch w := e.workerOf[row.Incarnation]; {
	case w != nil && w.Silent:
		c.unowned.add(t, row, e.before(w.Silence))
	case w == nil && row.Phase != fsm.Absent: // its worker is fenced
		c.unowned.add(t, row, e.WallMS)
	case progress.StallReason == ReasonShardSaving, progress.StallReason == ReasonBarrierActionFailed:
		c.saving++
	case progress.Stalled():
		c.addTroubled(&c.stalled, ReasonShardStalled, t, row, e.before(time.Duration(progress.StateAgeMS)*time.Millisecond))
		if c.stalled.row.ID == row.ID {
			c.stall = progress
		}
	case row.Phase != fsm.Stopping && isFailing(e.View, row):
		e.addFailing(c, &c.failing, ReasonShardFailing, t, row)
	case row.Phase == fsm.Absent && full:
		c.excess.add(t, row, e.wall(row.PhaseMS))
	default:
		c.unowned.add(t, row, e.wall(row.PhaseMS))
	}
}

// isFailing reports whether a shard has yet to recover from a failure. That it runs again is not enough, because a retry also runs
// until it reaches the work that fails.
func isFailing(view *fsm.View, row fsm.Dispatcher) bool {
	if row.Failures == 0 {
		return false
	}
	m := view.Meta()
	ranMS := m.TimeMS - row.PhaseMS
	switch {
	case row.Phase != fsm.Running:
		return lastRun(view, row).EndedMS == row.FailedMS
	case row.Failures == 1:
		return ranMS < probationMS
	case ranMS >= m.Policy.HealthyMS:
		return false
	default:
		last := lastRun(view, row)
		return last.Failed() && ranMS < max(recoveryMS, 2*last.RanMS)
	}
}

func lastRun(view *fsm.View, row fsm.Dispatcher) (last fsm.PlacementRecord) {
	for r := range view.History(row.ID) {
		last = r
	}
	return last
}

// failures returns the retained records of a shard's current run of failures, oldest first. The loss of a worker is among them only if
// an old release has stored its record, which then names no group.
func failures(view *fsm.View, row fsm.Dispatcher) (records []fsm.PlacementRecord) {
	for r := range view.History(row.ID) {
		if r.EndedMS <= row.FailedMS && (r.Failed() || (r.Lost() && r.Group == 0)) {
			records = append(records, r)
		}
	}
	return records[max(0, len(records)-max(int(row.Failures), 1)):]
}

func planned(r *fsm.PlacementRecord) bool {
	return r.Reason == fsm.EndedByOperator || r.Reason == fsm.EndedByGoodbye
}

// inHandover reports whether a shard was stopped as planned a moment ago, has had a rare error or is new, and is about to run.
func (e *Evaluator) inHandover(row fsm.Dispatcher) bool {
	if row.Phase == fsm.Running || (row.Phase != fsm.Absent && !e.heard(row.Incarnation)) {
		return false
	}
	if e.isHeldBack(row) {
		return e.meta.TimeMS-row.PhaseMS < waveMS+handoverMS
	}
	if _, awaitsNamesake := e.View.HeldBy(row); awaitsNamesake {
		return e.meta.TimeMS-row.PhaseMS < handoverMS
	}
	last := lastRun(e.View, row)
	isNew := last.PlacedAt == 0 && e.meta.TimeMS-row.PhaseMS < handoverMS
	switch sinceMS := e.meta.TimeMS - last.EndedMS; {
	case row.Phase == fsm.Stopping:
		return row.HasRun && e.meta.TimeMS-row.PhaseMS < handoverMS
	case isNew && e.joinsRunningShards(row):
		return row.Phase == fsm.Starting || e.hasRoom
	case !last.HasRun || !slices.ContainsFunc(e.workers, func(w *worker) bool { return !w.Silent }):
		return false
	case planned(&last):
		return sinceMS < handoverMS
	default:
		return last.Failed() && sinceMS < restartMS && e.View.QuickFailures(row) < 2
	}
}

// joinsRunningShards reports whether a named shard was added to a group that works. A new group is not healthy before its shards run.
func (e *Evaluator) joinsRunningShards(row fsm.Dispatcher) bool {
	t, _ := e.View.Table(row.Table)
	return e.group.Group.Kind == fsm.GroupNamed && slices.ContainsFunc(e.workers, func(w *worker) bool {
		for other := range e.View.DispatchersOn(w.Incarnation) {
			return !w.Silent && other.Phase == fsm.Running && other.PlacedAt < t.CreatedAt
		}
		return false
	})
}

// isHeldBack reports whether the scheduler may be delaying a new shard, for the watermark or for a barrier.
func (e *Evaluator) isHeldBack(row fsm.Dispatcher) bool {
	if e.View.IsNewcomer(&e.group.Changefeed, row) && e.usesWatermark() {
		return true
	}
	b, isOpen := e.View.OpenGroupBarrier(e.group.ID)
	return isOpen && b.GathersAllShards() && e.View.IsExempt(row)
}

func (e *Evaluator) usesWatermark() bool {
	return e.group.Watermark.TS > 0 || (e.ReportsNumbers != nil && e.ReportsNumbers())
}

// Obstacle returns what matters more than a shard's last error: that it is isolated, or that its worker is silent.
func (e *Evaluator) Obstacle(t fsm.Shard, row fsm.Dispatcher) (reason, detail string, found bool) {
	switch heard := e.heard(row.Incarnation); {
	case t.IsParked(), e.awaited(row.Incarnation):
		return "", "", false
	case e.crashes.Of(row, heard).Isolated():
		return ReasonShardIsolated, "it " + e.isolationDetail(row), true
	case row.Phase != fsm.Absent && !heard:
		return ReasonShardUnowned, "its worker is fenced or sends no heartbeats", true
	default:
		return "", "", false
	}
}

// Failure returns the error that has parked a shard, or the last one of a shard that is failing. It returns "" for any other shard.
func Failure(view *fsm.View, t fsm.Shard, row fsm.Dispatcher) (reason, detail string) {
	if !t.IsParked() && !isFailing(view, row) {
		return "", ""
	}
	return lastFailure(view, t, row)
}

func lastFailure(view *fsm.View, t fsm.Shard, row fsm.Dispatcher) (reason, detail string) {
	if t.IsParked() {
		return t.Parked.Reason, t.Parked.Detail
	}
	for _, r := range failures(view, row) {
		reason, detail = r.Reason, fsm.DisplayText(r.Detail)
	}
	return reason, detail
}
