package sqlfence

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

const (
	mysqlPrivilege = "CONNECTION_ADMIN (in MariaDB, CONNECTION ADMIN)"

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
		return otherSession(row, s.likelyLockers(ctx)), nil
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

func (s store) likelyLockers(ctx context.Context) string {
	oldest, _ := query(ctx, s.conn, mysqlOldestLockers, column[string]) // this needs the privilege PROCESS
	if len(oldest) == 0 {
		return "a session that is not a worker's, which an administrator can find in information_schema.innodb_trx"
	}
	return "a session that is not a worker's (the oldest with row locks: session " + strings.Join(oldest, ", ") + ")"
}
