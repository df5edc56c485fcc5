package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/internal/replica"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
)

// DefaultBusyTimeout is how long a write waits for other processes by default.
const DefaultBusyTimeout = 5 * time.Second

// Config says how the sink behaves. The zero Config is usable.
type Config struct {
	// BusyTimeout bounds the wait for the write lock that another process holds; DefaultBusyTimeout if zero. A wait ends
	// with its context, too.
	BusyTimeout time.Duration
	// Timers makes the timers of that wait; [clock.SystemTimers] if nil.
	Timers clock.Timers
	// Clock reads CLOCK_BOOTTIME in nanoseconds, for the ledger; required for URIs with ledger=true only.
	Clock func() int64
	// OnWrite is told about every write, DDL and delete, accepted or not; optional, must not block.
	OnWrite func(WriteEvent)
	// OnRefused is told about every claim and write that the fence refused; optional, must not block.
	OnRefused func(sqltoken.Refusal)
}

// WriteEvent tells about one write.
type WriteEvent = replica.WriteEvent

// The operations of a WriteEvent.
const (
	OpWrite    = replica.OpWrite
	OpDDL      = replica.OpDDL // a schema change or a sync point took effect
	OpDelete   = replica.OpDelete
	OpDDLKnown = replica.OpDDLKnown // it had taken effect before: its record was there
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

// Properties says that the sink is fenced.
func (s *Sink) Properties() dispatcher.SinkProperties { return dispatcher.SinkProperties{Fenced: true} }

// Open prepares a writer; see [dispatcher.Sink]. It refuses a file that is no database.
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
		Database: dialect(), Spec: spec, Connector: f, Enter: f.enter, Begin: f.begin, Dialect: sqltoken.SQLite(),
		Ledger: loc.ledger, Clock: s.cfg.Clock, OnWrite: s.cfg.OnWrite, OnRefused: s.cfg.OnRefused,
		Install: func(ctx context.Context, tx sqltoken.Tx) error { return install(ctx, tx, loc.ledger) },
		Explain: func(err error) error { return explain(f.path, err) },
		// SQLite writes in this process, so when no call runs, nothing can reach the file.
		Release: release,
	})
	if err != nil {
		return nil, errors.Join(err, release())
	}
	return w, nil
}

// CheckTables returns a [dispatcher.StopError] if a writer would reject one of the added tables, which are given with
// their column names; existing are the changefeed's other tables. If the file cannot be read, only names are checked.
func (s *Sink) CheckTables(ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	f, err := s.openFile(loc.path)
	if err != nil {
		return err
	}
	defer func() { _ = f.close() }() // nothing was written
	return dialect().CheckTables(ctx, func(ctx context.Context) (*sql.Conn, error) {
		if _, err := os.Stat(f.path); err != nil {
			return nil, err // connecting would create the file
		}
		return f.db.Conn(ctx)
	}, added, existing)
}
