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

// Config configures a Source.
type Config struct {
	// Timers creates the timers for periodic work; [clock.SystemTimers] if nil.
	Timers clock.Timers
	// KeepBytes bounds the buffer of recent changes through which a changefeed's readers share a stream; [DefaultKeepBytes]
	// if zero. A reader that falls behind the buffer uses another stream until it catches up.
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

// Open starts reading at spec.Start; see [dispatcher.Source]. A start of stage none begins with an initial copy, unless the
// sink is already past it.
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
	defer closeConn(conn)
	if err := lockSlot(ctx, conn, anchor, lockShared, leaseOf(spec.Lease)); err != nil {
		return nil, loc.translateError("lock replication slot "+anchor, err)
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
	r := &reader{source: s, upstream: s.acquireUpstream(loc, anchor), spec: spec}
	r.missing.Store(missing)
	r.copying = !spec.Trigger && needsInitialCopy(&spec)
	r.assembler = changelog.NewAssembler(spec, r)
	if needsInitialCopy(&spec) && spec.Start.TS <= slot.Confirmed.TS {
		// The first position written must lie within the slot, or a restart would find a gap.
		r.assembler.AdvanceTo(copyFrom(slot.Confirmed.TS).TS)
	}
	return r, nil
}

// needsInitialCopy reports whether the reader starts with the initial copy, and so needs no WAL from before the anchor.
func needsInitialCopy(spec *dispatcher.SourceSpec) bool {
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
	slot, exists, err := findSlot(ctx, conn, anchor)
	if err == nil && (exists || needsInitialCopy(spec)) { // otherwise the lost slot is the cause to report
		if err := loc.checkStart(ctx, conn, spec.Start.Max(spec.Written)); err != nil {
			return Slot{}, err
		}
	}
	if !exists && err == nil && needsInitialCopy(spec) {
		slot, _, err = ensureAnchor(ctx, conn, anchor)
		exists = true
	}
	switch {
	case err != nil:
		return slot, loc.translateError("prepare replication slot "+anchor, err)
	case !exists:
		return slot, loc.slotLost(anchor, "no longer exists")
	case slot.Status == slotLost:
		return slot, loc.slotLost(anchor, "has lost its WAL, which grew beyond max_slot_wal_keep_size")
	case !needsInitialCopy(spec) && spec.Start.Less(changelog.EventAt(slot.Confirmed.TS)):
		return slot, &dispatcher.GapError{
			Earliest: changelog.EventAt(slot.Confirmed.TS),
			Err:      loc.slotLost(anchor, fmt.Sprintf("begins at %v, after position %v", slot.Confirmed, spec.Start.Max(spec.Written))),
		}
	case spec.Written.Stage == fsm.StageNone && spec.Start.Less(spec.Written):
		return slot, loc.stopAt(&changelog.Problem{Reason: ReasonCopyOutdated, Text: fmt.Sprintf(
			"the sink has an unfinished copy of table %v that began at %v, after position %v; "+
				"run weir table drop, drop the table at the sink, and run weir table add",
			spec.Table, spec.Written, spec.Start)})
	default:
		return slot, nil
	}
}

// checkTrigger rejects a database without the event trigger, unless the URI has ddl=false.
func (l *location) checkTrigger(ctx context.Context, conn *pgconn.PgConn) error {
	if !l.ddl {
		return nil
	}
	installed, err := triggerInstalled(ctx, conn)
	if err != nil {
		return l.translateError("look for the event trigger", err)
	}
	if !installed {
		return &dispatcher.StopError{Reason: ReasonNoEventTrigger, MayHeal: true, Text: l.describe() +
			" does not log schema changes because the event trigger is missing or disabled: " +
			"install it as an administrator with weir source install, " +
			"or add ddl=false to the URI and apply schema changes to the sink manually"}
	}
	return nil
}

// checkTable rejects a table whose changes are not all logged. A missing table is accepted, because the WAL may still have
// changes for it.
func (l *location) checkTable(ctx context.Context, conn *pgconn.PgConn, name fsm.TableRef) (missing bool, err error) {
	t, err := readTable(ctx, conn, name)
	if err != nil {
		return false, l.translateError("read the catalog", err)
	}
	if t == nil {
		return true, nil
	}
	if p := t.check(); p != nil {
		return false, l.stopAt(p)
	}
	return false, nil
}

// acquireUpstream returns a reference to the state that a changefeed's readers share.
func (s *Source) acquireUpstream(loc location, anchor string) *upstream {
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

func (s *Source) releaseUpstream(u *upstream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u.users--; u.users == 0 {
		delete(s.upstreams, upstreamKey{u.loc.uri, u.anchor})
	}
}
