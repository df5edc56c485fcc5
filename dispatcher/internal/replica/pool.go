package replica

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/internal/base/advice"
)

// When a call is cancelled or its connection breaks, the client stops waiting, but the server may go on running the
// statement, and may even commit. [dispatcher.SpanWriter.Close] promises that nothing of the writer can still reach the
// sink, and a lingering transaction would also hold the fence row that the next owner needs.
//
// Closing the socket is not enough, because a server notices that only when it next uses it. The pool therefore wraps each
// connection in a trackedSession. If a broken one is closed, the pool opens another connection, terminates the old session
// at the server, and waits until it is gone. If that cannot be confirmed, the writer's Close returns an error. The fencing
// token still orders the late commit before the next owner's claim.

const (
	// terminationPollInterval is how often the pool checks whether a terminated session is gone.
	terminationPollInterval = 10 * time.Millisecond
	// maxProofAttempts is how many fencing self-tests must fail before a server is rejected.
	maxProofAttempts = 3
)

// Driver is the set of interfaces that a driver's connection must implement.
type Driver interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
}

// Session is a connection whose server-side session can be terminated from another connection.
type Session interface {
	Driver

	// IsBroken reports whether the client abandoned the connection. The server may still be executing its statements.
	IsBroken() bool
	// Disconnect closes the socket, which unblocks a call that is waiting for a response.
	Disconnect()
	// Terminate kills another session and reports whether it is gone.
	Terminate(ctx context.Context, other Session) (gone bool, err error)
	// Blocker returns the holder of the lock that another session is waiting for, or nil if it is not known to be waiting.
	Blocker(ctx context.Context, other Session) (*Blocker, error)
	// String returns the server's identifier for the session.
	String() string
}

// Pool holds the connections to one database, which all writers in the process share.
type Pool struct {
	server   *Server
	cfg      *SinkConfig
	locks    *lockWatcher
	db       *sql.DB
	unpooled *sql.DB       // for connections that are held while acquiring others
	callSem  chan struct{} // limits concurrent calls
	initSem  chan struct{} // cancellable mutex that guards proven and hasGaps
	proven   bool          // the metadata tables exist and the fencing self-test has passed
	hasGaps  bool          // GapTable exists
}

func newPool(server *Server, cfg *SinkConfig) *Pool {
	p := &Pool{server: server, cfg: cfg, callSem: make(chan struct{}, cfg.Connections), initSem: make(chan struct{}, 1)}
	p.locks = newLockWatcher(server, cfg)
	p.db = sql.OpenDB(server.Dialect.Connector(connector{p}, cfg.Lease))
	p.db.SetMaxIdleConns(cfg.Connections)
	p.db.SetConnMaxIdleTime(time.Minute)
	p.unpooled = sql.OpenDB(connector{p})
	p.unpooled.SetMaxIdleConns(0)
	return p
}

// ready creates the metadata tables and runs the fencing self-test, unless both have succeeded before.
func (p *Pool) ready(ctx context.Context, link *Link, cfg sqltoken.Config, gaps bool, allow func() error) error {
	select {
	case p.initSem <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-p.initSem }()
	if p.proven && (p.hasGaps || !gaps) {
		return nil
	}
	if err := allow(); err != nil {
		return err
	}
	conn, err := link.Unpooled(ctx)
	if err != nil {
		return err
	}
	err = p.server.Install(ctx, conn)
	if err == nil && gaps {
		err = p.server.InstallGaps(ctx, conn)
		p.hasGaps = err == nil
	}
	_ = conn.Close() // Install has finished with it
	if err != nil {
		return fmt.Errorf("create metadata tables: %w", err)
	}
	if p.proven {
		return nil
	}
	// On an overloaded machine, server timeouts can end the self-test's sessions prematurely.
	for range maxProofAttempts {
		err = sqltoken.Prove(ctx, cfg)
		if _, unfit := errors.AsType[*sqltoken.UnfitError](err); !unfit {
			break
		}
	}
	p.proven = err == nil
	return err
}

func (p *Pool) translateError(err error) error {
	return p.server.TranslateError(p.server.Description, err)
}

// Close closes the connections.
func (p *Pool) Close() error {
	p.locks.close()
	if err := errors.Join(p.db.Close(), p.unpooled.Close()); err != nil {
		return fmt.Errorf("close sink: %w", p.translateError(err))
	}
	return nil
}

// connector opens the connections of a pool.
type connector struct{ pool *Pool }

// Connect implements [driver.Connector].
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	s, err := c.pool.server.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return &trackedSession{Session: s, pool: c.pool, notSource: map[sourceReader]bool{}}, nil
}

// Driver implements [driver.Connector].
func (c connector) Driver() driver.Driver { return c }

// Open implements [driver.Driver]. It is never called, because the pool uses Connect.
func (c connector) Open(string) (driver.Conn, error) { return nil, errors.ErrUnsupported }

// sourceReader is a changefeed with its current source URI.
type sourceReader struct{ changefeed, source string }

// trackedSession is a Session that is terminated at the server if it is closed while broken.
type trackedSession struct {
	Session
	pool *Pool
	// notSource holds the changefeeds for which this session has been checked not to lead to their source. It needs no
	// lock, because only the session's current user accesses it.
	notSource map[sourceReader]bool

	mu           sync.Mutex
	terminateErr error // why termination could not be confirmed
}

