package shardsql

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A schedule's lag is the time since its oldest unhandled period has ended. A high lag alone is no problem: it follows every outage, and
// every midnight at which jobs take turns. A schedule is therefore late only if it has gained no ground for its patience, which is the
// length of a period, or if one job has run for longestJob. A timer finds that out, since the loop itself may hang.
//
// Gains are judged between the moments at which periods commit. A late schedule must regain more than a little, or one quick job among
// slow ones would end the report. weir/_sql/lateness.py has the same rules.

const (
	minPatience = 5 * time.Second
	longestJob  = time.Hour
	// never is a time of the node that does not come, and leaves room for arithmetic.
	never = time.Duration(math.MaxInt64 / 4)
)

// lateness holds the rules. Its times are readings of the node's elapsed time.
type lateness struct {
	// end names the oldest unhandled period, or is zero at first. due is when that period ends or has ended.
	end           int64
	due, patience time.Duration
	// toBeat is the lag at gainedAt, or while the schedule is late, the highest after a commit.
	gainedAt, toBeat time.Duration
	running          bool
	jobBegan         time.Duration
	spent            time.Duration // in the failed attempts at the job
	late             bool
	lateSince        time.Duration
}

// expect follows each commit, and each reading of the database's clock.
func (l *lateness) expect(now time.Duration, end int64, lag, length time.Duration) {
	wasOnTime, advanced := l.end == 0 || l.due > now, end != l.end
	l.end, l.due, l.patience = end, now-lag, max(length, minPatience)
	if advanced {
		l.spent = 0
	}
	goal := l.toBeat
	if l.late {
		goal -= min(l.patience, longestJob)
	}
	gained := advanced && (lag <= l.patience || lag < goal)
	switch {
	case wasOnTime || lag <= 0 || gained:
		l.gainedAt, l.toBeat, l.late = max(now, l.due), max(lag, 0), false
	case advanced && l.late:
		l.toBeat = max(l.toBeat, lag)
	}
}

func (l *lateness) setRunning(now time.Duration, running bool) {
	if l.running {
		l.spent += now - l.jobBegan
	}
	l.running, l.jobBegan = running, now
}

// review decides whether the schedule is late, and returns when to call it again.
func (l *lateness) review(now time.Duration) (wait time.Duration) {
	lateAt := l.gainedAt + l.patience
	if l.running {
		lateAt = min(lateAt, l.jobBegan+longestJob-l.spent)
	}
	if !l.late && now >= lateAt {
		l.late, l.lateSince = true, now
	}
	if l.late {
		return reportEvery
	}
	return lateAt - now
}

// lateWatch reports the lateness of one call of Every as a lag of its shard.
type lateWatch struct {
	shard *worker.Shard
	name  string

	mu    sync.Mutex
	state lateness
	stop  func() bool
	ended bool
}

// unfinishedJob is the shard's key for the lateness of a schedule, from an attempt at a job until the schedule advances.
type unfinishedJob string

// newLateWatch continues the record of a call that a failed job has ended. A job that fails slowly each time would otherwise never be late.
func newLateWatch(shard *worker.Shard, name string) *lateWatch {
	stored, _ := shard.Claims().Load(unfinishedJob(name))
	state, _ := stored.(lateness)
	return &lateWatch{shard: shard, name: name, state: state}
}

func (w *lateWatch) expect(end int64, lag, length time.Duration) {
	w.update(func(now time.Duration) {
		if end != w.state.end {
			w.shard.Claims().Delete(unfinishedJob(w.name))
		}
		w.state.expect(now, end, lag, length)
	})
}

func (w *lateWatch) setRunning(running bool) {
	w.update(func(now time.Duration) {
		if w.state.setRunning(now, running); !running {
			w.shard.Claims().Store(unfinishedJob(w.name), w.state)
		}
	})
}

func (w *lateWatch) end() { w.update(func(time.Duration) { w.ended = true }) }

func (w *lateWatch) update(change func(now time.Duration)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.shard.Worker().Node.Elapsed()
	change(now)
	if w.stop != nil {
		w.stop()
	}
	if !w.ended {
		w.stop = clock.AfterFunc(w.state.review(now), func() { w.update(func(time.Duration) {}) })
	}
	if w.ended || !w.state.late {
		w.shard.ClearLate(w)
		return
	}
	lag, cause := now-w.state.due, "its job hangs, fails, or takes longer than a period"
	if !w.state.running {
		cause = "it waits for a barrier, or for the jobs of other shards, which share half of the pool"
	}
	detail := fmt.Sprintf("the schedule %q is %v late, and is not catching up: %s", w.name, lag.Round(time.Second), cause)
	w.shard.SetLate(w, lag, detail, w.state.lateSince)
}

// milliseconds converts a span of the database's clock, which can exceed the range of a Duration.
func milliseconds(ms int64) time.Duration {
	return time.Duration(min(max(ms, -never.Milliseconds()), never.Milliseconds())) * time.Millisecond
}
