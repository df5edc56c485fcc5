package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Config configures a Source.
type Config struct {
	// Timers creates the timers for periodic work; [clock.SystemTimers] if nil.
	Timers clock.Timers
	// KeepBytes bounds the buffer of recent changes through which a changefeed's readers share a stream; [DefaultKeepBytes]
	// if zero. A reader that falls behind the buffer uses another stream until it catches up.
	KeepBytes int
	// MaxRowBytes bounds a row as the server prints it, which takes two bytes for each byte of a bytea;
	// [DefaultMaxRowBytes] if zero. A larger row is not read into memory, and fails with [ReasonRowTooLarge].
	MaxRowBytes int
	// SpoolDir holds large transactions until they are written; [os.TempDir] if empty.
	SpoolDir string
	// ReplayWindow is how long the anchor retains the WAL of changes that are at the sink, so that they can be written again if
	// the sink loses them. With zero it is released at once.
	ReplayWindow time.Duration
}

// The defaults of Config.
const (
	DefaultKeepBytes   = 32 << 20
	DefaultMaxRowBytes = 512 << 20
)

// Source reads PostgreSQL servers. It implements [dispatcher.Source] and is safe for concurrent use.
type Source struct {
	cfg             Config
	regroupInterval time.Duration // statusInterval, except in tests
	logicalClock    logicalClock

	mu        sync.Mutex
	upstreams map[upstreamKey]*upstream
	groups    map[string]*sharingGroup // by connection identity and server
	histories map[serverIdentity]*cachedHistory
}

type upstreamKey struct {
	uri, anchor, plugin string
	server              serverIdentity
}

var (
	_ dispatcher.Source     = (*Source)(nil)
	_ dispatcher.CopySource = (*Source)(nil)
)

// New returns a source. Connections are opened with the first reader of a changefeed and closed with the last.
func New(cfg Config) (*Source, error) {
	if cfg.Timers == nil {
		cfg.Timers = clock.SystemTimers{}
	}
	if cfg.KeepBytes < 0 || cfg.MaxRowBytes < 0 || cfg.ReplayWindow < 0 {
		return nil, errors.New("postgres: Config.KeepBytes, Config.MaxRowBytes or Config.ReplayWindow is negative")
	}
	cfg.KeepBytes = cmp.Or(cfg.KeepBytes, DefaultKeepBytes)
	cfg.MaxRowBytes = cmp.Or(cfg.MaxRowBytes, DefaultMaxRowBytes)
	return &Source{
		cfg: cfg, regroupInterval: statusInterval, upstreams: make(map[upstreamKey]*upstream), groups: make(map[string]*sharingGroup),
		histories: make(map[serverIdentity]*cachedHistory),
	}, nil
}

// locate returns the location that a dispatcher reads. It is bound to the server of the placement's timeline, if there is one.
func (s *Source) locate(spec *dispatcher.SourceSpec) (location, error) {
	loc, err := parseURI(spec.URI)
	loc.maxRow, loc.changefeed = s.cfg.MaxRowBytes, spec.Changefeed
	if t, ok := spec.Timeline.(*placementTimeline); ok {
		loc.server = t.loc.server
	} else {
		loc.unmarked = true
	}
	return loc, err
}

// withAnchor runs fn with a connection that holds the shared lock on the changefeed's anchor. fn gets the anchor's name and its
// slot, which is zero if it does not exist. If another dispatcher is creating the anchor, withAnchor waits for it first. That wait
// runs as slow work, and so does an fn that will have to create the anchor itself.
func (s *Source) withAnchor(
	ctx context.Context, spec *dispatcher.SourceSpec, fn func(loc *location, conn *pgconn.PgConn, anchor string, slot Slot) error,
) error {
	loc, err := s.locate(spec)
	if err != nil {
		return err
	}
	if spec.Cluster == "" || spec.Changefeed == "" {
		return errors.New("postgres: a reader needs the names of its cluster and its changefeed")
	}
	anchor := SlotName(spec.Cluster, spec.Changefeed)
	action := "prepare replication slot " + anchor
	lock := func(conn *pgconn.PgConn) error { return lockSlot(ctx, conn, anchor, lockShared, leaseOf(spec.Lease)) }
	mustWait := false
	err = loc.withConn(ctx, action, func(conn *pgconn.PgConn) error {
		if err := lock(conn); err != nil {
			return err
		}
		slot, exists, err := findSlot(ctx, conn, anchor)
		mustWait = slot.isBeingCreated() || (!exists && needsInitialCopy(spec))
		if err != nil || mustWait {
			return err
		}
		return fn(&loc, conn, anchor, slot)
	})
	if err != nil || !mustWait {
		return err
	}
	// The creation of the anchor waits for the transactions that are open at the source.
	return loc.withSlowConn(ctx, action, func(conn *pgconn.PgConn) error {
		if err := lock(conn); err != nil {
			return err
		}
		slot, _, err := awaitSlot(ctx, conn, anchor)
		if err != nil {
			return err
		}
		return fn(&loc, conn, anchor, slot)
	})
}