// IsValid implements [driver.Validator].
func (t *trackedSession) IsValid() bool { return !t.IsBroken() }

// Close implements [driver.Conn].
func (t *trackedSession) Close() error {
	broken := t.IsBroken()
	err := t.Session.Close()
	if !broken {
		return err
	}
	ended := t.terminate()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.terminateErr = ended
	return nil
}

func (t *trackedSession) terminationError() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.terminateErr
}

// terminate kills the session and waits until it is gone. It dials a new connection, because all pooled ones may be broken.
func (t *trackedSession) terminate() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), t.pool.cfg.Patience)
	defer cancel()
	s, err := t.pool.server.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }() // a close error does not affect the result
	for {
		gone, err := s.Terminate(ctx, t.Session)
		if err != nil || gone {
			return err
		}
		if err := clock.Sleep(ctx, t.pool.cfg.Timers, terminationPollInterval); err != nil {
			return err
		}
	}
}

// Link is one writer's handle on a Pool.
type Link struct {
	pool *Pool
	spec *dispatcher.SinkSpec
	call *watchedCall // the latest; guarded by the mutex of the pool's lockWatcher

	mu            sync.Mutex
	used          []*trackedSession // sessions of the latest call
	terminateErrs []error
}

func (p *Pool) link(spec *dispatcher.SinkSpec) *Link { return &Link{pool: p, spec: spec} }

// acquire waits until the pool admits another call.
func (l *Link) acquire(ctx context.Context) (release func(), err error) {
	locks := l.pool.locks
	locks.enqueue(l)
	select {
	case l.pool.callSem <- struct{}{}:
	case <-ctx.Done():
		locks.finish(l)
		return nil, ctx.Err()
	}
	l.mu.Lock()
	l.used = nil
	l.mu.Unlock()
	locks.admit(l)
	return func() {
		locks.finish(l)
		<-l.pool.callSem
	}, nil
}

func (l *Link) hold() (reason string, parts advice.Message, age time.Duration) {
	return l.pool.locks.hold(l)
}

// Conn implements [sqltoken.Connector].
func (l *Link) Conn(ctx context.Context) (*sql.Conn, error) { return l.conn(ctx, l.pool.db, false) }

// Unpooled returns a connection that may be held while acquiring others. Closing it ends its session.
func (l *Link) Unpooled(ctx context.Context) (*sql.Conn, error) {
	return l.conn(ctx, l.pool.unpooled, false)
}

// TerminateTimeout returns how long the server may take to end an abandoned statement or session.
func (l *Link) TerminateTimeout() time.Duration { return l.pool.cfg.Patience }

// checksSource reports whether the sink could be the writer's source.
func (l *Link) checksSource() bool {
	return l.pool.server.CheckNotSource != nil && l.spec.Prober != nil
}

// recheck verifies that the sink is not the source, even on a session that has passed that check. A session stays connected
// to the same database, but the source's host name may have been pointed at that database since.
func (l *Link) recheck(ctx context.Context) error {
	if !l.checksSource() {
		return nil
	}
	conn, err := l.conn(ctx, l.pool.db, true)
	if err != nil {
		return err
	}
	return conn.Close()
}

// conn returns a connection that does not lead to the writer's source. It checks each new session, and not just the first,
// because database/sql silently replaces dead connections, and the sink's host name may lead to another server by then.
func (l *Link) conn(ctx context.Context, from *sql.DB, recheck bool) (*sql.Conn, error) {
	conn, err := from.Conn(ctx)
	if err != nil {
		return nil, err
	}
	s, err := l.track(conn)
	reader := sourceReader{l.spec.Changefeed, l.spec.Source}
	if err == nil && l.checksSource() && (recheck || !s.notSource[reader]) {
		err = l.pool.server.CheckNotSource(ctx, conn, l.spec)
		s.notSource[reader] = err == nil
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// track records that the current call uses the connection's session.
func (l *Link) track(conn *sql.Conn) (s *trackedSession, err error) {
	err = conn.Raw(func(c any) error {
		var ok bool
		s, ok = c.(*trackedSession)
		if !ok {
			return fmt.Errorf("connection of unknown type %T", c)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.used = append(l.used, s)
		return nil
	})
	return s, err
}

// translateError translates a call's error, and records which of the call's sessions could not be terminated.
func (l *Link) translateError(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.used {
		if why := s.terminationError(); why != nil {
			l.terminateErrs = append(l.terminateErrs,
				fmt.Errorf("%v of %s could not be terminated (%w); its commit may still take effect, and a newer owner will wait for it",
					s, l.pool.server.Description, l.pool.translateError(why)))
		}
	}
	l.used = nil
	err = l.pool.translateError(err)
	if blocker, known := l.pool.locks.lastBlocker(l); known && errors.Is(err, dispatcher.ErrSinkLocked) {
		return (&Error{Reason: ReasonBusy, Err: err}).say(blocker)
	}
	return err
}

// interrupt closes the sockets of a cancelled call unless it returns in time. done is closed when the call returns.
func (l *Link) interrupt(done <-chan struct{}) {
	timer := l.pool.cfg.Timers.NewTimer(l.pool.cfg.Patience)
	defer timer.Stop()
	select {
	case <-done:
		return
	case <-timer.C():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.used {
		s.Disconnect()
	}
}

// errors reports the writer's sessions that could not be terminated.
func (l *Link) errors() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.terminateErrs...)
}
