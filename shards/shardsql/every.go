package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A schedule is a cursor whose position is a time, in milliseconds since 1970: everything before that time is handled. It stores no number
// of a period, so a change of the interval can neither skip nor repeat any time.

const (
	// maxSleep bounds how late a period runs if the worker's timers are slow, or the database's clock is corrected.
	maxSleep = time.Minute
	// rereadAfter is the pause after another transaction has moved the schedule.
	rereadAfter = 100 * time.Millisecond
	// jobStored and jobListed precede a schedule's name in the database and in the cluster's list.
	jobStored, jobListed = "job:", "-job."
)

var errScheduleMisused = errors.New("SHARD_SCHEDULE_MISUSED")

// Schedule describes the periods of [Every]. All fields but Backfill are required.
type Schedule struct {
	// Name identifies the schedule within the group. Under another name, it is a new schedule.
	Name string
	// Interval is a whole number of milliseconds. Periods end at its multiples since 1970 in UTC, so those of 24 hours end at midnight UTC.
	// If it changes, the next period still starts where the last has ended, and may be shorter.
	Interval time.Duration
	// Since is the start of the shard's first period, such as the time of a tenant's sign-up. The first call for a shard records it, and
	// later values have no effect. It has no default, because a shard can start long after its work has begun.
	Since time.Time
	// Backfill lets a new schedule run periods that a former schedule of the shard has passed. Without it, Every takes the new schedule for
	// a renamed one, and fails with SHARD_SCHEDULE_MISUSED.
	Backfill bool
}

func (s Schedule) check() error {
	switch {
	case !cursorName.MatchString(s.Name):
		return fmt.Errorf("%w: %q cannot name a schedule; use 1 to 64 letters, digits, dots, hyphens or underscores", errScheduleMisused, s.Name)
	case s.Interval <= 0 || s.Interval%time.Millisecond != 0:
		return fmt.Errorf("%w: the interval of %q is %v; set it to a positive, whole number of milliseconds", errScheduleMisused, s.Name, s.Interval)
	case s.Since.IsZero():
		return fmt.Errorf("%w: the schedule %q has no start; set Since to the time from which the shard has work, such as its sign-up",
			errScheduleMisused, s.Name)
	case s.Since.UnixMilli() <= 0:
		return fmt.Errorf("%w: the start of %q is %v; set Since to a time after the beginning of 1970", errScheduleMisused, s.Name, s.Since.UTC())
	}
	return nil
}

// endAfter returns the end of the period that begins at start.
func (s Schedule) endAfter(start int64) int64 {
	interval := s.Interval.Milliseconds()
	return (start/interval + 1) * interval
}

// Period is the time from Start up to, but not including, End. Both are in UTC. Each period starts at the end of the previous one.
type Period struct{ Start, End time.Time }

// Every calls fn for each period of a schedule, in order, once the period has ended by the database's clock. fn runs as in [Do], and commits
// together with the record of its period. Each period is therefore handled in exactly one committed transaction, and counts as a load of 1.
//
// Every catches up on all periods that have ended while the shard did not run, even if it was dropped and added again. Otherwise it sleeps,
// which does not count against the progress deadline. It returns, and arrives at barriers, as [Poll] does. To run both, use [Together].
//
// The record is a cursor, so its loss is detected as for [Consume]. A resizable worker cannot use Every for shards with a count, because
// the keys of a merged shard could have reached different periods.
func Every(
	ctx context.Context, db *sql.DB, s *shards.Shard, schedule Schedule, fn func(context.Context, *sql.Tx, Period) error, options ...Option,
) error {
	return standardPool(db).Every(ctx, s, schedule, fn, options...)
}

// Every is the function [Every] for the pool's transactions.
func (p *Pool[T]) Every(ctx context.Context, s *shards.Shard, schedule Schedule, fn func(context.Context, T, Period) error, options ...Option) error {
	if err := schedule.check(); err != nil {
		return err
	}
	shard := (*worker.Shard)(s)
	if s.Count() > 0 && shard.Worker().Resizable {
		return fmt.Errorf("%w: a merge could join keys that have reached different periods of %q; use named shards, or a worker that is not Resizable",
			errScheduleMisused, schedule.Name)
	}
	j := &job[T]{Schedule: schedule, fn: fn}
	j.storedCursor = storedCursor[T]{pool: p, shard: s, options: options, name: jobStored + schedule.Name, listed: jobListed + schedule.Name}
	shard.Claims().Store(scheduleKey(schedule.Name), true)
	return p.repeat(ctx, s, options, j.step, j)
}

// job is the state of one call of Every.
type job[T any] struct {
	Schedule
	storedCursor[T]

	fn func(context.Context, T, Period) error
	// now is the latest reading of the database's clock.
	now int64
	// sleep is the wait after a step that has found nothing to do.
	sleep time.Duration
	// caughtUp means that this call has had nothing to do at least once.
	caughtUp bool
	// doubts counts the steps that have taken the schedule for a renamed one.
	doubts int
}

func (j *job[T]) step(ctx context.Context) (busy bool, err error) {
	if err := j.open(ctx); err != nil {
		return false, err
	}
	if j.rows.IsUneven() {
		return false, fmt.Errorf("%w: the shard's keys have reached different periods of %q under another count; create the group with that count "+
			"again and let it catch up, or give the schedule a new name and start", errScheduleMisused, j.Name)
	}
	start := j.rows.Start().ID
	if start == 0 {
		return j.begin(ctx)
	}
	j.noteUse() // an earlier owner may have ended before it could
	end := j.endAfter(start)
	if j.now < end {
		if err := j.readClock(ctx); err != nil {
			return false, err
		}
	}
	if j.now < end {
		j.sleep = time.Duration(min(end-j.now, maxSleep.Milliseconds())) * time.Millisecond
		if !j.caughtUp { // the first commit may be a whole period away, and health would doubt a restarted handler until then
			j.caughtUp = true
			j.shard.Progress()
		}
		return false, nil
	}
	period := Period{Start: time.UnixMilli(start).UTC(), End: time.UnixMilli(end).UTC()}
	return j.advance(ctx, end, 1, func(ctx context.Context, tx T) error { return j.fn(ctx, tx, period) })
}

// readClock precedes the transaction, whose snapshot is therefore later than the end of its period at every isolation level.
func (j *job[T]) readClock(ctx context.Context) error {
	var now int64
	err := j.onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) (err error) {
		now, err = owner.Now(ctx, conn)
		return err
	})
	if err != nil {
		return fmt.Errorf("read the database's clock: %w", err)
	}
	j.now = now
	return nil
}

func (j *job[T]) advance(ctx context.Context, to int64, periods int, fn func(context.Context, T) error) (busy bool, err error) {
	at := sqlfence.Position{ID: to}
	committed, err := j.transact(ctx, label{kind: "every", name: j.Name, items: &periods}, func(ctx context.Context, tx T, own sqlfence.Tx) error {
		if err := fn(ctx, tx); err != nil {
			return err
		}
		return j.rows.Advance(ctx, own, at, sqlfence.Horizon{})
	})
	if committed {
		j.rows.Committed(at)
		j.noteUse()
		j.shard.AddLoad(periods)
	}
	j.sleep = rereadAfter
	return committed, err
}

func (*job[T]) reset() {}

func (j *job[T]) waitOrWake(ctx context.Context, _, barrier <-chan struct{}) {
	(*worker.Shard)(j.shard).Sleep(ctx, j.sleep, barrier)
}

// isInterrupted lets the step decide anew how long to sleep.
func (*job[T]) isInterrupted() bool { return false }
