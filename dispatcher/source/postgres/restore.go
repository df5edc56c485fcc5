package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
)

// A server that is restored from a disk snapshot keeps its timeline and its slots, and writes other transactions at positions
// that the sink has passed. Once its WAL is as long as before, nothing in PostgreSQL tells it from a server that has only
// restarted. Weir therefore keeps a history of its own, and applies the rule of failover.go to it.
//
// An incarnation is the time from one start of the server to the next. The publication's note lists the incarnations, so the
// list goes back in time with the data. The first dispatcher or inspection that meets a new incarnation appends it, and notes
// what the server has kept of the previous one. A mark names the incarnation from which its span was read. The server has gone
// back if one of these holds:
//
//  1. The list lacks that incarnation. The snapshot is from before it began.
//  2. The WAL that was kept of it ends before the mark's horizon. A snapshot of a running server needs crash recovery, and the
//     position at which that ended is exact. After a clean start, the end of the WAL at the first contact serves as a bound.
//  3. The anchor was kept at a position before the restart_lsn in the mark. PostgreSQL writes a slot to disk whenever its
//     restart_lsn changes. This finds a snapshot that is older than the replay window, if rule 2 has lost its exact position
//     because the server has restarted again before the first contact.
//
// A restart or a crash meets none of these, because the sink depends only on flushed WAL (durable.go). The list is written before
// the anchor is advanced or anything is read, and an ended incarnation never changes, so the evidence outlasts any number of
// resumes and restarts. A virtual machine that returns to a snapshot of its memory has no new incarnation. Only checkStart can
// notice that.
//
// The rules can prove a loss, but not its absence. A restored server may outgrow the lost WAL and then restart or crash before the
// first contact, which replaces the position of rule 2. What remains is that it has been through crash recovery, because that resets
// its statistics and a clean restart does not. Nothing tells one recovery from two, so each puts the replicas in doubt until a
// reconciliation has had them verified. A promotion needs no such doubt, because its fork is exact.

// incarnation is an entry of the list.
type incarnation struct {
	// Started is the server's start time in Unix microseconds.
	Started uint64 `json:"started"`
	// End is at or after the end of the incarnation's WAL, and Anchor is the position that the anchor had afterwards. Both are
	// zero until it has ended, and Anchor also if the slot was missing.
	End    uint64 `json:"end,omitempty"`
	Anchor uint64 `json:"anchor,omitempty"`
	// Recovery is the End of the last earlier incarnation that a crash recovery may have followed, or 0.
	Recovery uint64 `json:"recovery,omitempty"`

	continuity
}

// continuity is what a clean restart keeps. Release 0.7.0 and earlier leave it zero.
type continuity struct {
	Timeline uint64 `json:"timeline,omitempty"`
	// StatsReset is the time since which the server has kept its statistics, in Unix microseconds.
	StatsReset uint64 `json:"stats_reset,omitempty"`
}

// mayHaveRecovered reports whether the server may have got from c to next through a crash recovery.
func (c continuity) mayHaveRecovered(next continuity) bool {
	promoted := c.Timeline != 0 && c.Timeline != next.Timeline
	return !promoted && c != next
}

// statsResetQuery takes the older of two times, so that an administrator can reset one of the views without causing a doubt.
const statsResetQuery = `SELECT (extract(epoch FROM least(b.stats_reset, a.stats_reset)) * 1e6)::bigint
	FROM pg_stat_bgwriter b, pg_stat_archiver a`

// readIncarnation returns the server's incarnation without its history.
func readIncarnation(ctx context.Context, conn *pgconn.PgConn) (incarnation, error) {
	server, err := identify(ctx, conn)
	if err != nil {
		return incarnation{}, err
	}
	row, err := singleRow(queryPrepared(ctx, conn, statsResetQuery))
	if err != nil {
		return incarnation{}, err
	}
	return incarnation{Started: server.started, Timeline: server.timeline, StatsReset: row.number(0)}, nil
}

// maxIncarnations bounds the list, from which the oldest entry is then removed.
const maxIncarnations = 100

// incarnations is the list, oldest first.
type incarnations []incarnation

func (list incarnations) endsWith(started uint64) bool {
	return len(list) > 0 && list[len(list)-1].Started == started
}

// last returns the zero incarnation if the list is empty.
func (list incarnations) last() incarnation {
	if len(list) == 0 {
		return incarnation{}
	}
	return list[len(list)-1]
}

// sinceRecovery returns the start times of the incarnations that no crash recovery has followed.
func (list incarnations) sinceRecovery() (started []uint64) {
	for _, e := range list {
		if e.Recovery == list.last().Recovery {
			started = append(started, e.Started)
		}
	}
	return started
}

// followedBy returns the list with the server's present incarnation. end and anchor are those of the previous one. If the list
// has the incarnation already, only its continuity is renewed: a server that has kept running has not been restored.
func (list incarnations) followedBy(now incarnation, end, anchor uint64) incarnations {
	now.Recovery = list.last().Recovery
	if list.endsWith(now.Started) {
		return append(slices.Clone(list[:len(list)-1]), now)
	}
	next := slices.Clone(list[max(0, len(list)+1-maxIncarnations):])
	if n := len(next); n > 0 {
		next[n-1].End, next[n-1].Anchor = end, anchor
		if next[n-1].mayHaveRecovered(now.continuity) {
			now.Recovery = end
		}
	}
	return append(next, now)
}

