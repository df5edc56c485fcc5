// Package mysql is the [dispatcher.Sink] for MySQL 8 and MariaDB. It maintains replicas of source tables in a database that
// many processes write to. It is meant for users who embed the node runtime: pass the result of [New] to the node as its
// sink.
//
// The package handles connections, type mapping and SQL generation. It does not decide ownership: package fence/sqltoken
// checks the fencing token in the transaction of every row write.
//
// The URI is mysql://USER@HOST:PORT/DATABASE. Its options are tls (true, false, verify-ca, skip-verify or preferred),
// ssl-ca, ssl-cert, ssl-key, option-file, and ledger=true, which logs all accepted writes for auditing. URIs are replicated
// and displayed, so they must not contain a password. Use the group "client" in the option file of the agent's user
// (~/.my.cnf), or MYSQL_PWD.
//
// A batch, its resume position and its ledger entry commit atomically. The lease is checked before the first statement and
// again just before the commit. After Close returns nil, none of the writer's statements is running at the server.
//
// # Schema changes
//
// DDL commits implicitly, so it cannot run in the transaction that checks the token. A session-level lock (GET_LOCK)
// serializes a changefeed's schema changes instead. Under the lock, the writer checks its token, journals the change in
// weir_ddl_begun, applies it, and records it in weir_ddl. A successor waits for the lock, and kills the holder's session if
// that does not finish in time.
//
// If the successor finds a journaled change from wal2json, it completes the remaining statements. For one from pgoutput, it
// gives the tables their final names and copies them again.
//
// The lock is local to one server. In a multi-primary cluster (Galera, Group Replication), all agents must connect to the
// same one.
//
// # Types
//
//	source                               sink                  limits
//	smallint, integer, bigint, oid       SMALLINT to BIGINT
//	numeric(p,s) up to (65,30)           DECIMAL(p,s)
//	other numeric                        DECIMAL(65,30)        more digits, NaN and infinity are rejected
//	real, double precision               DOUBLE                NaN and infinity are rejected
//	boolean                              BOOLEAN (0 and 1)
//	date, time, timestamp                DATE, TIME(6), DATETIME(6)   infinity and years BC are rejected
//	timestamp with time zone             DATETIME(6) in UTC    the same
//	bytea                                LONGBLOB, in a key VARBINARY
//	varchar(n), char(n), uuid, enums     VARCHAR               LONGTEXT above 768 characters, or if the row is too wide
//	a domain                             as its base type
//	everything else                      LONGTEXT, in a key VARCHAR, compared by bytes
//
// Each column's comment records its source type. Table public.x becomes x, and other.x becomes `other.x`. Only key columns
// are NOT NULL, and no column has a default.
package mysql
