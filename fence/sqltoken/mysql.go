package sqltoken

import (
	"context"
	"database/sql"
	"fmt"
	"time"
)

// MySQL returns the dialect of MariaDB 10.6+ and MySQL 8.0+. Open the pool through [Dialect.Connector], set Config.Lease and
// Config.GaveUp, and call [Prove] once per database before the first claim.
//
// A writer first stores its session id in its fence row, which locks the row exclusively. With a shared lock, InnoDB would
// deadlock when the writer updates its position while a claim is waiting. A blocked claim finds the session to terminate by
// a dirty read of that id. InnoDB's lock wait tables are unsuitable: they stop refreshing when polled often, as by many
// blocked claims.
//
// DDL commits implicitly, so neither Config.Prepare nor a guarded function may run it. Instead a sink takes GET_LOCK for its
// changefeed on a dedicated connection, checks the token and the barrier record under the guard, runs the DDL on that
// connection, and writes the record under the guard.
func MySQL() Dialect {
	return Dialect{
		Name:         "mysql",
		Begin:        "START TRANSACTION",
		Placeholder:  func(int) string { return "?" },
		ForUpdate:    "FOR UPDATE",
		ForShare:     "FOR UPDATE",
		InsertIgnore: "INSERT IGNORE INTO " + LockTable + " (table_name) VALUES (?)",
		Schema: []string{
			"CREATE TABLE IF NOT EXISTS " + LockTable +
				" (table_name VARCHAR(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL PRIMARY KEY) ENGINE = InnoDB ROW_FORMAT = DYNAMIC",
			"CREATE TABLE IF NOT EXISTS " + FenceTable + ` (
	table_name   VARCHAR(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
	start_key    VARBINARY(2000) NOT NULL,
	end_key      VARBINARY(2000),
	epoch        BIGINT NOT NULL,
	claim        BIGINT NOT NULL,
	cluster      TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
	changefeed   TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
	run          BIGINT NOT NULL,
	resume_ts    VARCHAR(20) NOT NULL,
	resume_stage SMALLINT NOT NULL,
	session      TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
	released     SMALLINT NOT NULL,
	backend      BIGINT UNSIGNED NOT NULL DEFAULT 0,
	PRIMARY KEY (table_name, start_key)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC`,
		},
		schemaOutsideTx: true, // DDL commits implicitly
		maxKey:          2000, // an index entry has at most 3072 bytes, and truncation is silent in some modes
		limits: limits{
			set: mysqlLimits,
			check: "SELECT (@@innodb_lock_wait_timeout > 30) + (@@lock_wait_timeout > 30)" +
				" /*M! + (@@max_statement_time = 0) + (@@idle_transaction_timeout = 0) */ /*!80001 + (@@wait_timeout > 30) */",
		},
		mark: "UPDATE " + FenceTable + " SET backend = CONNECTION_ID() WHERE table_name = ? AND start_key = ?",
		blocking: &blocking{
			session:   "CONNECTION_ID()",
			holders:   mysqlHolders,
			terminate: func(session int64) string { return fmt.Sprintf("KILL %d", session) },
			grant:     "GRANT CONNECTION ADMIN ON *.* TO the account of the sink (in MySQL the privilege is called CONNECTION_ADMIN)",
		},
	}
}

// mysqlLimits returns the statements that set a session's timeouts. Only MariaDB executes /*M! comments, and only MySQL 8
// /*!80001. MySQL has a timeout for idle connections, but none for idle transactions or write statements.
// The statement timeout is slightly longer than that of locks, so that the error tells a blocked statement from a slow one.
func mysqlLimits(lease time.Duration) []string {
	seconds := max(int64(lease/time.Second), 1)
	return []string{
		// Avoid gap locks, which would make adjacent ranges block each other.
		"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
		fmt.Sprintf("SET SESSION innodb_lock_wait_timeout = %[1]d, lock_wait_timeout = %[1]d"+
			" /*M! , max_statement_time = %[1]d.2, idle_transaction_timeout = %[1]d */ /*!80001 , wait_timeout = %[1]d */", seconds),
	}
}

// mysqlHolders reads the uncommitted session id in the fence row.
func mysqlHolders(ctx context.Context, conn *sql.Conn, w blockedClaim) ([]int64, error) {
	if _, err := conn.ExecContext(ctx, "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED"); err != nil { // next statement only
		return nil, err
	}
	return queryInts(ctx, conn, "SELECT backend FROM "+FenceTable+" WHERE table_name = ? AND start_key = ? AND backend > 0",
		w.table, []byte(w.start))
}