// TracksCopies reports whether the changefeed reads pgoutput at spec.Start; see [dispatcher.CopySource]. It creates a missing
// anchor for an initial copy.
func (s *Source) TracksCopies(ctx context.Context, spec dispatcher.SourceSpec) (tracks bool, err error) {
	err = s.withAnchor(ctx, &spec, func(loc *location, conn *pgconn.PgConn, anchor string, slot Slot) (err error) {
		if slot.Name == "" && needsInitialCopy(&spec) {
			err = loc.checkStart(ctx, conn, spec.Start)
			if err == nil {
				slot, _, err = loc.establish(ctx, conn, anchor, &Setup{})
			}
		}
		if err == nil && slot.plugin == wal2json {
			err = noteWal2json(ctx, conn, anchor)
		}
		if err != nil {
			return err
		}
		from, err := pgoutputFrom(ctx, conn, &slot)
		tracks = spec.Start.TS >= from
		return err
	})
	return tracks, err
}

// Open starts reading at spec.Start; see [dispatcher.Source]. With wal2json, a start of stage none begins with an initial
// copy, unless the sink is already past it.
func (s *Source) Open(ctx context.Context, spec dispatcher.SourceSpec) (r dispatcher.Reader, err error) {
	err = s.withAnchor(ctx, &spec, func(loc *location, conn *pgconn.PgConn, anchor string, found Slot) error {
		if spec.Tracked != nil { // check this first, because a failover also causes the other errors
			if _, err := loc.checkPublication(ctx, conn, anchor); err != nil {
				return err
			}
		}
		slot, err := prepare(ctx, conn, loc, &spec, anchor, found)
		if err == nil && loc.unmarked {
			err = recordUnmarked(ctx, conn, anchor)
		}
		if err != nil {
			return err
		}
		from, err := pgoutputFrom(ctx, conn, &slot)
		switch {
		case err != nil:
		case spec.Tracked != nil:
			r, err = s.openTracked(ctx, conn, loc, spec, &slot)
		case spec.Start.TS >= from:
			err = loc.needsTracking()
		default:
			r, err = s.openWal2json(ctx, conn, loc, spec, &slot, from)
		}
		return err
	})
	return r, err
}

// needsTracking is the error for a reader of pgoutput that is opened without its gaps.
func (l *location) needsTracking() error {
	return &dispatcher.StopError{
		Reason: ReasonNeedsPgoutput, MayHeal: true,
		Text:     fmt.Sprintf("%s: the changefeed reads pgoutput, and its reader was opened without SourceSpec.Tracked", l.describe()),
		NextStep: "set it, or let a wrapper of the source implement dispatcher.CopySource",
	}
}

// openWal2json returns a reader that ends at the position until.
func (s *Source) openWal2json(
	ctx context.Context, conn *pgconn.PgConn, loc *location, spec dispatcher.SourceSpec, slot *Slot, until uint64,
) (_ dispatcher.Reader, err error) {
	if until == never && loc.needsPgoutput() {
		return nil, loc.needsMigration("the source URI's options need")
	}
	missing := false
	if spec.Trigger {
		err = loc.checkTrigger(ctx, conn, wal2json)
	} else {
		missing, err = loc.checkTable(ctx, conn, &spec)
	}
	if err != nil {
		return nil, err
	}
	r := &reader{source: s, upstream: s.acquireUpstream(*loc, slot.Name, wal2json), spec: spec, until: until}
	r.timeline, _ = spec.Timeline.(*placementTimeline)
	r.missing.Store(missing)
	r.copying = !spec.Trigger && needsInitialCopy(&spec)
	r.assembler = changelog.NewAssembler(spec, r)
	if needsInitialCopy(&spec) && spec.Start.TS <= slot.Confirmed.TS {
		// The anchor may be newer than the start of the copy. The first position that the sink stores must not be before
		// the anchor, or a restart from that position would find its WAL missing.
		r.assembler.AdvanceTo(copyFrom(slot.Confirmed.TS).TS)
	}
	return r, nil
}