// loss says how the server shows that it has lost something that a mark depends on. It returns "" if it has not.
func (list incarnations) loss(m mark) string {
	i := slices.IndexFunc(list, func(e incarnation) bool { return e.Started == m.started })
	removed := len(list) == maxIncarnations && m.started < list[0].Started
	switch {
	case m.started == 0, removed: // the marks of release 0.6.0 and earlier name no incarnation
		return ""
	case i < 0:
		return "its data is from before the start of the server that the sink has followed"
	case list[i].End != 0 && list[i].End < m.horizon:
		return fmt.Sprintf("it has restarted with the WAL up to position %d, but the sink has been written up to %d", list[i].End, m.horizon)
	case list[i].Anchor != 0 && list[i].Anchor < m.retained:
		return fmt.Sprintf("it has restarted with the replication slot at position %d, which had been advanced to %d", list[i].Anchor, m.retained)
	default:
		return ""
	}
}

// keptQuery returns an incarnation's End and Anchor. If the last recovered record ends with its page, a position that was read
// from pg_current_wal_insert_lsn lies behind the next page's header, which has up to 40 bytes.
const keptQuery = `SELECT coalesce(
		recovered + CASE WHEN recovered % current_setting('wal_block_size')::int = 0 THEN 40 ELSE 0 END, pg_current_wal_insert_lsn() - '0/0'),
	(SELECT confirmed_flush_lsn - '0/0' FROM pg_replication_slots WHERE slot_name::text = $1)
	FROM (SELECT pg_last_wal_replay_lsn() - '0/0') AS server (recovered)`

// recordIncarnation returns the list of a publication's note, after appending the server's incarnation if that is new.
func recordIncarnation(ctx context.Context, conn *pgconn.PgConn, name string, note *publicationNote) (incarnations, error) {
	server, err := identify(ctx, conn)
	if err != nil || note.Incarnations.endsWith(server.started) {
		return note.Incarnations, err
	}
	now, err := readIncarnation(ctx, conn)
	if err != nil {
		return nil, err
	}
	return writeIncarnation(ctx, conn, name, now)
}

// recordUnmarked records the incarnation for a reader without a timeline, so that a reconciliation knows of each one that the sink
// has followed.
func recordUnmarked(ctx context.Context, conn *pgconn.PgConn, name string) error {
	note, err := readAnyNote(ctx, conn, name)
	if err == nil && note.exists() {
		_, err = recordIncarnation(ctx, conn, name, &note)
	}
	if mayNotWrite(err) {
		return nil
	}
	return err
}

func writeIncarnation(ctx context.Context, conn *pgconn.PgConn, name string, now incarnation) (incarnations, error) {
	kept, err := singleRow(queryParams(ctx, conn, keptQuery, name))
	if err != nil {
		return nil, err
	}
	var list incarnations
	err = commitNote(ctx, conn, name, func(note *publicationNote) {
		note.Incarnations = note.Incarnations.followedBy(now, kept.number(0), kept.number(1))
		list = note.Incarnations
	})
	return list, err
}

// recordIncarnation does not wait for a dispatcher to start, because the evidence of rules 2 and 3 fades while a changefeed is
// stopped. If the user may not change the note, the dispatchers report that.
func (in *inspector) recordIncarnation(ctx context.Context) error {
	note, err := readAnyNote(ctx, in.conn, in.Slot)
	if err != nil || !note.exists() {
		return err
	}
	server, err := identify(ctx, in.conn)
	if err != nil || server.system != note.System {
		return err
	}
	now, err := readIncarnation(ctx, in.conn)
	if last := note.Incarnations.last(); err == nil && (last.Started != now.Started || last.continuity != now.continuity) {
		_, err = writeIncarnation(ctx, in.conn, in.Slot, now)
	}
	if mayNotWrite(err) {
		return nil
	}
	return err
}

// noteWal2json gives a changefeed that reads wal2json an empty publication, whose note can hold the list. A user that may not
// create one keeps streaming without marks.
func noteWal2json(ctx context.Context, conn *pgconn.PgConn, name string) error {
	note, err := readAnyNote(ctx, conn, name)
	if err == nil && !note.exists() {
		err = writePublication(ctx, conn, name, 0, 0)
	}
	if mayNotWrite(err) {
		return nil
	}
	return err
}

func mayNotWrite(err error) bool { return hasCode(err, codeNoPrivilege) || hasCode(err, codeReadOnly) }

// noteRetained is called after the anchor has been advanced, and puts its restart_lsn into the later marks.
func (t *placementTimeline) noteRetained(ctx context.Context, conn *pgconn.PgConn, anchor string) error {
	rows, err := queryParams(ctx, conn, "SELECT coalesce(restart_lsn - '0/0', 0) FROM pg_replication_slots WHERE slot_name::text = $1", anchor)
	if err != nil || len(rows) == 0 {
		return err
	}
	retained, err := strconv.ParseUint(rows[0].at(0), 10, 64)
	if err == nil {
		raise(&t.retained, retained)
	}
	return err
}

// wentBack is the error for a mark that the server has lost. While the WAL is still too short, it has the reason of checkStart.
func (t *placementTimeline) wentBack(m mark, evidence string) *dispatcher.StopError {
	stop := t.loc.diverged("has gone back in time, as after a restore from a snapshot: %s", evidence)
	if m.horizon > t.end {
		stop.Reason = ReasonBeyondWAL
	}
	stop.NextStep = "save the rows that only the sink has, and then " + stop.NextStep
	return stop
}
