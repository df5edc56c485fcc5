package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	// One shard's probe also serves the others, for an eighth of the time for which they have been held back, within these limits. A read of
	// pg_locks briefly blocks the server's lock manager.
	shortestProbePause, longestProbePause = 5 * time.Millisecond, time.Second
	// reviewEvery is how often a process looks for events behind the horizon, which no batch would show.
	reviewEvery = 5 * time.Second
	// inspectEvery is for the migrations that no probe shows.
	inspectEvery = time.Minute
	// blockedAfter is how long a writer may hold a cursor back before the group's health names it.
	blockedAfter = 5 * time.Second
)

// onConnection runs statements outside a transaction, after the shard's claim.
type onConnection func(context.Context, func(context.Context, *sqlfence.Owner, *sql.Conn) error) error

// lookout finds the horizon for the transactions of one consumer; see [sqlfence.Horizons]. The shards of a process take turns to probe: after
// a batch has met an event above the horizon, and otherwise only for a review.
type lookout struct {
	shard    *worker.Shard
	cursor   string
	events   sqlfence.Events
	horizons *sqlfence.Horizons
	connect  onConnection

	source    *sqlfence.Source // nil before the first inspection
	inspected time.Duration
	// accepted is the identity of the ids that the shard's position is known to belong to.
	accepted sqlfence.Identity
	// reached is the shard's highest id before the latest batch.
	reached int64
	// exhausted is the horizon of the latest batch, if that has found no event. One that turns up below it suggests that the ids have
	// started again, so it waits for a check.
	exhausted int64
	// held is the id at which the latest batch was held back, or 0. The cursor has not advanced since heldSince.
	held      int64
	heldSince time.Duration
	// missing means that the latest probe has found no id as high as held.
	missing bool
}

func newLookout(db *sql.DB, shard *worker.Shard, cursor string, events sqlfence.Events, connect onConnection) *lookout {
	horizons, _ := loadOrCreate(&databaseOf(db).horizons, events, func() *sqlfence.Horizons { return &sqlfence.Horizons{} })
	horizons.Join(clock.Wall())
	return &lookout{shard: shard, cursor: cursor, events: events, horizons: horizons, connect: connect}
}

// horizon must be called before the transaction begins, whose snapshot could otherwise be older than the probe.
func (l *lookout) horizon(ctx context.Context, rows *sqlfence.Cursor) (sqlfence.Horizon, error) {
	l.missing = false
	if rows.Highest() < l.reached {
		l.horizons.Forget()
	}
	l.reached = rows.Highest()
	if review := l.horizons.TakeReview(clock.Wall(), reviewEvery); review || l.needsProbe(rows) {
		err := l.connect(ctx, func(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn) error {
			err := owner.WithClaimer(ctx, conn, func(sqlfence.Claimer) error { return l.look(ctx, owner, conn, rows, review) })
			return loseIfRejected(l.shard, err)
		})
		if errors.Is(err, sqlfence.ErrCursorUnsafe) || errors.Is(err, worker.ErrNotOwner) {
			return sqlfence.Horizon{}, err
		}
		if err != nil {
			return sqlfence.Horizon{}, fmt.Errorf("read the ids of the table %q: %w", l.events.Table, err)
		}
	}
	horizon := l.horizons.Current()
	if horizon.Identity != l.accepted {
		horizon.ID = 0
	}
	l.reportBlocker(horizon)
	return horizon, nil
}

func (l *lookout) now() time.Duration { return l.shard.Worker().Node.Elapsed() }

// needsProbe leaves nothing to other shards that concerns this one's own position.
func (l *lookout) needsProbe(rows *sqlfence.Cursor) bool {
	shared := l.horizons.Current()
	isUnchecked := l.source == nil || shared.Identity != l.accepted || l.horizons.Doubts(rows, shared.Issued)
	if isUnchecked || l.held <= shared.ID {
		return isUnchecked
	}
	return l.horizons.TakeTurn(clock.Wall(), min(max((l.now()-l.heldSince)/8, shortestProbePause), longestProbePause))
}

