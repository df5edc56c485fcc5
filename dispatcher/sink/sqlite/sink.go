package sqlite

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
)

// DefaultBusyTimeout is how long a write waits for other processes by default.
const DefaultBusyTimeout = 5 * time.Second

// Config configures the sink. The zero value is usable.
type Config struct {
	// BusyTimeout bounds the wait for another process's write lock; DefaultBusyTimeout if zero. Cancellation also ends the
	// wait.
	BusyTimeout time.Duration
	// Timers creates the timers for that wait; [clock.SystemTimers] if nil.
	Timers clock.Timers
	// Clock reads CLOCK_BOOTTIME in nanoseconds, for the ledger; required for URIs with ledger=true only.
	Clock func() int64
	// OnWrite, if set, is called after every write, DDL and delete, successful or not. It must not block.
	OnWrite func(WriteEvent)
	// OnRefused, if set, is called for every claim and write that fencing rejects. It must not block.
	OnRefused func(sqltoken.Refusal)
}

// WriteEvent describes one write.
type WriteEvent = replica.WriteEvent

// The operations of a WriteEvent.
const (
	OpWrite    = replica.OpWrite
	OpDDL      = replica.OpDDL // a schema change or a sync point took effect
	OpDelete   = replica.OpDelete
	OpDDLKnown = replica.OpDDLKnown // the barrier was already recorded
)

// Sink writes to SQLite files. It implements [dispatcher.Sink].
type Sink struct {
	cfg   Config
	files replica.Shared[*file]
}

var _ dispatcher.Sink = (*Sink)(nil)

// New returns a sink. Files are opened with their first writer and closed with their last.
func New(cfg Config) (*Sink, error) {
	if cfg.BusyTimeout < 0 {
		return nil, errors.New("sqlite: Config.BusyTimeout is negative")
	}
	if cfg.BusyTimeout == 0 {
		cfg.BusyTimeout = DefaultBusyTimeout
	}
	if cfg.Timers == nil {
		cfg.Timers = clock.SystemTimers{}
	}
	return &Sink{cfg: cfg}, nil
}

// Properties reports that the sink checks fencing tokens, tracks copies and resumes barriers.
func (s *Sink) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{Fenced: true, TracksCopies: true, ResumesBarriers: true}
}

// Open prepares a writer; see [dispatcher.Sink]. It rejects a file that is not a database.
func (s *Sink) Open(ctx context.Context, spec dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	loc, err := parseURI(spec.URI)
	if err != nil {
		return nil, err
	}
	f, release, err := s.files.Acquire(loc.path, func() (*file, error) { return s.openFile(loc.path) }, (*file).close)
	if err != nil {
		return nil, err
	}
	if err := f.check(ctx); err != nil {
		return nil, errors.Join(err, release())
	}
	w, err := replica.NewWriter(replica.Config{
		Database: dialect(), Spec: spec, Connector: f, Acquire: f.acquire, Begin: f.begin, Dialect: sqltoken.SQLite(),
		Ledger: loc.ledger, Clock: s.cfg.Clock, OnWrite: s.cfg.OnWrite, OnRefused: s.cfg.OnRefused,
		Install:        func(ctx context.Context, tx sqltoken.Tx) error { return install(ctx, tx, loc.ledger, spec.TrackCopies) },
		TranslateError: func(err error) error { return translateError(f.path, err) },
		// SQLite runs in-process, so there is no session to terminate once the last call has returned.
		Release: release,
	})
	if err != nil {
		return nil, errors.Join(err, release())
	}
	return w, nil
}
