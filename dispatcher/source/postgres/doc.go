// Package postgres is the [dispatcher.Source] for a live PostgreSQL server. It streams the WAL over the replication
// protocol, and copies tables.
//
// This package is meant for users who embed the node runtime. Such a program needs [New], and also [Install] and
// [CreateTrackedSlot] or [Begin] if it prepares the source itself. Most other functions serve the tasks of weir agent.
//
// The URI is postgres://USER@HOST:PORT/DATABASE, with libpq's options and:
//
//	plugin=pgoutput|wal2json  for a new changefeed; by default pgoutput
//	ddl=true|recopy|false     schema changes come from the event triggers, cause a new copy, or are left to the user
//	new_tables=add|ignore     whether created tables join the changefeed
//	exclude=PATTERN           tables that do not join; repeatable
//	timeline=N                accept this timeline after a switchover, if the sink stores no marks
//	trust_until=N             accept the schema changes up to this position that cannot be checked
//
// # Terms
//
// A ts is the WAL offset in an [fsm.Position]. A changefeed's anchor is its one persistent replication slot. "The trigger"
// is the dispatcher that reads a changefeed's schema changes; it is unrelated to the event triggers, which are PostgreSQL
// objects that [Install] creates. A gap is a key range that the sink records as incomplete, and a reader is tracked if it
// is given its span's gaps; see [dispatcher.Tracked].
//
// # Invariants
//
//   - Positions are in commit order.
//   - No change is skipped silently. A table whose changes are not all logged is rejected before it is read, and a reader
//     whose WAL is gone stops with [ReasonSlotLost].
//   - The anchor is advanced only to positions below the changefeed's watermark. It is the only slot that outlives a
//     session.
//   - Nothing reaches the sink that a crash of the source could undo, or that its synchronized standbys lack.
//
// # Reading order
//
// Each of these files opens with an explanation of its protocol.
//
//  1. slot.go: the anchor and its temporary copies. slotlock.go fences their creation and removal.
//  2. stream.go: the output of a logical decoding session, which a changefeed's readers share. pace.go, streamlimit.go and
//     idle.go bound its cost. sharedsession.go and sharinggroup.go let one session serve several changefeeds.
//  3. tracked.go: the reader for pgoutput, which assembles transactions and barriers.
//  4. install.go and migration.go: how event triggers log schema changes, and how those become barriers. messages.go
//     rejects forged ones.
//  5. pages.go: the resumable copy. live.go and durable.go make it safe to query a table that is ahead of the stream.
//  6. inspect.go: the periodic check of the anchor, the publication and the event triggers.
//  7. failover.go: when a changefeed may follow a promoted standby. standbys.go waits for standbys, so that it may.
//     restore.go notices a server that has gone back in time.
//  8. reader.go and copy.go: the reader and the copy for wal2json.
//
// All queries outside the streams share the few connections of pool.go.
package postgres
