package postgres

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// From version 17 on, the setting synchronized_standby_slots names the standbys that logical replication must not overtake.
// PostgreSQL enforces that only for the stream of a failover slot. Readers stream from temporary slots, which cannot be failover
// slots, and also query tables. They therefore wait for those standbys themselves, by the same measure as the server: the
// restart_lsn of a physical slot is the position up to which its standby has flushed the WAL.
//
// Progress without rows waits too. A position beyond the fork would skip the new primary's first transactions.
const (
	// failoverVersion is the first major version with failover slots.
	failoverVersion = 17
	// settingInterval is how long readers rely on having found the setting empty.
	settingInterval = 2 * time.Second
	// startPatience is how long a starting dispatcher waits for the standbys. It can report the cause only by failing.
	startPatience = 5 * time.Second
)

// slowestStandbyQuery counts a slot that is missing or invalidated as having no WAL, because the server waits for it too.
const slowestStandbyQuery = `SELECT name, coalesce(restart_lsn - '0/0', 0)
	FROM string_to_table(translate(lower(current_setting('synchronized_standby_slots')), E' \t\n"', ''), ',') AS name
	LEFT JOIN pg_replication_slots ON slot_name::text = name AND slot_type = 'physical' ORDER BY 2 LIMIT 1`

// standbyProgress is a sample of the synchronized standby that is furthest behind.
type standbyProgress struct {
	slot    string
	flushed uint64 // never, if there is no synchronized standby
	taken   time.Time
}

func slowestStandby(ctx context.Context, conn *pgconn.PgConn) (standbyProgress, error) {
	p := standbyProgress{flushed: never, taken: clock.Wall()}
	if serverVersion(conn) < failoverVersion {
		return p, nil
	}
	rows, err := queryPrepared(ctx, conn, slowestStandbyQuery)
	if err != nil || len(rows) == 0 {
		return p, err
	}
	p.slot = rows[0].at(0)
	p.flushed, err = strconv.ParseUint(rows[0].at(1), 10, 64)
	return p, err
}

// standbyGate lets a changefeed's readers share the queries with which they wait for the synchronized standbys.
type standbyGate struct {
	loc         *location
	turn        semaphore // serializes the queries
	latest      atomic.Pointer[standbyProgress]
	unsupported atomic.Bool // the server is older than failoverVersion
}

func newStandbyGate(loc *location) *standbyGate {
	g := &standbyGate{loc: loc, turn: make(semaphore, 1)}
	g.latest.Store(&standbyProgress{})
	return g
}

// await returns once the synchronized standbys have flushed the WAL up to end. While it waits, since has the time at which it
// began. The caller must not hold a connection of the pool.
func (g *standbyGate) await(ctx context.Context, end uint64, since *atomic.Pointer[time.Time]) error {
	p := g.latest.Load()
	if g.unsupported.Load() || (end <= p.flushed && (p.flushed != never || clock.Wall().Sub(p.taken) < settingInterval)) {
		return nil
	}
	defer since.Store(nil)
	began := clock.Wall()
	for pause := time.Millisecond; ; pause = min(2*pause, maxPoll) {
		var err error
		p, err = g.sampleAfter(ctx, p)
		if err != nil || end <= p.flushed {
			return err
		}
		since.Store(&began)
		if err := clock.Sleep(ctx, clock.SystemTimers{}, pause); err != nil {
			return err
		}
	}
}

// sampleAfter returns a newer sample than old. It takes one unless another reader has done so.
func (g *standbyGate) sampleAfter(ctx context.Context, old *standbyProgress) (*standbyProgress, error) {
	if err := g.turn.acquire(ctx); err != nil {
		return nil, err
	}
	defer g.turn.release()
	if p := g.latest.Load(); p != old {
		return p, nil
	}
	err := g.loc.query(ctx, "check the synchronized standbys", func(conn *pgconn.PgConn) error {
		p, err := slowestStandby(ctx, conn)
		if err == nil {
			g.latest.Store(&p)
		}
		return err
	})
	return g.latest.Load(), err
}

func (g *standbyGate) describeWait() advice.Message {
	p := g.latest.Load()
	state := fmt.Sprintf("whose standby has the WAL only up to position %d", p.flushed)
	if p.flushed == 0 {
		state = "which is missing, unused or invalidated"
	}
	return advice.Sayf("changes wait for the physical replication slot %q, %s", p.slot, state).
		Next("start that standby, or remove the slot from synchronized_standby_slots at the source's primary and reload its configuration")
}

// ExplainHold implements [dispatcher.HoldReporter].
func (r *trackedReader) ExplainHold() (reason string, parts advice.Message, age time.Duration) {
	since := r.access.wait.Load()
	if since == nil {
		return "", advice.Message{}, 0
	}
	return ReasonStandbyBehind, r.upstream.standbys.describeWait(), clock.Wall().Sub(*since)
}

// awaitStart waits for the standbys before a claim stores a start position that copyFrom has made. All other positions come
// from a reader, which has waited. end is the end of the WAL; checkStart rejects a start beyond it.
func (l *location) awaitStart(ctx context.Context, start fsm.Position, end uint64) error {
	needed := walNeeded(start)
	if !isCopyStart(start) || needed > end {
		return nil
	}
	gate := newStandbyGate(l)
	p, err := gate.sampleAfter(ctx, gate.latest.Load())
	if err != nil || needed <= p.flushed {
		return err
	}
	if _, err := l.flushAll(ctx); err != nil { // standbys receive only flushed WAL
		return err
	}
	limited, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	err = gate.await(limited, needed, new(atomic.Pointer[time.Time]))
	if err != nil && limited.Err() != nil {
		wait := gate.describeWait()
		return &dispatcher.StopError{Reason: ReasonStandbyBehind, Text: wait.Summary, NextStep: wait.NextStep, MayHeal: true}
	}
	return err
}
