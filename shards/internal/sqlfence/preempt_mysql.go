package sqlfence

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

const (
	mysqlPrivilege = "CONNECTION_ADMIN (in MariaDB, CONNECTION ADMIN)"

	mysqlReadMark = `SELECT backend, resume_ts FROM weir_shard_fence WHERE table_name = ${row} AND start_key = '' AND epoch = ${epoch}`

	mysqlOldestLockers = `SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_rows_locked > 0 ORDER BY trx_started LIMIT 3`
)

// preemptMySQL lets the server look up the lock's holder in the KILL statement. An id that was read earlier could by then belong to
// a connection that has returned to its pool.
func (s store) preemptMySQL(ctx context.Context, row Row) (Blocker, error) {
	name, token := MySQL.literal(row.Name), decimal(row.Token)
	var holders [slotCount]sql.Null[uint64]
	var fields []any
	for slot := range holders {
		fields = append(fields, &holders[slot])
	}
	if err := s.conn.QueryRowContext(ctx, "SELECT "+strings.Join(s.eachSlot("IS_USED_LOCK(${lock})", name, token), ", ")).Scan(fields...); err != nil {
		return Blocker{}, err
	}
	var blocker Blocker
	for slot, session := range holders {
		if session.Valid {
			blocker = killed(row, session.V, s.exec(ctx, mysqlTerminate, values{"lock": s.mysqlLock(name, token, slot)}))
		}
	}
	if blocker == (Blocker{}) {
		return s.preemptByMark(ctx, row)
	}
	return blocker, nil
}

func killed(row Row, session uint64, err error) Blocker {
	const unknownThread = 1094
	if number, _ := numberField(err, "Number"); number == unknownThread {
		err = nil
	}
	return staleSession(row, fmt.Sprint("session ", session), mysqlPrivilege, err)
}

// mark is what a transaction writes to its owner row.
type mark struct {
	session uint64
	nonce   string
}

// preemptByMark handles a transaction without the named lock, such as one of release 0.3.0. Its session id stays in the row after the
// commit, so only an uncommitted mark proves that this session is the holder.
func (s store) preemptByMark(ctx context.Context, row Row) (Blocker, error) {
	var marks [3]mark
	for i, isolation := range []string{"READ UNCOMMITTED", "READ COMMITTED", "READ UNCOMMITTED"} {
		if err := s.exec(ctx, "SET TRANSACTION ISOLATION LEVEL "+isolation, nil); err != nil { // for the next statement only
			return Blocker{}, err
		}
		statement := s.expand(mysqlReadMark, values{"row": MySQL.literal(row.Name), "epoch": decimal(row.Token)})
		found, err := query(ctx, s.conn, statement, func(m *mark) []any { return []any{&m.session, &m.nonce} })
		if err != nil {
			Discard(s.conn) // it may still have the isolation level
			return Blocker{}, err
		}
		if len(found) == 0 {
			return otherSession(row, "another worker's claim"), nil
		}
		marks[i] = found[0]
	}
	session := marks[0].session
	if marks[0] == marks[2] && marks[0] != marks[1] && session != 0 {
		return killed(row, session, s.exec(ctx, "KILL "+decimal(session), nil)), nil
	}
	if row.layout == unknownLayout && session != 0 {
		return otherSession(row, fmt.Sprintf("what is probably session %d of the earlier owner %s, which runs release 0.3.0", session, row.Worker)), nil
	}
	oldest, _ := query(ctx, s.conn, mysqlOldestLockers, column[string]) // this needs the privilege PROCESS
	if len(oldest) == 0 {
		return otherSession(row, "a session that is not a worker's, which an administrator can find in information_schema.innodb_trx"), nil
	}
	return otherSession(row, "a session that is not a worker's (the oldest with row locks: session "+strings.Join(oldest, ", ")+")"), nil
}
