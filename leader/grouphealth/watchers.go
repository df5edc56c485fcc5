package grouphealth

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Weir cannot know what a handler means to do, so "ok" only says that nothing which watches the group has found a problem. This file
// tells the user what that is.

// The values of weir.v1.Group.watched_by.
const (
	byLease        = "lease"
	byTransactions = "transactions"
	byRequests     = "requests"
	byDeadline     = "progress_deadline"
	byLag          = "lag"
)

// Lag is how long a shard's work has waited, and the limit that its worker has set.
type Lag struct {
	Shard          string
	LagMS, LimitMS uint64
}

// firstLagMS is how long a new shard may take to be placed, and then to be measured, before its group waits for its lag.
const firstLagMS = 15_000

// noteLag keeps the highest lags. That of a silent worker is left out, because it has stopped growing while the real one has not.
func (e *Evaluator) noteLag(c *census, t fsm.Shard, row fsm.Dispatcher, p *session.Progress) {
	if w := e.workerOf[row.Incarnation]; p.HasShardLag && w.heard() {
		c.lags = keepFirst(c.lags, Lag{Shard: t.Name, LagMS: p.ShardLagMS, LimitMS: w.Watchers.LagLimitMS}, higherLag)
		return
	}
	switch lag, carried := e.lagBeforeMove(t, row); {
	case carried:
		c.lags = keepFirst(c.lags, lag, higherLag)
	case c.lastTroubled == row.ID:
		c.unmeasuredTroubled++
	case e.isNew(row):
		c.unmeasuredNew++
	default:
		c.unmeasured++
	}
}

// lagBeforeMove returns the lag that an earlier owner has last measured, if the shard has only moved since, and was not stalled. Like any
// result, that stays in force for a while, so that a move of a shard that keeps up does not make its group unknown.
func (e *Evaluator) lagBeforeMove(t fsm.Shard, row fsm.Dispatcher) (lag Lag, carried bool) {
	if e.LastProgress == nil || !e.measuresLags {
		return Lag{}, false
	}
	for r := range e.View.History(row.ID) { // the newest is last
		ageMS := e.meta.TimeMS - r.EndedMS
		if !planned(&r) || ageMS >= firstLagMS {
			carried = false
		} else if p, _ := e.LastProgress(&r); p.HasShardLag || p.Stalled() {
			lag = Lag{Shard: t.Name, LagMS: p.ShardLagMS}
			if w := e.workerOf[r.Incarnation]; w != nil {
				lag.LimitMS = w.Watchers.LagLimitMS
			}
			carried = !p.Stalled() && ageMS < lag.LimitMS
		}
	}
	return lag, carried
}

func higherLag(a, b Lag) int {
	return cmp.Or(cmp.Compare(b.LagMS, a.LagMS), cmp.Compare(a.Shard, b.Shard))
}

// isNew reports whether a named shard has just been added. It has had no lag that could have gone out of sight, unlike one that moves.
func (e *Evaluator) isNew(row fsm.Dispatcher) bool {
	return e.group.Group.Kind == fsm.GroupNamed && e.meta.TimeMS-row.PhaseMS < firstLagMS && lastRun(e.View, row).Dispatcher == 0
}

// groupLag returns the highest lag, and whether some shard's lag is awaited, as after a crash. That shard may be the one that lags, so
// the highest of the others is then given only if it is beyond its limit already. New shards and tolerated failures are not awaited,
// because a group of tenants nearly always has one, and would never report a lag.
func (e *Evaluator) groupLag(c *census, watchedBy []string) (lag *Lag, awaited bool) {
	if len(c.lags) > 0 {
		lag = &c.lags[0]
	}
	missing := c.unmeasured > 0 || (c.unmeasuredTroubled > 0 && !e.tolerates(c)) || (c.unmeasuredNew > 0 && lag == nil)
	awaited = missing && slices.Contains(watchedBy, byLag)
	if awaited && lag != nil && lag.LagMS <= lag.LimitMS {
		return nil, true
	}
	return lag, awaited
}

// owners returns the heard workers that have shards. Standbys have had no occasion to use a database, so they count only while no
// worker has a shard.
func (e *Evaluator) owners() []*worker {
	heard := slices.DeleteFunc(slices.Clone(e.workers), func(w *worker) bool { return !w.heard() })
	owners := slices.DeleteFunc(slices.Clone(heard), func(w *worker) bool { return e.View.Load(w.Incarnation).Placements == 0 })
	if len(owners) == 0 {
		return heard
	}
	return owners
}

// watchers returns what watches all of the group's shards, and a sentence if that would miss a handler that does no work.
func (e *Evaluator) watchers() (watchedBy []string, unwatched string) {
	owners := e.owners()
	if e.Progress == nil || len(owners) == 0 {
		return nil, ""
	}
	watchedBy = owners[0].watchedBy()
	for _, w := range owners[1:] {
		own := w.watchedBy()
		watchedBy = slices.DeleteFunc(watchedBy, func(name string) bool { return !slices.Contains(own, name) })
	}
	if slices.ContainsFunc(owners, (*worker).missesIdleHandlers) {
		unwatched = "Nothing would notice a handler that runs without doing its work; set a lag, or a health check in weir run."
	}
	return watchedBy, unwatched
}

func (w *worker) watchedBy() []string {
	names := []string{byLease}
	if w.Watchers.Transactions {
		names = append(names, byTransactions)
	}
	if w.HasTraffic {
		names = append(names, byRequests)
	}
	if w.Watchers.ProgressDeadlineMS > 0 {
		names = append(names, byDeadline)
	}
	if w.Watchers.LagLimitMS > 0 {
		names = append(names, byLag)
	}
	return names
}

// missesIdleHandlers reports whether the worker has declared nothing that notices a handler without work. Transactions show only
// errors, and their commits count as progress, even empty ones, so beside them a deadline shows only a hang.
func (w *worker) missesIdleHandlers() bool {
	if w.HasTraffic || w.Watchers.LagLimitMS > 0 {
		return false
	}
	return w.Watchers.ProgressDeadlineMS == 0 || w.Watchers.Transactions
}
