package replica

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
)

// The defaults of SinkConfig.
const (
	DefaultConnections = 8
	DefaultPatience    = 2 * time.Second
	DefaultLease       = 2 * time.Second
)

// SinkConfig configures a sink that writes to database servers. The zero value is usable.
type SinkConfig struct {
	// Connections limits the process's concurrent calls per database; DefaultConnections if zero. Each call uses one
	// connection, and briefly a second. While any call is slow, one more connection looks for the locks that block it.
	Connections int
	// Lease is the lease duration of the nodes that write to the sink; DefaultLease if zero. The server terminates a session
	// that stalls for longer. A session that blocks a newer owner is terminated after a quarter of the lease.
	Lease time.Duration
	// Patience is the timeout for the server to end an abandoned statement or session; DefaultPatience if zero.
	Patience time.Duration
	// Timers creates the timers for these waits; [clock.SystemTimers] if nil.
	Timers clock.Timers
	// Clock reads CLOCK_BOOTTIME in nanoseconds, for the ledger; required for URIs with ledger=true only.
	Clock func() int64
	// OnWrite, if set, is called after every write, DDL and delete, successful or not. It must not block.
	OnWrite func(WriteEvent)
	// OnRefused, if set, is called for every claim and write that fencing rejects. It must not block.
	OnRefused func(sqltoken.Refusal)
}

// Server describes one database on a server. Each driver package builds it from a URI.
type Server struct {
	// Description identifies the database in error messages.
	Description string
	// Ledger enables [LedgerTable].
	Ledger bool
	// Install creates any missing fence and metadata tables. Other processes may run it concurrently.
	Install func(context.Context, *sql.Conn) error
	// InstallGaps does the same for [GapTable].
	InstallGaps func(context.Context, *sql.Conn) error
	// CheckNew, if set, returns a [dispatcher.StopError] if the database is unfit for new tables.
	CheckNew func(context.Context, *sql.Conn) error
	// CheckPrivileges returns the privileges that the user lacks to write the metadata tables and the given replicas.
	CheckPrivileges func(context.Context, *sql.Conn, []dispatcher.TableName) ([]preflight.Problem, error)
	// CheckSettings returns warnings about the server's settings, such as those with which it can lose commits.
	CheckSettings func(context.Context, *sql.Conn) ([]preflight.Problem, error)
	// ExplainRefusal explains an error of Dial, if the server has refused the connection for a lasting cause.
	ExplainRefusal func(error) (preflight.Problem, bool)
	// CheckNotSource, if set, returns a [dispatcher.StopError] if a connection leads to the source of the writer's changefeed.
	CheckNotSource func(context.Context, *sql.Conn, *dispatcher.SinkSpec) error
	Dial           func(ctx context.Context) (Session, error)
	// TranslateError adds a reason code and a remedy to a driver error.
	TranslateError func(dbName string, err error) error
	Database       *Database
	Dialect        sqltoken.Dialect
	// GaveUp reports whether the server rolled back the whole transaction in favor of another, as in a deadlock.
	GaveUp func(error) bool
	// Exclusive is set for servers without transactional DDL.
	Exclusive func(*Link, *dispatcher.SinkSpec) Exclusive
}

// Sink writes to database servers. It implements [dispatcher.Sink].
type Sink struct {
	cfg     SinkConfig
	resolve func(uri string) (*Server, error)
	pools   Shared[*Pool]
}

var _ dispatcher.Sink = (*Sink)(nil)

// NewSink returns a sink that parses URIs with resolve. A database's pool opens with its first writer and closes with its
// last.
func NewSink(cfg SinkConfig, resolve func(uri string) (*Server, error)) (*Sink, error) {
	if cfg.Connections < 0 || cfg.Patience < 0 || cfg.Lease < 0 {
		return nil, errors.New("sink config: Connections, Patience and Lease must not be negative")
	}
	cfg.Lease = cmp.Or(cfg.Lease, DefaultLease)
	cfg.Connections = cmp.Or(cfg.Connections, DefaultConnections)
	cfg.Patience = cmp.Or(cfg.Patience, DefaultPatience)
	if cfg.Timers == nil {
		cfg.Timers = clock.SystemTimers{}
	}
	return &Sink{cfg: cfg, resolve: resolve}, nil
}

// Properties reports that the sink checks fencing tokens, tracks copies and resumes barriers.
func (*Sink) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{Fenced: true, TracksCopies: true, ResumesBarriers: true}
}

// Open prepares a writer; see [dispatcher.Sink].
func (s *Sink) Open(ctx context.Context, spec dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	server, err := s.resolve(spec.URI)
	if err != nil {
		return nil, err
	}
	pool, release, err := s.pools.Acquire(spec.URI, func() (*Pool, error) { return newPool(server, &s.cfg), nil }, (*Pool).Close)
	if err != nil {
		return nil, err
	}
	server = pool.server // all writers share the first writer's Server
	link := pool.link(&spec)
	cfg := Config{
		Database: server.Database, Spec: spec, Connector: link, Dialect: server.Dialect, Lease: s.cfg.Lease, GaveUp: server.GaveUp,
		Ledger: server.Ledger, Clock: s.cfg.Clock, OnWrite: s.cfg.OnWrite, OnRefused: s.cfg.OnRefused,
		Acquire: link.acquire, TranslateError: link.translateError, Interrupt: link.interrupt,
		Hold: link.hold, OnProgress: pool.locks.noteProgress,
		Ready: func(ctx context.Context, guard sqltoken.Config, allow func() error) error {
			if err := link.recheck(ctx); err != nil {
				return err
			}
			return pool.ready(ctx, link, guard, spec.TrackCopies, allow)
		},
		Release: func() error { return errors.Join(link.errors(), release()) },
	}
	if server.Exclusive != nil {
		cfg.Exclusive = server.Exclusive(link, &spec)
	}
	w, err := NewWriter(cfg)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	return w, nil
}

// Databases returns the number of open databases.
func (s *Sink) Databases() int { return s.pools.Len() }
