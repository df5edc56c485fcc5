package sqlfence

import "context"

const (
	postgresDescribe = `SELECT pid || ' (' || concat_ws(', ', 'user ' || usename, 'application ' || nullif(application_name, ''),
  'client ' || host(client_addr)) || ')'
FROM pg_stat_activity WHERE ${condition}`

	postgresIsRowLocker = `backend_xid = (SELECT xmax FROM weir_shard_fence WHERE table_name = ${row} LIMIT 1)`
)

// preemptPostgres names a transaction as well as its session, because a pooler passes the session on when the transaction ends. It also
// requires that the row still has the old token after the sessions were listed, so that none of them belongs to a later owner.
func (s store) preemptPostgres(ctx context.Context, row Row) (blocker Blocker, err error) {
	type session struct{ pid, transaction string }
	more := values{"row": PostgreSQL.literal(row.Name), "epoch": decimal(row.Token)}
	fenced, err := query(ctx, s.conn, s.expand(postgresFencedSessions, more), func(p *session) []any { return []any{&p.pid, &p.transaction} })
	if err != nil {
		return Blocker{}, err
	}
	if len(fenced) == 0 {
		return otherSession(row, s.describe(ctx, s.expand(postgresIsRowLocker, more))), nil
	}
	for _, holder := range fenced {
		more["pid"], more["transaction"] = holder.pid, PostgreSQL.literal(holder.transaction)
		blocker = staleSession(row, s.describe(ctx, "pid = "+holder.pid), "pg_signal_backend", s.exec(ctx, postgresTerminate, more))
	}
	return blocker, nil
}

func (s store) describe(ctx context.Context, condition string) string {
	sessions, _ := query(ctx, s.conn, s.expand(postgresDescribe, values{"condition": condition}), column[string]) // it only improves a message
	if len(sessions) == 0 {
		return "a session that an administrator can find in pg_locks or pg_prepared_xacts"
	}
	return "session " + sessions[0]
}
