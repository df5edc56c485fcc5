package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// findHolder is the next step for a lock whose holder is unknown.
const findHolder = "Find it at the sink with SHOW PROCESSLIST and SHOW ENGINE INNODB STATUS, and end it. " +
	"To name the session, Weir needs the PROCESS privilege and SELECT on performance_schema."

// These queries each return the id of one session, given that of the waiting one. Which of them work depends on the product,
// its configuration and the account's privileges.
const (
	mariadbRowLockHolder = `SELECT b.trx_mysql_thread_id FROM information_schema.INNODB_LOCK_WAITS
		JOIN information_schema.INNODB_TRX w ON w.trx_id = requesting_trx_id JOIN information_schema.INNODB_TRX b ON b.trx_id = blocking_trx_id
		WHERE w.trx_mysql_thread_id = %d AND b.trx_rows_locked > 0 ORDER BY b.trx_state = 'LOCK WAIT', b.trx_started LIMIT 1`
	mysqlRowLockHolder = `SELECT b.trx_mysql_thread_id FROM performance_schema.data_lock_waits
		JOIN information_schema.INNODB_TRX w ON w.trx_id = REQUESTING_ENGINE_TRANSACTION_ID
		JOIN information_schema.INNODB_TRX b ON b.trx_id = BLOCKING_ENGINE_TRANSACTION_ID
		WHERE w.trx_mysql_thread_id = %d ORDER BY b.trx_state = 'LOCK WAIT', b.trx_started LIMIT 1`
	// The locks of ordinary readers and writers block only a request for an exclusive lock.
	metadataLockHolder = `SELECT bt.PROCESSLIST_ID FROM performance_schema.metadata_locks w
		JOIN performance_schema.metadata_locks b USING (OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME)
		JOIN performance_schema.threads wt ON wt.THREAD_ID = w.OWNER_THREAD_ID JOIN performance_schema.threads bt ON bt.THREAD_ID = b.OWNER_THREAD_ID
		WHERE wt.PROCESSLIST_ID = %d AND w.LOCK_STATUS = 'PENDING' AND b.LOCK_STATUS = 'GRANTED' AND bt.PROCESSLIST_ID <> wt.PROCESSLIST_ID
			AND (w.LOCK_TYPE = 'EXCLUSIVE' OR b.LOCK_TYPE NOT IN ('SHARED_READ', 'SHARED_WRITE'))
		ORDER BY bt.PROCESSLIST_TIME DESC LIMIT 1`
	oldestTransaction = `SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX
		WHERE trx_mysql_thread_id NOT IN (0, %d) ORDER BY trx_started LIMIT 1`
)

// These queries describe a session.
const (
	// Every account can read the state of its own sessions.
	waitsForMetadataLock = "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = %d AND STATE LIKE 'Waiting for %%lock'"
	sessionUser          = "SELECT USER FROM information_schema.PROCESSLIST WHERE ID = %d"
	sessionProgram       = `SELECT COALESCE(ATTR_VALUE, '') FROM performance_schema.session_connect_attrs
		WHERE PROCESSLIST_ID = %d AND ATTR_NAME = 'program_name' LIMIT 1`
	// InnoDB prints times in the time zone of the server's host.
	transactionAge = `SELECT GREATEST(1, TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(NOW(), '+00:00', 'SYSTEM')))
		FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = %d LIMIT 1`
)

// Blocker implements [replica.Session].
func (s *session) Blocker(ctx context.Context, other replica.Session) (*replica.Blocker, error) {
	waiter, ok := other.(*session)
	if !ok {
		return nil, fmt.Errorf("%v does not belong to this server", other)
	}
	q := lockQueries{session: s}
	b := &replica.Blocker{NextStep: findHolder}
	if q.number(ctx, waitsForMetadataLock, waiter.id) == 0 {
		b.Session = max(q.number(ctx, mariadbRowLockHolder, waiter.id), q.number(ctx, mysqlRowLockHolder, waiter.id))
		if b.Session == 0 {
			return nil, q.err
		}
	} else {
		b.Session = q.number(ctx, metadataLockHolder, waiter.id)
	}
	if b.Session == 0 { // by default, MariaDB does not record who holds a metadata lock
		b.Session, b.Guessed = q.number(ctx, oldestTransaction, waiter.id), true
		if q.number(ctx, waitsForMetadataLock, waiter.id) == 0 { // the wait has ended between the queries
			return nil, q.err
		}
	}
	if b.Session == 0 {
		return b, q.err
	}
	b.User = q.text(ctx, sessionUser, b.Session)
	b.Application = replica.Clip(q.text(ctx, sessionProgram, b.Session))
	b.Age = time.Duration(q.number(ctx, transactionAge, b.Session)) * time.Second
	b.NextStep, b.Statement = replica.EndTransaction, fmt.Sprintf("KILL %d", b.Session)
	if b.Guessed {
		b.Statement = "" // the session may be innocent
		b.NextStep = "End that transaction if it has used the table. Otherwise, find the holder at the sink with SHOW PROCESSLIST."
	}
	return b, q.err
}

// lockQueries runs queries that the server may reject. A query without a result yields the zero value.
type lockQueries struct {
	session *session
	err     error // the first failure of the connection
}

func (q *lockQueries) text(ctx context.Context, query string, id int64) string {
	s := q.session
	if q.err != nil || slices.Contains(s.rejected, query) {
		return ""
	}
	row, err := s.row(ctx, fmt.Sprintf(query, id))
	if _, rejected := errors.AsType[*mysql.MySQLError](err); rejected {
		s.rejected = append(s.rejected, query)
	} else if !errors.Is(err, io.EOF) {
		q.err = err
	}
	return strings.Join(row, "")
}

func (q *lockQueries) number(ctx context.Context, query string, id int64) int64 {
	n, _ := strconv.ParseInt(q.text(ctx, query, id), 10, 64) // no result gives 0
	return n
}
