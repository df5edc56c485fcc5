// Package wal2json is the [dispatcher.Source] for files in wal2json format version 2. It is meant for users who embed the
// node runtime: pass the result of [New] to the node as its source. The URI is wal2json:PATH, with ?follow=true for a file
// that is still growing.
//
// Each line is a JSON object, and a transaction is a B line, its rows and a C line. The plug-in must run with
// format-version=2, include-lsn, include-transaction, include-types and include-pk.
//
// The package reads plain or gzip files, and can follow a plain file as it grows. It delivers the row changes of one span,
// and schema changes. It must not depend on sinks or ownership, and leaves SQL parsing to package dispatcher/schema.
//
// # Positions
//
// A transaction's ts is the nextlsn of its B line, and its rows have that ts with the stage rows.
//
// Schema changes are T lines (truncates) and messages with the prefix ddl. A transaction is split after each schema change,
// into at most 24 parts. The last part has the transaction's ts, and each earlier part has one less than the next. A part's
// schema change has the part's ts with the stage ddl. The split depends only on the log, so all readers agree on each
// position. The T lines of one statement count as one schema change, and so do consecutive duplicates of a message.
//
// # Invariants
//
//   - No part of a transaction is delivered before its C line is read, and positions strictly increase.
//   - The changes delivered after a position do not depend on where the reader started.
//   - Values are lossless; numbers keep their decimal text.
//   - Only blank lines and transactions resent after a reconnect are skipped. A malformed or unsupported line stops the
//     dispatcher with the file, line, byte offset and last good position.
//
// # Limits of the format
//
//   - An update omits unchanged TOAST values. A primary key update becomes a delete and an insert, so it needs every column,
//     from the line itself or from REPLICA IDENTITY FULL. Otherwise the dispatcher stops.
//   - A table's columns are inferred from its latest insert and the schema changes since, following renames backwards.
//   - The plug-in logs NaN and infinities as null. In a primary key that stops the dispatcher, because the row cannot be
//     identified. In other columns it is indistinguishable from a real null.
//   - A non-transactional DDL message stops the dispatchers that it affects.
package wal2json