func (l *lookout) look(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn, rows *sqlfence.Cursor, review bool) error {
	sample, err := l.probe(ctx, owner, conn, rows)
	if err != nil {
		return err
	}
	if err := rows.CheckIDs(ctx, conn, l.source, l.horizons, sample, l.accepted == l.source.Identity); err != nil {
		return err
	}
	l.accepted, l.missing = l.source.Identity, sample.Maximum < l.held
	if err := l.source.Raise(ctx, conn, l.horizons, sample); err != nil {
		return err
	}
	if err := l.source.DescribeWriter(ctx, conn, l.horizons); err != nil || !review {
		return err
	}
	return l.review(ctx, conn)
}

// probe relies on the earlier inspection only while nothing suggests a migration.
func (l *lookout) probe(ctx context.Context, owner *sqlfence.Owner, conn *sql.Conn, rows *sqlfence.Cursor) (sqlfence.Sample, error) {
	isRecent := l.source != nil && l.now()-l.inspected < inspectEvery
	if isRecent && l.source.Identity == l.horizons.Current().Identity {
		sample, err := l.source.Probe(ctx, conn, l.horizons)
		isPlausible := !sample.IsDoubtful() && rows.Highest() <= sample.Issued
		if err != nil || isPlausible {
			return sample, err
		}
	}
	source, err := owner.Inspect(ctx, conn, l.events)
	if err != nil {
		return sqlfence.Sample{}, err
	}
	l.source, l.inspected = source, l.now()
	return source.Probe(ctx, conn, l.horizons)
}

// review parks the shard, because only that report outlasts the worker and waits for a person. If the ownership has just ended for another
// reason, the events are left for another shard to find.
func (l *lookout) review(ctx context.Context, conn *sql.Conn) error {
	late, err := l.source.Review(ctx, conn, l.horizons, clock.Wall())
	if len(late) == 0 {
		return err
	}
	l.shard.Log().Error("events have appeared behind the cursor", "table", l.events.Table, "ids", fmt.Sprintf("%q", late))
	err = park(l.shard, sqlfence.ErrCursorSkipped, l.source.Skipped(late))
	if lost, ok := errors.AsType[*worker.LostError](err); ok && lost.Reason == sqlfence.ErrCursorSkipped.Error() {
		l.horizons.Reported(late)
	}
	return err
}

func (l *lookout) reportBlocker(horizon sqlfence.Horizon) {
	if l.held <= horizon.ID || l.now()-l.heldSince < blockedAfter {
		return
	}
	if writer := l.horizons.Blocker(); writer != "" {
		detail := fmt.Sprintf("cursor %q waits for %s, which may still commit a lower id in %q; end that transaction", l.cursor, writer, l.events.Table)
		l.shard.SetStall(l, "SHARD_CURSOR_BLOCKED", detail, l.heldSince)
	}
}

// noteBatch follows a commit. It reports whether a wait has just begun, whose pauses then start again from the shortest.
func (l *lookout) noteBatch(c *Cursor) (began bool, err error) {
	if l.missing && c.held == l.held { // the batches before and after the probe have both read the event, so it was not deleted
		return false, fmt.Errorf("%w: Take was given the id %d, but the column %q of %q has none as high; name the table that the function reads, "+
			"and the column that leads its positions", errCursorMisused, c.held, l.events.Column, l.events.Table)
	}
	if c.held != 0 && c.held <= l.exhausted {
		l.checkAgain()
	}
	l.exhausted = 0
	if c.offered == c.start {
		l.exhausted = c.horizon.ID
	}
	continues := l.held != 0 && c.held != 0 && !c.advanced()
	if !continues {
		l.endWait()
		l.heldSince = l.now()
	}
	l.held = c.held
	return c.held != 0 && !continues, nil
}

// checkAgain makes the next batch follow an inspection and a probe of the shard's own.
func (l *lookout) checkAgain() { l.source, l.accepted = nil, sqlfence.Identity{} }

func (l *lookout) endWait() {
	if l.held != 0 {
		l.shard.ClearStall(l)
	}
}
