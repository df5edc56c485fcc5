package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Config is what the source needs from outside.
type Config struct {
	// Timers makes the timers of what is done now and then; [clock.SystemTimers] if nil.
	Timers clock.Timers
	// KeepBytes bounds the newest changes that are kept in memory for the readers of one changefeed, so that they share one
	// stream of the server; [DefaultKeepBytes] if zero. A reader that falls further behind the others gets a stream of its
	// own until it has caught up.
	KeepBytes int
}

// DefaultKeepBytes is the default of Config.KeepBytes.
const DefaultKeepBytes = 32 << 20

// Source reads PostgreSQL servers. It implements [dispatcher.Source] and is safe for concurrent use.
type Source struct {
	cfg Config

	mu        sync.Mutex
	upstreams map[upstreamKey]*upstream
}

type upstreamKey struct{ uri, anchor string }

var _ dispatcher.Source = (*Source)(nil)

// New returns a source. Connections are opened with the first reader of a changefeed and closed with the last.
func New(cfg Config) (*Source, error) {
	if cfg.Timers == nil {
		cfg.Timers = clock.SystemTimers{}
	}
	if cfg.KeepBytes < 0 {
		return nil, errors.New("postgres: Config.KeepBytes is negative")
	}
	cfg.KeepBytes = cmp.Or(cfg.KeepBytes, DefaultKeepBytes)
	return &Source{cfg: cfg, upstreams: make(map[upstreamKey]*upstream)}, nil
}

// Open starts reading at spec.Start; see [dispatcher.Source]. A start of stage none begins with the rows that the table
// has, unless the sink is beyond it.
func (s *Source) Open(ctx context.Context, spec dispatcher.SourceSpec) (dispatcher.Reader, error) {
	loc, err := parseURI(spec.URI)
	if err != nil {
		return nil, err
	}
	if spec.Cluster == "" || spec.Changefeed == "" {
		return nil, errors.New("postgres: a reader needs the names of its cluster and its changefeed")
	}
	anchor := SlotName(spec.Cluster, spec.Changefeed)
	conn, err := loc.connect(ctx, false)
	if err != nil {
		return nil, err
	}
	defer hangUp(conn)
	if err := lockSlot(ctx, conn, anchor, lockShared, leaseOf(spec.Lease)); err != nil {
		return nil, loc.explain("lock replication slot "+anchor, err)
	}
	slot, err := prepare(ctx, conn, &loc, &spec, anchor)
	if err != nil {
		return nil, err
	}
	missing := false
	if spec.Trigger {
		err = loc.checkTrigger(ctx, conn)
	} else {
		missing, err = loc.checkTable(ctx, conn, spec.Table.Ref())
	}
	if err != nil {
		return nil, err
	}
	r := &reader{source: s, upstream: s.use(loc, anchor), spec: spec}
	r.missing.Store(missing)
	r.copying = !spec.Trigger && fresh(&spec)
	r.made = changelog.NewAssembler(spec, r)
	if fresh(&spec) && spec.Start.TS <= slot.Confirmed.TS {
		// The first position written must lie within the slot, or a restart would find a gap.
		r.made.Passed(copyFrom(slot.Confirmed.TS).TS)
	}
	return r, nil
}

// fresh reports whether the reader starts with the initial copy, and so needs no log from before the anchor.
func fresh(spec *dispatcher.SourceSpec) bool {
	return spec.Start.Stage == fsm.StageNone && !spec.Start.Less(spec.Written)
}

// leaseOf confirms while the lease is valid. Until then the dispatcher exists, so its changefeed's cleanup has not begun.
func leaseOf(lease dispatcher.Lease) Confirm {
	if lease == nil {
		return nil
	}
	return func(ctx context.Context) error {
		_, err := lease.WaitOpen(ctx)
		return err
	}
}

// prepare checks that the anchor holds the WAL from the start on, and creates it for an initial copy.
func prepare(ctx context.Context, conn *pgconn.PgConn, loc *location, spec *dispatcher.SourceSpec, anchor string) (Slot, error) {
	slot, there, err := findSlot(ctx, conn, anchor)
	if err == nil && (there || fresh(spec)) { // otherwise the lost slot is the cause to report
		if err := loc.checkStart(ctx, conn, spec.Start.Max(spec.Written)); err != nil {
			return Slot{}, err
		}
	}
	if !there && err == nil && fresh(spec) {
		slot, _, err = ensureAnchor(ctx, conn, anchor)
		there = true
	}
	switch {
	case err != nil:
		return slot, loc.explain("prepare replication slot "+anchor, err)
	case !there:
		return slot, loc.slotLost(anchor, "does not exist any more")
	case slot.Status == slotLost:
		return slot, loc.slotLost(anchor, "has lost its log, which grew beyond max_slot_wal_keep_size")
	case !fresh(spec) && spec.Start.Less(changelog.EventAt(slot.Confirmed.TS)):
		return slot, &dispatcher.GapError{
			Earliest: changelog.EventAt(slot.Confirmed.TS),
			Err:      loc.slotLost(anchor, fmt.Sprintf("begins at %v, after position %v", slot.Confirmed, spec.Start.Max(spec.Written))),
		}
	case spec.Written.Stage == fsm.StageNone && spec.Start.Less(spec.Written):
		return slot, loc.stopAt(&changelog.Problem{Reason: ReasonCopyOutdated, Text: fmt.Sprintf(
			"the sink has an unfinished copy of table %v that began at %v, after position %v; run weir table drop, drop the table at the sink, and run weir table add",
			spec.Table, spec.Written, spec.Start)})
	default:
		return slot, nil
	}
}

// checkTrigger refuses a database that does not tell its schema changes.
func (l *location) checkTrigger(ctx context.Context, conn *pgconn.PgConn) error {
	if !l.ddl {
		return nil
	}
	installed, err := triggerInstalled(ctx, conn)
	if err != nil {
		return l.explain("look for the event trigger", err)
	}
	if !installed {
		return &dispatcher.StopError{Reason: ReasonNoEventTrigger, MayHeal: true, Text: l.place() +
			" does not tell its schema changes, since the event trigger is missing or switched off: install it as an administrator with weir source install, " +
			"or write ddl=false into the URI and change schemas at both sides by hand"}
	}
	return nil
}

// checkTable refuses a table whose changes are not all in the log. One that is gone may still have some there.
func (l *location) checkTable(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef) (missing bool, err error) {
	t, err := readTable(ctx, conn, name)
	if err != nil {
		return false, l.explain("read the catalog", err)
	}
	if t == nil {
		return true, nil
	}
	if p := t.check(); p != nil {
		return false, l.stopAt(p)
	}
	return false, nil
}

// use adds a reader to what is shared for its changefeed.
func (s *Source) use(loc location, anchor string) *upstream {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := upstreamKey{loc.uri, anchor}
	u := s.upstreams[key]
	if u == nil {
		u = newUpstream(loc, anchor, s.cfg)
		s.upstreams[key] = u
	}
	u.users++
	return u
}

func (s *Source) leave(u *upstream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u.users--; u.users == 0 {
		delete(s.upstreams, upstreamKey{u.loc.uri, u.anchor})
	}
}
