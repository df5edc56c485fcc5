package sqltoken

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"time"
)

// PostgreSQL returns the PostgreSQL dialect. Open the pool through [Dialect.Connector], set Config.Lease, and call [Prove]
// once per database before the first claim.
//
// A writer reads its fence row FOR SHARE. FOR KEY SHARE is too weak: it does not block an update of the token, so a stale
// owner could commit after the claim.
//
// DDL may run in a guarded transaction. Since it may outlast a lease, the sink precedes it with SET LOCAL statement_timeout
// = 0. A claim can still terminate that session.
func PostgreSQL() Dialect {
	return Dialect{
		Name: "postgresql",
		// With a snapshot per statement, a claim that waited for a writer sees that writer's commit.
		Begin:        "BEGIN ISOLATION LEVEL READ COMMITTED",
		Placeholder:  func(n int) string { return "$" + strconv.Itoa(n) },
		ForUpdate:    "FOR UPDATE",
		ForShare:     "FOR SHARE",
		InsertIgnore: "INSERT INTO " + LockTable + " (table_name) VALUES ($1) ON CONFLICT DO NOTHING",
		Schema: []string{
			"CREATE TABLE IF NOT EXISTS " + LockTable + ` (table_name TEXT COLLATE "C" NOT NULL PRIMARY KEY)`,
			"CREATE TABLE IF NOT EXISTS " + FenceTable + ` (
	table_name   TEXT COLLATE "C" NOT NULL,
	start_key    BYTEA NOT NULL,
	end_key      BYTEA,
	epoch        BIGINT NOT NULL,
	claim        BIGINT NOT NULL,
	cluster      TEXT NOT NULL,
	changefeed   TEXT NOT NULL,
	run          BIGINT NOT NULL,
	resume_ts    TEXT NOT NULL,
	resume_stage SMALLINT NOT NULL,
	session      TEXT NOT NULL,
	released     SMALLINT NOT NULL,
	PRIMARY KEY (table_name, start_key)
)`,
		},
		schemaOutsideTx: true, // concurrent CREATE TABLE IF NOT EXISTS fails in one of the transactions
		maxKey:          2000, // an index entry has at most 2704 bytes
		// The statement must fail unless it has updated the row. Plain SQL cannot raise an error, so it casts a message to a
		// number.
		advance: "WITH own AS (UPDATE " + FenceTable + ` SET resume_ts = $6::text, resume_stage = $7, session = $8
	WHERE table_name = $1 AND start_key = $2 AND coalesce(end_key, '') = $3 AND epoch = $4 AND claim = $5 AND released = 0
		AND resume_ts = $9 AND resume_stage = $10 AND session = $11
		AND (resume_ts::numeric, resume_stage) <= ($6::text::numeric, $7) RETURNING 1)
SELECT CASE count(*) WHEN 1 THEN '0' ELSE 'the fence row has changed; Weir rejects the write' END::int FROM own`,
		limits: limits{
			set: func(lease time.Duration) []string {
				ms := max(lease.Milliseconds(), 1)
				// The lock timeout is slightly shorter than the statement timeout, so that a blocked statement and a slow one
				// fail with different errors.
				return []string{fmt.Sprintf("SELECT set_config('statement_timeout', '%[1]d', false), set_config('lock_timeout', '%[2]d', false), "+
					"set_config('idle_in_transaction_session_timeout', '%[1]d', false)", ms, ms-ms/10)}
			},
			check: "SELECT count(*) FROM pg_settings WHERE setting = '0' AND " +
				"name IN ('statement_timeout', 'lock_timeout', 'idle_in_transaction_session_timeout')",
		},
		blocking: &blocking{
			session: "pg_backend_pid()",
			holders: func(ctx context.Context, conn *sql.Conn, w blockedClaim) ([]int64, error) {
				return queryInts(ctx, conn, "SELECT pid FROM unnest(pg_blocking_pids($1)) AS pid WHERE pid > 0", w.session)
			},
			terminate: func(session int64) string { return fmt.Sprintf("SELECT pg_terminate_backend(%d)", session) },
			grant:     "GRANT pg_signal_backend TO the account of the sink",
		},
	}
}
