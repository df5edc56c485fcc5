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
// of a period, so a change of the interval or the calendar can neither skip nor repeat any time.

const (
	// maxSleep bounds how late a period runs if the worker's timers are slow, or the database's clock is corrected.
	maxSleep = time.Minute
	// rereadAfter is the pause after another transaction has moved the schedule.
	rereadAfter = 100 * time.Millisecond
	// turnLength is for how long a turn may begin further periods. With one for each turn, quick jobs would fall behind beside a slow one.
	turnLength = 500 * time.Millisecond
	// lastYear is the last that databases and Python can represent.
	lastYear = 9999
	// jobStored and jobListed precede a schedule's name in the database and in the cluster's list.
	jobStored, jobListed = "job:", "-job."
)

var errScheduleMisused = errors.New("SHARD_SCHEDULE_MISUSED")

// Schedule describes the periods of [Every]. It needs a name, a start, and either an interval or a calendar.
type Schedule struct {
	// Name identifies the schedule within the group. Under another name, it is a new schedule.
	Name string
	// Interval is a whole number of milliseconds. Periods end at its multiples since 1970 in UTC, so those of 24 hours end at midnight UTC.
	// If it changes, the next period still starts where the last has ended, and may be shorter.
	Interval time.Duration
	// Calendar is [Daily], [Weekly], [Monthly] or a function of your own. It may change as the interval may, and so may its time zone.
	Calendar Calendar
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
	case s.Calendar != nil && s.Interval != 0:
		return fmt.Errorf("%w: the schedule %q has both an interval and a calendar; set only one", errScheduleMisused, s.Name)
	case s.Calendar == nil && (s.Interval <= 0 || s.Interval%time.Millisecond != 0):
		return fmt.Errorf("%w: the interval of %q is %v; set it to a positive, whole number of milliseconds, or set a Calendar",
			errScheduleMisused, s.Name, s.Interval)
	case s.Since.IsZero():
		return fmt.Errorf("%w: the schedule %q has no start; set Since to the time from which the shard has work, such as its sign-up",
			errScheduleMisused, s.Name)
	case s.Since.UnixMilli() <= 0:
		return fmt.Errorf("%w: the start of %q is %v; set Since to a time after the beginning of 1970", errScheduleMisused, s.Name, s.Since.UTC())
	}
	first, err := s.periodFrom(s.Since.UnixMilli())
	if again, _ := s.periodFrom(s.Since.UnixMilli()); err == nil && !again.End.Equal(first.End) {
		return fmt.Errorf("%w: the calendar of %q has returned two different ends for one start; compute the end from the argument alone",
			errScheduleMisused, s.Name)
	}
	return err
}

// periodFrom returns the period that begins at a position.
func (s Schedule) periodFrom(position int64) (Period, error) {
	start := time.UnixMilli(position).UTC()
	if s.Calendar == nil {
		interval := s.Interval.Milliseconds()
		return Period{Start: start, End: time.UnixMilli((position/interval + 1) * interval).UTC()}, nil
	}
	switch end := s.Calendar(start); {
	case end.IsZero():
		return Period{}, fmt.Errorf("%w: the calendar of %q has no end for the period from %s; check that its time zone is not nil, "+
			"and that its day exists", errScheduleMisused, s.Name, start.Format(time.RFC3339Nano))
	case !end.After(start) || end.Year() > lastYear:
		return Period{}, fmt.Errorf("%w: the calendar of %q has returned %s for the period from %s; return a time after that start, up to the year %d",
			errScheduleMisused, s.Name, end.Format(time.RFC3339Nano), start.Format(time.RFC3339Nano), lastYear)
	default: // rounded down, the next period would start before this end, and the calendar would return the same end again
		return Period{Start: start, End: end.Add(time.Millisecond - 1).Truncate(time.Millisecond).UTC()}, nil
	}
}

// usualLength returns the longer of a period and the next, since the first period of a schedule or of a new calendar can be very short.
func (s Schedule) usualLength(p Period) time.Duration {
	length := p.End.UnixMilli() - p.Start.UnixMilli()
	if next, err := s.periodFrom(p.End.UnixMilli()); err == nil { // an error is reported once that period is reached
		length = max(length, next.End.UnixMilli()-next.Start.UnixMilli())
	}
	return milliseconds(length)
}

