package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// A promoted standby has the old primary's WAL up to some position, the fork, and continues from there on a new timeline. A
// changefeed may follow it if the sink reflects nothing beyond the fork. Otherwise the sink has changes that the source has
// lost, and its positions would skip the new transactions that reuse them.
//
// A span's resume position does not decide that. Pages, lookups and repairs query the table as it is now, which is later than
// the position. A skip can rest on a schema change or a copy request that lies ahead in the WAL. And a merge keeps only the
// lowest position of its inputs. Each fence row therefore also has a mark: a timeline, and a position called the horizon.
//
// The invariant is: all that the sink has of a span comes from the WAL that leads to the mark's timeline, up to the later of
// the resume position and the horizon. These rules maintain it:
//
//  1. A placement reads from one server. It identifies that server before its claim, and uses no session that has reached
//     another (identity.go). Streams are shared only among placements that are bound to the same server.
//  2. A query raises the horizon to the end of the WAL, as read after its snapshot, before its result can commit at the sink.
//     A skip does the same. The mark commits in the same transaction as the rows.
//  3. A claim examines each fence row that it replaces, after the row's owner has been fenced. The mark must name the server's
//     timeline, or an ancestor that the server left no earlier than the row's position and horizon. The WAL up to there is
//     the same on both timelines, so the invariant holds for the new mark, whose horizon covers all the replaced rows.
//     Otherwise the claim changes nothing and fails.
//
// Schema changes and sync points are covered because their participants store the barrier's ts before it is written. A renamed
// table starts with a new fence row, so its first claim applies rule 3 to the rows of its former name as well.
//
// Spans need no agreement about the failover. If one goes on reading the old primary, its marks keep the old timeline, and its
// next claim finds out. That no change is missing is checked as always: the new server must have the anchor, at or before the
// span's position.
//
// None of this depends on the server's configuration, or on which standby is promoted. standbys.go only makes rule 3 succeed,
// by waiting for the synchronized standbys. A timeline's number and its fork do not identify its WAL if the server is restored
// from a disk snapshot, or if two standbys are promoted at the same position. restore.go covers those cases.

// mark is the content of a fence row's mark.
type mark struct {
	timeline

	horizon uint64
	// started names the server's incarnation, and retained is a restart_lsn that the anchor has had, or 0; see restore.go.
	started, retained uint64
}

// markFormat has the fields of a mark in their order. Release 0.6.0 and earlier write and read only the first three.
const markFormat = "%d/%d/%d/%d/%d"

func parseMark(text string) (m mark, ok bool) {
	n, err := fmt.Sscanf(text, markFormat, &m.number, &m.began, &m.horizon, &m.started, &m.retained)
	return m, err == nil || (n == 3 && strings.Count(text, "/") == 2)
}

// placementTimeline implements [dispatcher.Timeline].
type placementTimeline struct {
	loc               *location // bound to the server
	history           *timelineHistory
	incarnations      incarnations
	horizon, retained atomic.Uint64
	began             atomic.Uint64 // see Source.startOf

	// note and end, the end of the WAL when the placement started, stand in for the mark that releases 0.1.0 and 0.2.0 omit.
	note publicationNote
	end  uint64
}

// Timeline implements [dispatcher.CopySource]. It returns nil if the changefeed has no publication.
func (s *Source) Timeline(ctx context.Context, spec dispatcher.SourceSpec) (dispatcher.Timeline, error) {
	loc, err := s.locate(&spec)
	if err != nil {
		return nil, err
	}
	t := &placementTimeline{loc: &loc}
	t.began.Store(s.logicalClock.now())
	name := SlotName(spec.Cluster, spec.Changefeed)
	var server serverIdentity
	err = loc.query(ctx, "identify the server", func(conn *pgconn.PgConn) (err error) {
		t.note, err = readAnyNote(ctx, conn, name)
		if err != nil || !t.note.exists() {
			return err
		}
		server, err = identify(ctx, conn)
		if err != nil {
			return err
		}
		return t.begin(ctx, conn, name, server, spec.Start)
	})
	if err != nil || !t.note.exists() {
		return nil, err
	}
	loc.server = server
	t.history, err = s.historyOf(ctx, &loc)
	if err != nil {
		return nil, err
	}
	return t, loc.awaitStart(ctx, spec.Start, t.end)
}

// begin does what must precede the placement's claim at the server.
func (t *placementTimeline) begin(ctx context.Context, conn *pgconn.PgConn, name string, server serverIdentity, start fsm.Position) (err error) {
	if err := t.loc.checkSystem(server, &t.note); err != nil {
		return err
	}
	t.end, err = walEnd(ctx, conn)
	if err != nil {
		return err
	}
	t.incarnations, err = recordIncarnation(ctx, conn, name, &t.note)
	if err != nil || !isCopyStart(start) || walNeeded(start) > t.end {
		return err
	}
	// The claim stores this position, and a crash must not leave the WAL shorter.
	return awaitFlush(ctx, conn, pglogrepl.LSN(walNeeded(start)).String())
}

// Mark implements [dispatcher.Timeline].
func (t *placementTimeline) Mark() string {
	return fmt.Sprintf(markFormat, t.history.current.number, t.history.current.began, t.horizon.Load(), t.loc.server.started, t.retained.Load())
}

