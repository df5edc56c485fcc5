// Package postgres is the [dispatcher.Sink] for PostgreSQL. It maintains replicas of source tables in a database that many
// processes write to. It is meant for users who embed the node runtime: pass the result of [New] to the node as its sink.
//
// The package handles connections, the mapping of types and names, and SQL generation. It does not decide who may write:
// package fence/sqltoken checks the fencing token in the transaction of every write.
//
// The URI is postgres://USER@HOST:PORT/DATABASE. It accepts libpq's options (sslmode, sslrootcert, target_session_attrs,
// passfile and others), search_path, and ledger=true, which logs all accepted writes for auditing. URIs are replicated and
// displayed, so they must not contain a password. Use the password file of the agent's user (~/.pgpass, PGPASSFILE or
// passfile=) or PGPASSWORD.
//
// # Writes
//
// A batch commits atomically with its resume position and its ledger entry, and a schema change with its record. The lease
// is checked before the first statement and again just before the commit. After a writer's Close returns nil, none of its
// statements is running at the server or can reach it.
//
// A small batch takes two round trips: one pipeline that checks the token and the table's version and writes the rows, and
// the commit. The pages of a copy use COPY. If the server rejects either, the batch is written again with ordinary
// statements.
//
// # Types and schema changes
//
// Tables keep their schema and name, and columns keep built-in types. A domain over a built-in type becomes that type.
// Enums, composite types and extension types become text. Values are sent in the source's text format, many rows per
// statement. Only key columns are NOT NULL, and no column has a default.
//
// DDL is generated from the description of a change, and is not copied from the source. Some changes compute new values for
// existing rows, for example with now() or a sequence, which would give other results at the sink. With pgoutput, the table
// is then copied again. With wal2json, the change is rejected unless the table is empty, or the values come from an
// immutable USING expression. That is the only kind of expression from the source that the sink runs.
//
// # Limits
//
// The sink rejects a connection pooler, and new tables in a database whose encoding is neither UTF8 nor SQL_ASCII. Its
// sessions leave out every schema of the search path that another role controls; searchpath.go explains why.
package postgres
