// Package postgres is the PostgreSQL sink. It maintains table replicas in a database that many processes write to.
//
// The package handles connections, the mapping of types and names, and SQL generation. It does not decide ownership: package
// fence/sqltoken checks the fencing token in the transaction of every write.
//
// The URI is postgres://USER@HOST:PORT/DATABASE. It accepts libpq-style options (sslmode, sslrootcert, target_session_attrs,
// passfile, search_path and others) and ledger=true, which logs all accepted writes for auditing. URIs are replicated and
// displayed, so they must not contain a password. Use the password file of the agent's user (~/.pgpass, PGPASSFILE or
// passfile=) or PGPASSWORD.
//
// A batch, its resume position and its ledger entry commit atomically, as do a schema change and its record. The lease is
// checked before the first statement and again just before the commit. After Close returns nil, none of the writer's
// statements is running at the server or can reach it.
//
// A small batch takes two round trips: one pipeline that checks the token and the table's version and writes the rows, and the
// commit (pipeline.go). The pages of a copy use COPY (load.go). If the server rejects either, the batch is written again with
// ordinary statements.
//
// Tables keep their schema and name, and columns keep built-in types. Enums, domains and extension types become text. Values
// are sent in the source's text format, many rows per statement. Only key columns are NOT NULL, and no column has a default.
//
// DDL is generated from the parsed change, not copied from the source. The exception is the USING expression of ALTER ...
// TYPE, which is run if it is immutable. A change that could compute different values than at the source (now(), a sequence)
// is rejected unless the table is empty. A migration runs no SQL text from the source, and copies such a table again.
//
// A session's search path has pg_catalog and those configured schemas that no other role controls (searchpath.go). Statements
// do not depend on the latter: they name the schemas of the metadata tables (metadata.go) and of key operators (keyorder.go).
//
// A connection pooler is rejected, and so are new tables in a database whose encoding is neither UTF8 nor SQL_ASCII.
package postgres