// Inherit implements [dispatcher.Timeline].
func (t *placementTimeline) Inherit(text string, resume fsm.Position) error {
	if text == "" {
		raise(&t.horizon, t.end)
		return t.loc.checkUnmarked(t.loc.server, &t.note)
	}
	written, ok := parseMark(text)
	if !ok {
		return t.loc.diverged("cannot be compared with the sink, whose fence row has the invalid mark %q", text)
	}
	written.horizon = max(written.horizon, walNeeded(resume))
	current := t.history.current
	switch fork, isAncestor := t.history.forks[written.timeline]; {
	case written.timeline == current:
		if evidence := t.incarnations.loss(written); evidence != "" {
			return t.wentBack(written, evidence)
		}
		raise(&t.horizon, written.horizon)
		raise(&t.retained, written.retained)
		return nil
	case isAncestor && written.horizon <= fork: // a standby's copy of the anchor may lag, so retained says nothing about it
		raise(&t.horizon, written.horizon)
		return nil
	case isAncestor:
		return t.loc.diverged("has failed over and left timeline %d at position %d, but the sink has been written up to %d",
			written.number, fork, written.horizon)
	case written.number > current.number:
		return &dispatcher.StopError{
			Reason: ReasonDiverged, MayHeal: true,
			Text: fmt.Sprintf("%s is on timeline %d, but the sink has followed a failover to timeline %d",
				t.loc.describe(), current.number, written.number),
			NextStep: fmt.Sprintf("if this is the former primary, shut it down; if it is to be the source again, pause the changefeed and %s",
				t.loc.recopyRemedy()),
		}
	default:
		return t.loc.diverged("does not descend from the server that the sink has followed, whose timeline %d began at position %d",
			written.number, written.began)
	}
}

// raise sets a position, unless that would lower it.
func raise(position *atomic.Uint64, to uint64) {
	for {
		old := position.Load()
		if to <= old || position.CompareAndSwap(old, to) {
			return
		}
	}
}

// recordAlignment is the alignment of WAL records.
const recordAlignment = 8

// walNeeded returns how much WAL a position depends on. It removes the 1 that copyFrom adds. The ts of a transaction or a
// barrier stays inside its commit record, and a fork never lies inside a record.
func walNeeded(at fsm.Position) uint64 { return at.TS - at.TS%recordAlignment }

func (l *location) diverged(format string, args ...any) *dispatcher.StopError {
	return &dispatcher.StopError{
		Reason:   ReasonDiverged,
		Text:     fmt.Sprintf("%s %s", l.describe(), fmt.Sprintf(format, args...)),
		NextStep: l.recopyRemedy(),
	}
}

// checkSystem rejects a server that is not a physical copy of the one on which the publication was created.
func (l *location) checkSystem(server serverIdentity, note *publicationNote) error {
	if server.system == note.System {
		return nil
	}
	stop := l.diverged("is system %s, but the changefeed began on system %s", server.system, note.System)
	stop.NextStep += "; after pg_upgrade, the copy can be avoided: see docs/replication/source-problems.md#upgrade-a-postgresql-source"
	return stop
}

// checkUnmarked is the rule for a sink without marks. Nothing can be proven about it, so the server must be on the changefeed's
// first timeline, or on one that the user has accepted.
func (l *location) checkUnmarked(server serverIdentity, note *publicationNote) error {
	number := strconv.FormatUint(server.timeline, 10)
	if number == note.Timeline || number == l.timeline {
		return nil
	}
	stop := l.diverged("has failed over from timeline %s to %s, and the sink does not record how far it has followed the old one",
		note.Timeline, number)
	stop.NextStep += "; only if the standby had all of the old primary's WAL, add timeline=" + number +
		" to the source URI with weir changefeed update and resume instead"
	return stop
}

// dependOn is called before the sink gets anything that a query has read from the WAL up to end, which must be flushed. The
// horizon rises only after the wait, because a concurrent write could otherwise store a horizon that the standbys lack.
func (a *tableAccess) dependOn(ctx context.Context, end uint64) error {
	err := a.upstream.standbys.await(ctx, end, &a.wait)
	if err == nil && a.timeline != nil {
		raise(&a.timeline.horizon, end)
	}
	return err
}

// dependOnAll is dependOn for the whole current WAL.
func (a *tableAccess) dependOnAll(ctx context.Context) error {
	end, err := a.upstream.loc.flushAll(ctx)
	if err != nil {
		return err
	}
	return a.dependOn(ctx, end)
}

// Next returns the next transaction, once the synchronized standbys have it; see [dispatcher.Reader].
func (r *trackedReader) Next(ctx context.Context) (tx dispatcher.Transaction, err error) {
	if r.unreplicated != nil {
		tx, r.unreplicated = *r.unreplicated, nil
	} else {
		tx, err = r.nextAtPrimary(ctx)
	}
	if _, skips := errors.AsType[*dispatcher.TableError](err); skips {
		if err := r.access.dependOnAll(ctx); err != nil {
			return dispatcher.Transaction{}, err
		}
	}
	if err != nil {
		return tx, err
	}
	// A transaction's position lies inside its commit record. The standbys need the whole record, which r.read has passed.
	if err := r.upstream.standbys.await(ctx, walNeeded(r.read.Max(tx.Position)), &r.access.wait); err != nil {
		r.unreplicated = new(tx)
		return dispatcher.Transaction{}, err
	}
	return tx, nil
}