// needsInitialCopy reports whether the reader starts with the initial copy, and so needs no WAL from before the anchor.
func needsInitialCopy(spec *dispatcher.SourceSpec) bool {
	return spec.Start.Stage == fsm.StageNone && !spec.Start.Less(spec.Written)
}

// leaseOf returns a Confirm that succeeds while the node's lease is valid. During that time the dispatcher cannot have been
// removed, so the cleanup that drops its changefeed's slot has not begun.
func leaseOf(lease dispatcher.Lease) Confirm {
	if lease == nil {
		return nil
	}
	return func(ctx context.Context) error {
		_, err := lease.WaitOpen(ctx)
		return err
	}
}

// prepare returns the anchor after checking that it retains the WAL from the start position on. An initial copy needs no
// earlier WAL, so for one of those a missing anchor is created.
func prepare(ctx context.Context, conn *pgconn.PgConn, loc *location, spec *dispatcher.SourceSpec, anchor string, slot Slot) (Slot, error) {
	exists := slot.Name != ""
	if exists || needsInitialCopy(spec) { // otherwise the lost slot is the cause to report
		if err := loc.checkStart(ctx, conn, spec.Start.Max(spec.Written)); err != nil {
			return Slot{}, err
		}
	}
	var err error
	if !exists && needsInitialCopy(spec) {
		if loc.plugin != wal2json { // TracksCopies creates the anchor for pgoutput
			return slot, loc.needsTracking()
		}
		slot, _, err = ensureAnchor(ctx, conn, anchor, wal2json)
		exists = true
	}
	switch {
	case err != nil:
		return slot, loc.translateError("prepare replication slot "+anchor, err)
	case !exists:
		return slot, loc.slotLost(anchor, "no longer exists")
	case slot.Status == slotLost:
		return slot, loc.slotLost(anchor, invalidation(ctx, conn, anchor))
	case (spec.Replay || !needsInitialCopy(spec)) && spec.Start.Less(changelog.EventAt(slot.Confirmed.TS)):
		return slot, &dispatcher.GapError{
			Earliest: changelog.EventAt(slot.Confirmed.TS),
			Err:      loc.slotLost(anchor, fmt.Sprintf("begins at %v, after position %v", slot.Confirmed, spec.Start.Max(spec.Written))),
		}
	case spec.Tracked == nil && spec.Written.Stage == fsm.StageNone && spec.Start.Less(spec.Written):
		return slot, loc.stopAt(&changelog.Problem{
			Reason: ReasonCopyOutdated,
			Text: fmt.Sprintf("the sink has an unfinished copy of table %v that began at %v, after position %v",
				spec.Table, spec.Written, spec.Start),
			NextStep: "run weir table drop, drop the table at the sink, and run weir table add",
		})
	default:
		return slot, nil
	}
}

// checkTable rejects a table whose changes are not all logged. A missing table is accepted, because the WAL may still have
// changes for it.
func (l *location) checkTable(ctx context.Context, conn *pgconn.PgConn, spec *dispatcher.SourceSpec) (missing bool, err error) {
	t, err := readTable(ctx, conn, spec.Table.Ref())
	if err != nil {
		return false, l.translateError("read the catalog", err)
	}
	if t == nil {
		return true, nil
	}
	if p := t.check(); p != nil {
		return false, l.stopAt(p)
	}
	return false, l.checkWal2jsonMoney(ctx, conn, t, spec.Money)
}

// acquireUpstream returns a reference to the state that a changefeed's readers share.
func (s *Source) acquireUpstream(loc location, anchor, plugin string) *upstream {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := upstreamKey{loc.uri, anchor, plugin, loc.server}
	u := s.upstreams[key]
	if u == nil {
		u = newUpstream(loc, anchor, plugin, s.cfg)
		s.upstreams[key] = u
		s.enterGroup(u)
	}
	u.users++
	return u
}

func (s *Source) releaseUpstream(u *upstream) {
	s.mu.Lock()
	u.users--
	last := u.users == 0
	if last {
		delete(s.upstreams, upstreamKey{u.loc.uri, u.anchor, u.plugin, u.loc.server})
	}
	s.mu.Unlock()
	if last {
		s.leaveGroup(u)
		u.pool.close()
	}
}
