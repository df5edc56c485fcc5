package shardsql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

var errIdle = errors.New("SHARD_TX_IDLE")

func (c *call) retry(try func() error) error {
	pause := backoff{shard: c.shard, limit: time.Second}
	var firstFailure time.Time
	for failures := 0; ; failures++ {
		c.last = attempt{}
		err := try()
		if err == nil {
			return nil
		}
		if failures == 0 {
			firstFailure = clock.Wall()
		}
		if c.mayHaveIdled(err) { // a retry would repeat the function's side effects, and probably take as long
			return fmt.Errorf("%w: the session ended during a function that took %v; if it can send no statement for %v, "+
				"raise shardsql.IdleTimeout: %w", errIdle, c.last.took.Round(time.Millisecond), c.idleTimeout, err)
		}
		if clock.Wall().Sub(firstFailure) >= c.retryFor || !c.last.retriable(c.link.dialect(), err) {
			return err
		}
		c.supervisor.retrying(err)
		if pause.wait(c.supervisor.waiting) != nil {
			return fmt.Errorf("%w, after: %w", c.supervisor.waiting.Err(), err)
		}
	}
}

func (c *call) mayHaveIdled(err error) bool {
	dialect := c.link.dialect()
	if c.idleTimeout <= 0 || c.last.took < c.idleTimeout || dialect == sqlfence.SQLite || c.supervisor.working.Err() != nil {
		return false
	}
	return c.last.lostConnection || dialect.Classify(err) == sqlfence.Disconnected || errors.Is(err, ErrCommitUnknown)
}

// retriable reports whether the attempt has certainly not committed, and another could.
func (a attempt) retriable(dialect sqlfence.Dialect, err error) bool {
	for _, final := range []error{
		ErrCommitUnknown, shards.ErrNotOwner, sqlfence.ErrUnavailable, sqlfence.ErrCursorLost, sqlfence.ErrCursorUnsafe, errClaimBlocked, context.Canceled,
	} {
		if errors.Is(err, final) {
			return false
		}
	}
	if _, fatal := errors.AsType[*worker.FatalError](err); fatal {
		return false
	}
	if errors.Is(err, ErrRolledBack) {
		return dialect == sqlfence.MySQL // there the ignored error was nearly always a deadlock, and elsewhere it can be any
	}
	if !a.called && sqlfence.IsReadOnly(err) { // the next connection may lead to a new primary
		return true
	}
	if class := dialect.Classify(err); class != sqlfence.Unclassified {
		return class != sqlfence.Refused
	}
	// A network error from the function may be that of a webhook, so only a failed rollback shows that the database's connection is
	// lost. Drivers also close it when the function's own timeout expires.
	return !a.called || (a.lostConnection && !errors.Is(err, context.DeadlineExceeded))
}