// Period is the time from Start up to, but not including, End. Each period starts at the end of the previous one. Both times are in UTC,
// also with a calendar, because a column without a zone would take a local time as it is written. Start.In(zone) has the local day and month.
type Period struct{ Start, End time.Time }

// Every calls fn for each period of a schedule, in order, once the period has ended by the database's clock. fn runs as in [Do], and commits
// together with the record of its period. Each period is therefore handled in exactly one committed transaction, and counts as a load of 1.
//
// Every catches up on all periods that have ended while the shard did not run, even if it was dropped and added again. Otherwise it sleeps,
// which does not count against the progress deadline. It returns, and arrives at barriers, as [Poll] does. To run both, use [Together].
//
// The jobs of all shards take turns at half of the pool's connections, and waiting for a turn counts as sleep. A schedule that falls behind,
// or whose job hangs, is reported with SHARD_LAGGING; see docs/shards/lag.md.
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
	suggestLoopName(ctx, schedule.Name)
	if err := schedule.check(); err != nil {
		return err
	}
	shard := (*worker.Shard)(s)
	if s.Count() > 0 && shard.Worker().Resizable {
		return fmt.Errorf("%w: a merge could join keys that have reached different periods of %q; use named shards, or a worker that is not Resizable",
			errScheduleMisused, schedule.Name)
	}
	j := &job[T]{Schedule: schedule, fn: fn, database: databaseOf(p.db), watch: newLateWatch(shard, schedule.Name)}
	defer j.watch.end()
	j.storedCursor = storedCursor[T]{pool: p, shard: s, options: options, name: jobStored + schedule.Name, suffix: jobListed + schedule.Name}
	shard.Claims().Store(scheduleKey(schedule.Name), true)
	return p.repeat(ctx, s, options, j.step, j)
}

// job is the state of one call of Every.
type job[T any] struct {
	Schedule
	storedCursor[T]

	fn       func(context.Context, T, Period) error
	database *database
	turn     turn
	watch    *lateWatch
	// next is the oldest unhandled period, and length its usualLength.
	next   Period
	length time.Duration
	// now is the latest reading of the database's clock, or zero. readAt is the node's elapsed time then.
	now    int64
	readAt time.Duration
	// testClockMoved ends a sleep.
	testClockMoved context.Context //nolint:containedctx // it belongs to the reading
	// sleep is the wait after a step that has found nothing to do.
	sleep time.Duration
	// caughtUp means that this call has had nothing to do at least once.
	caughtUp bool
	// doubts counts the steps that have taken the schedule for a renamed one.
	doubts int
}

func (j *job[T]) step(ctx context.Context) (busy bool, err error) {
	testTime, moved := (*worker.Shard)(j.shard).Worker().TestClock.Read()
	j.testClockMoved = moved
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
	if err := j.lookUpNext(start); err != nil {
		return false, err
	}
	// The first reading takes no turn, or a new owner would not know that it is late. A test's clock needs no connection.
	fresh := j.now == 0 || !testTime.IsZero()
	if fresh {
		if err := j.readClock(ctx); err != nil {
			return false, err
		}
	}
	j.noteNext()
	if fresh && !j.isDue() {
		j.planSleep()
		return false, nil
	}
	return j.runInTurn(ctx)
}

// runInTurn handles periods for at most turnLength, so that a long catch-up queues behind the jobs of other shards again and again.
func (j *job[T]) runInTurn(ctx context.Context) (busy bool, err error) {
	shard := (*worker.Shard)(j.shard)
	record := j.database.slow.recordOf(workOf(shard, j.label(nil)))
	if j.turn.share, j.turn.until = &j.database.jobs, record.until; record.owed > 0 {
		j.turn.share = &j.database.slow.share
	}
	if asked, barrier := j.asked(); asked || !j.turn.take(ctx, shard, halfOf(j.pool.db, j.database.dialect()), barrier) {
		return true, nil // the loop arrives or ends, and then steps again
	}
	defer j.turn.release()
	for until := shard.Worker().Node.Elapsed() + turnLength; ; {
		if !j.isDue() {
			if err := j.readClock(ctx); err != nil {
				return false, err
			}
			j.noteNext()
		}
		if !j.isDue() {
			j.planSleep()
			return false, nil
		}
		committed, err := j.runNext(ctx)
		asked, _ := j.asked()
		interrupted := asked || ctx.Err() != nil || shard.Reopened() != nil
		if !committed || interrupted || shard.Worker().Node.Elapsed() >= until {
			return committed, err
		}
	}
}

