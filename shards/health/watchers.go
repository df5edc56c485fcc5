package health

import (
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

// noteLag keeps the highest lag. That of a silent worker is left out, because it has stopped growing while the real one has not.
func (e *Evaluator) noteLag(c *census, t fsm.Table, row fsm.Dispatcher, p *session.Progress) {
	w := e.workerOf[row.Incarnation]
	if !p.HasShardLag || !w.heard() {
		c.unmeasured++
		return
	}
	if c.lag != nil && p.ShardLagMS <= c.lag.LagMS {
		return
	}
	c.lag = &Lag{Shard: t.Name, LagMS: p.ShardLagMS, LimitMS: w.Watchers.LagLimitMS}
}

// groupLag returns the highest lag, and whether some shard's lag is awaited, as after a move. That shard may be the one that lags, so
// the highest of the others is then given only if it is beyond its limit already.
func (c *census) groupLag(watchedBy []string) (lag *Lag, awaited bool) {
	awaited = c.unmeasured > 0 && slices.Contains(watchedBy, byLag)
	if awaited && c.lag != nil && c.lag.LagMS <= c.lag.LimitMS {
		return nil, true
	}
	return c.lag, awaited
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
