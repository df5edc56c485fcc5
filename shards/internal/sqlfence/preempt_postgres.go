package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// postgresRowLockers finds the sessions that have locked a row without the advisory lock of a fenced transaction.
//
// The row's xmax is either the id of the one locking transaction, or that of a multixact that lists several. SQL cannot tell which, so
// the query tries both. The last column is true for a session that has done nothing to the fence tables but lock rows of this one, like
// a transaction of release 0.3.0 and unlike any claim.
const postgresRowLockers = `WITH locked AS (
  SELECT f.xmax AS id, f.tableoid AS fence, mxid_age(f.xmax) BETWEEN 1 AND mxid_age(c.relminmxid) AS maybe_multi
  FROM weir_shard_fence f JOIN pg_class c ON c.oid = f.tableoid WHERE f.table_name = ${row}
), lockers AS (
  SELECT id, false AS multi FROM locked
  UNION ALL SELECT m.xid, true FROM locked, pg_get_multixact_members(CASE WHEN maybe_multi THEN id END) m
), locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted AND pid IS NOT NULL AND mode <> 'SIReadLock')
SELECT t.pid, t.virtualtransaction, multi, bool_and(r.relation = fence AND r.mode IN ('AccessShareLock', 'RowShareLock'))
FROM locked, lockers, locks t, locks r
WHERE t.transactionid = lockers.id AND t.mode = 'ExclusiveLock' AND r.pid = t.pid
  AND r.relation IN (fence, to_regclass('weir_shard_fence_lock')::oid)
GROUP BY 1, 2, 3`

const postgresDescribe = `SELECT concat_ws(', ', 'user ' || usename, 'application ' || nullif(application_name, ''), 'client ' || host(client_addr))
FROM pg_stat_activity WHERE pid = ${pid}`

type postgresSession struct {
	pid         uint64
	transaction string

	// Only postgresRowLockers returns the following.
	viaMultixact   bool // it was found by reading xmax as the id of a multixact, and not of a transaction
	onlyLockedRows bool // it has not written to the fence's tables, so it is no claim
}

// preemptPostgres names a transaction as well as its session, because a pooler passes the session on when the transaction ends. It also
// requires that the row still has the old token after the sessions were listed, so that none of them belongs to a later owner.
func (s store) preemptPostgres(ctx context.Context, row Row) (Blocker, error) {
	sessions, fenced, err := s.postgresHolders(ctx, row)
	if err != nil {
		return Blocker{}, err
	}
	blocker := otherSession(row, "a prepared transaction, or one that has just ended")
	for _, session := range sessions {
		more := values{
			"row": PostgreSQL.literal(row.Name), "epoch": decimal(row.Token),
			"pid": decimal(session.pid), "transaction": PostgreSQL.literal(session.transaction),
		}
		var details string
		if err := s.conn.QueryRowContext(ctx, s.expand(postgresDescribe, more)).Scan(&details); err != nil && !errors.Is(err, sql.ErrNoRows) {
			return Blocker{}, err
		}
		name := fmt.Sprintf("session %d (%s)", session.pid, details)
		if !fenced {
			return otherSession(row, name), nil
		}
		blocker = staleSession(row, name, "pg_signal_backend", s.exec(ctx, postgresTerminate, more))
	}
	return blocker, nil
}

// postgresHolders returns sessions that hold the row, and whether they are fenced transactions, which alone may be terminated.
func (s store) postgresHolders(ctx context.Context, row Row) (sessions []postgresSession, fenced bool, err error) {
	more := values{"row": PostgreSQL.literal(row.Name)}
	sessions, err = query(ctx, s.conn, s.expand(postgresFencedSessions, more), func(p *postgresSession) []any {
		return []any{&p.pid, &p.transaction}
	})
	if err != nil || len(sessions) > 0 {
		return sessions, true, err
	}
	sessions, err = query(ctx, s.conn, s.expand(postgresRowLockers, more), func(p *postgresSession) []any {
		return []any{&p.pid, &p.transaction, &p.viaMultixact, &p.onlyLockedRows}
	})
	return sessions, fencedByRelease030(row, sessions), err
}

// fencedByRelease030 reports whether a row's lockers are all transactions of release 0.3.0. Those take no advisory lock, so they can
// be recognized only by ruling out everything else.
func fencedByRelease030(row Row, lockers []postgresSession) bool {
	if row.layout != unknownLayout {
		return false // a later release owns the row, so the lockers are not its owner's transactions
	}
	for _, locker := range lockers {
		if !locker.onlyLockedRows {
			return false
		}
		if locker.viaMultixact != lockers[0].viaMultixact {
			// Both readings of xmax match running transactions. One match is a coincidence, which ends with that transaction.
			return false
		}
	}
	return true
}
