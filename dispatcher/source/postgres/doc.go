// Package postgres is the source for a live PostgreSQL server. It streams the WAL, decoded by wal2json, over the replication
// protocol, and makes the initial copy of each table.
//
// The package handles connections, replication slots, snapshots and the catalog. It shares package internal/changelog with
// the file source, so both give a transaction the same changes and the same position: the end of its commit record.
//
// The URI is postgres://USER@HOST:PORT/DATABASE, with the driver's options for TLS and the password file. Add ddl=false for
// a server without the event trigger that logs schema changes.
//
// # Slots
//
// A slot cannot be rewound. Each changefeed therefore has one persistent slot, its anchor, which is never streamed from. The
// trigger dispatcher's reader advances it behind the changefeed's watermark; see [dispatcher.Releaser]. Readers stream from
// temporary copies, which the server drops when their session ends. If the watermark stalls, the server retains WAL until
// its disk fills or max_slot_wal_keep_size invalidates the slot. Dispatchers then stop with [ReasonSlotLost] instead of
// skipping changes.
//
// # Streams
//
// Each stream makes the server decode the whole WAL, so a changefeed's readers in one process share a stream and a buffer of
// its recent lines. A reader that falls behind the buffer opens another stream, which other lagging readers can share, and
// rejoins once it catches up. In steady state there is one session per changefeed and agent; at worst, one per lagging
// dispatcher.
//
// # Initial copies
//
// A start position of stage none means that the sink has none of the table. The reader copies the rows from a snapshot, then
// streams from the start position. Changes between the start and the snapshot arrive twice. They are applied in order, so
// the replica is consistent once it passes the snapshot; earlier sync points may contain newer rows of that table. The
// position does not advance until the whole span is copied. An interrupted copy restarts from the beginning, so span size
// bounds the cost of a crash. A copy blocks DDL on its table, and DDL between the start and the copy stops the dispatcher.
//
// # Invariants
//
// Positions are in commit order. No change is skipped: a table whose changes are not all logged (unlogged, partitioned, or
// REPLICA IDENTITY NOTHING) is rejected before it is read. The anchor is only advanced to positions below the watermark, and
// is the only slot that outlives a session.
package postgres
