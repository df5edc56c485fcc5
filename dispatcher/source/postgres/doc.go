// Package postgres is the source for a live PostgreSQL server. It streams the WAL over the replication protocol, and copies
// tables.
//
// The URI is postgres://USER@HOST:PORT/DATABASE, with libpq's options and:
//
//	plugin=pgoutput|wal2json  for a new changefeed; by default pgoutput if possible
//	ddl=true|recopy|false     schema changes come from the event triggers, cause a new copy, or are left to the user
//	new_tables=add|ignore     whether created tables join the changefeed
//	exclude=PATTERN           tables that do not join; repeatable
//	timeline=N                accept this timeline after a switchover
//
// # Slots
//
// A slot cannot be rewound. Each changefeed therefore has one persistent slot, its anchor, which is never streamed from. The
// trigger dispatcher's reader advances it behind the changefeed's watermark; see [dispatcher.Releaser]. Inspections advance
// an idle one (idleanchor.go). Readers stream from temporary copies, which the server drops when their session ends. If the watermark stalls, the server retains WAL until
// its disk fills or max_slot_wal_keep_size invalidates the slot. Dispatchers then stop with [ReasonSlotLost] instead of
// skipping changes.
//
// # Streams
//
// Each stream makes the server decode the whole WAL, so a changefeed's readers in one process share a stream and a buffer of
// its recent lines. The stream waits for its slowest reader within the limits of pace.go. A reader that falls behind the buffer
// opens another stream, which other lagging readers can share, and rejoins once it catches up.
// In steady state there is one stream per changefeed and agent, and never more than the limit of streamlimit.go. All other
// queries share the few connections of pool.go.
//
// # Messages
//
// The event triggers in sql/ announce schema changes as logical decoding messages. Any role can write such a message, so a stream
// passes on only those that Weir's functions have recorded (messages.go).
//
// # pgoutput
//
// Read tracked.go first. It assembles transactions from the messages of pgoutput.go, and keeps their rows in a spool until
// they commit. migration.go and diff.go turn the messages of sql/catalog.sql into one barrier per transaction. pages.go copies the
// gaps that the sink reports. Changes between the reader's position and a page arrive twice. They are applied in order, so the
// replica is consistent once it passes the last page; earlier sync points may contain newer rows of that table.
//
// # wal2json
//
// reader.go shares package internal/changelog with the file source, so both give a transaction the same changes and the same
// position: the end of its commit record. A start position of stage none copies the span from one snapshot (copy.go). An
// interrupted copy restarts from the beginning, and DDL between the start and the copy stops the dispatcher.
//
// # Invariants
//
// Positions are in commit order. No change is skipped silently: a table whose changes are not all logged is rejected before it
// is read. The anchor is only advanced to positions below the watermark, and is the only slot that outlives a session.
package postgres
