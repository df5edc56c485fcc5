package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// findHolder is the next step for a lock whose holder is unknown.
const findHolder = "Find it in pg_stat_activity at the sink, and end it."

// blockerQuery follows the waits of session $1 to a session that is not itself waiting. pg_blocking_pids also returns the
// sessions that are merely ahead in the lock's queue, and ending one of those would not help. It returns 0 for a prepared
// transaction. Every role can read a session's user and application, but its transaction's start needs pg_read_all_stats.
const blockerQuery = `WITH RECURSIVE chain (pid) AS (
	SELECT unnest(pg_blocking_pids($1)) UNION SELECT unnest(pg_blocking_pids(pid)) FROM chain WHERE pid <> 0)
SELECT pid, coalesce(usename::text, ''), coalesce(nullif(application_name, ''), nullif(backend_type, 'client backend'), ''),
	coalesce(ceil(extract(epoch FROM now() - xact_start)), 0)::bigint,
	coalesce(usename = session_user AND application_name = current_setting('application_name') AND state = 'active', false),
	coalesce((SELECT relnamespace::regnamespace::text || '.' || quote_ident(relname) FROM pg_locks l JOIN pg_class c ON c.oid = relation
		WHERE l.pid = $1 AND (NOT granted OR locktype = 'tuple') AND relkind IN ('r', 'p') LIMIT 1), '')
FROM chain LEFT JOIN pg_stat_activity USING (pid) WHERE pid = 0 OR cardinality(pg_blocking_pids(pid)) = 0
ORDER BY xact_start, pid LIMIT 1`

// Blocker implements [replica.Session].
func (s *session) Blocker(ctx context.Context, other replica.Session) (*replica.Blocker, error) {
	waiter, ok := other.(*session)
	if !ok {
		return nil, fmt.Errorf("%v does not belong to this server", other)
	}
	waiting, err := s.catchWaiting(ctx, waiter)
	if err != nil || !waiting {
		return nil, err
	}
	var (
		b       replica.Blocker
		seconds int64
		isAgent bool
	)
	err = s.Conn.Conn().QueryRow(ctx, blockerQuery, int64(waiter.pid)).Scan(&b.Session, &b.User, &b.Application, &seconds, &isAgent, &b.Table)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, err
	case b.Session == 0:
		b.NextStep = "Find it in pg_prepared_xacts at the sink, and end it with COMMIT PREPARED or ROLLBACK PREPARED."
	case isAgent:
		b.NextStep = "Wait: that session belongs to a Weir agent, and is still working."
	default:
		b.NextStep, b.Statement = replica.EndTransaction, fmt.Sprintf("SELECT pg_terminate_backend(%d)", b.Session)
	}
	b.Age = time.Duration(seconds) * time.Second
	return &b, nil
}

// catchWaiting reports whether a session is waiting for a lock. This is cheaper than pg_blocking_pids, which locks the server's
// whole lock table. A session in retryLocks pauses most of the time, so catchWaiting polls it until its next attempt.
func (s *session) catchWaiting(ctx context.Context, waiter *session) (bool, error) {
	const maxPolls = 25 // of 30 ms each, which outlasts one pause
	conn := s.Conn.Conn()
	for poll := range maxPolls {
		var waiting, pausing bool
		err := conn.QueryRow(ctx, `SELECT coalesce(bool_or(wait_event_type = 'Lock'), false), coalesce(bool_or(query = $3), false)
			FROM pg_stat_activity WHERE pid = $1 AND backend_start::text = $2`,
			int64(waiter.pid), waiter.started, pauseBetweenAttempts).Scan(&waiting, &pausing)
		if err != nil || waiting || (poll == 0 && !pausing) {
			return waiting, err
		}
		if _, err := conn.Exec(ctx, "SELECT pg_sleep(0.03)"); err != nil {
			return false, err
		}
	}
	return false, nil
}