func (j *job[T]) runNext(ctx context.Context) (committed bool, err error) {
	period := j.next
	j.watch.setRunning(true)
	committed, err = j.advance(ctx, period.End.UnixMilli(), 1, func(ctx context.Context, tx T) error { return j.fn(ctx, tx, period) })
	j.watch.setRunning(false)
	if !committed {
		return false, err
	}
	if err := j.lookUpNext(period.End.UnixMilli()); err != nil {
		return false, err
	}
	j.noteNext() // a barrier may precede the next step
	return true, nil
}

// lookUpNext asks the calendar only when the position has changed, so that a period's end cannot recede while the schedule waits for it.
func (j *job[T]) lookUpNext(start int64) (err error) {
	if j.next.Start.UnixMilli() != start {
		j.next, err = j.periodFrom(start)
		if err == nil {
			j.length = j.usualLength(j.next)
		}
	}
	return err
}

// asked is [worker.Shard.Asked], unless the handler arrives by itself.
func (j *job[T]) asked() (asked bool, barrier <-chan struct{}) {
	if shard := (*worker.Shard)(j.shard); !newSettings(shard, j.options).noArrival {
		return shard.Asked()
	}
	return false, nil
}

func (j *job[T]) label(periods *int) label {
	return label{kind: "every", name: j.Name, items: periods, period: j.length}
}

func (j *job[T]) isDue() bool { return j.now >= j.next.End.UnixMilli() }

// noteNext tells the watch, and a test that waits, which period the schedule has reached.
func (j *job[T]) noteNext() {
	w, end := (*worker.Shard)(j.shard).Worker(), j.next.End.UnixMilli()
	j.watch.expect(end, milliseconds(j.now-end)+w.Node.Elapsed()-j.readAt, j.length)
	w.TestClock.NoteNextEnd(worker.ScheduleName{Group: j.shard.Group(), Shard: j.shard.Name(), Name: j.Name}, j.next.End)
}

func (j *job[T]) planSleep() {
	j.sleep = min(milliseconds(j.next.End.UnixMilli()-j.now), maxSleep)
	if !j.caughtUp { // the first commit may be a whole period away, and health would doubt a restarted handler until then
		j.caughtUp = true
		j.shard.Progress()
	}
}

// readClock precedes the transaction, whose snapshot is therefore later than the end of its period at every isolation level.
func (j *job[T]) readClock(ctx context.Context) error {
	w := (*worker.Shard)(j.shard).Worker()
	if testTime, _ := w.TestClock.Read(); !testTime.IsZero() {
		j.now, j.readAt = testTime.UnixMilli(), w.Node.Elapsed()
		return nil
	}
	var now int64
	err := j.onConnection(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) (err error) {
		now, err = owner.Now(ctx, conn)
		return err
	})
	if err != nil {
		return fmt.Errorf("read the database's clock: %w", err)
	}
	j.now, j.readAt = now, w.Node.Elapsed()
	return nil
}

func (j *job[T]) advance(ctx context.Context, to int64, periods int, fn func(context.Context, T) error) (busy bool, err error) {
	at := sqlfence.Position{ID: to}
	committed, err := j.transact(ctx, j.label(&periods), func(ctx context.Context, tx T, own sqlfence.Tx) error {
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
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	defer context.AfterFunc(j.testClockMoved, wake)()
	(*worker.Shard)(j.shard).Sleep(ctx, j.sleep, barrier)
}

// isInterrupted lets the step decide anew how long to sleep.
func (*job[T]) isInterrupted() bool { return false }
