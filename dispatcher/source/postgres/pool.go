package postgres

import (
	"context"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/fence/clock"
)

// An agent may start thousands of dispatchers at once, and each of them queries the source. To protect the source, a
// process opens at most poolSize ordinary (not replication) connections to a database, for all of its changefeeds and tasks
// together.
//
// The limit must also hold when the server is slow and callers give up, which is when it matters most. A connection
// therefore counts from the start of its handshake until the server has ended its session, and not only while a caller uses
// it.
//
// A caller must not request a connection while it holds one, because poolSize such callers would deadlock.
const (
	// poolSize is the documented limit.
	poolSize = 4
	// maxSlow bounds the connections of work that can take long, so that one always remains for dispatchers that are starting,
	// for lookups and for inspections.
	maxSlow = poolSize - 1
	// maxCopies bounds the wal2json copies, which hold a connection for a whole table, so that one remains for other slow work.
	maxCopies = maxSlow - 1

	// handshakeTimeout is the default of PostgreSQL's authentication_timeout.
	handshakeTimeout = time.Minute
	// exitTimeout is how long a closing connection waits for its server process to exit.
	exitTimeout = time.Second
)

// pools has the pools that are in use, by address and database name.
//
//nolint:gochecknoglobals // the limit applies to the process, and tasks call this package's functions without a Source
var pools = struct {
	sync.Mutex
	byDatabase map[string]*connPool
}{byDatabase: map[string]*connPool{}}

// connPool limits and reuses the ordinary connections to one database.
type connPool struct {
	database string
	// A caller that needs several of these semaphores acquires them in this order.
	copies, slow, connections semaphore

	users int // guarded by pools

	mu   sync.Mutex
	idle []idleConn
}

// idleConn is a connection that only a caller with the same user, options and row limit may reuse.
type idleConn struct {
	conn     *pgconn.PgConn
	identity string
}

// semaphore admits waiters in the order of their arrival.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s semaphore) release() { <-s }

// openPool returns a reference to the database's pool, which the caller must close. Idle connections stay open only while
// there is a reference, so a process without readers leaves the source alone between tasks.
func (l *location) openPool() *connPool {
	pools.Lock()
	defer pools.Unlock()
	database := l.Hosts + "/" + l.Name
	p := pools.byDatabase[database]
	if p == nil {
		p = &connPool{
			database: database, copies: make(semaphore, maxCopies), slow: make(semaphore, maxSlow), connections: make(semaphore, poolSize),
		}
		pools.byDatabase[database] = p
	}
	p.users++
	return p
}

// close drops a reference. The last one closes the idle connections before it unregisters the pool, because a successor of the
// pool would not count them.
func (p *connPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	pools.Lock()
	p.users--
	last := p.users == 0
	pools.Unlock()
	if !last {
		return
	}
	var closing sync.WaitGroup
	for _, idle := range p.idle {
		closing.Go(func() { endSession(idle.conn) })
	}
	closing.Wait()
	p.idle = nil
	pools.Lock()
	defer pools.Unlock()
	if p.users == 0 {
		delete(pools.byDatabase, p.database)
	}
}

// takeIdle removes and returns an idle connection with the given identity. If there is none and the pool is full, it
// returns another idle connection, which the caller must close to make room. If there is room already, it returns false.
func (p *connPool) takeIdle(identity string) (idleConn, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.idle, func(idle idleConn) bool { return idle.identity == identity })
	if i < 0 && len(p.idle)+len(p.connections) <= poolSize {
		return idleConn{}, false
	}
	i = max(i, 0)
	idle := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	return idle, true
}

// pooledConn is a connection that is in use. It holds a reference to its pool, and one unit of the pool's connections.
type pooledConn struct {
	conn     *pgconn.PgConn // nil if the handshake failed
	pool     *connPool
	identity string
	reused   bool
}

// borrow waits for its turn, and returns an idle or a new connection. The caller must release it.
func (l *location) borrow(ctx context.Context) (*pooledConn, error) {
	c := &pooledConn{pool: l.openPool(), identity: libpq.Identity(l.uri, l.Database) + " " + strconv.Itoa(l.maxRow)}
	if err := c.pool.connections.acquire(ctx); err != nil {
		c.pool.close()
		return nil, err
	}
	idle, found := c.pool.takeIdle(c.identity)
	if found && idle.identity == c.identity && l.checkServer(ctx, idle.conn) == nil {
		c.conn, c.reused = idle.conn, true
		return c, nil
	}
	if found {
		endSession(idle.conn)
	}
	if err := c.connect(ctx, l); err != nil {
		return nil, err
	}
	return c, nil
}

// connect opens c's connection, and releases c if that fails. If ctx ends first, connect returns, but the handshake
// continues in the background and keeps its place in the pool. A server that is slow to start sessions does not notice a
// closed socket, so each abandoned handshake would leave it with one more process.
func (c *pooledConn) connect(ctx context.Context, l *location) error {
	result := make(chan error)
	go func() {
		handshake, cancel := context.WithTimeout(context.WithoutCancel(ctx), handshakeTimeout)
		defer cancel()
		var err error
		c.conn, err = l.connect(handshake, false)
		select {
		case result <- err:
		case <-ctx.Done():
			c.release()
		}
	}()
	select {
	case err := <-result:
		if err != nil {
			c.release()
		}
		return err
	case <-ctx.Done():
		return l.translateError("connect", context.Cause(ctx))
	}
}

// release returns the connection to the pool, unless it is closed or still has a query or a transaction.
func (c *pooledConn) release() {
	vacate := func() {
		c.pool.connections.release()
		c.pool.close()
	}
	switch {
	case c.conn == nil:
		vacate()
	case c.conn.IsClosed():
		go func() { // after an interruption, the driver cancels the query and waits for the session to end
			<-c.conn.CleanupDone()
			vacate()
		}()
	case c.conn.IsBusy() || c.conn.TxStatus() != 'I':
		endSession(c.conn)
		vacate()
	default:
		c.pool.mu.Lock()
		c.pool.idle = append(c.pool.idle, idleConn{c.conn, c.identity})
		c.pool.connections.release() // under the lock, so that takeIdle does not count the connection twice
		c.pool.mu.Unlock()
		c.pool.close()
	}
}

// endSession closes a connection like closeConn, but first waits for the server to close the socket. The server does that
// when the session's process exits.
func endSession(conn *pgconn.PgConn) {
	defer closeConn(conn)
	if conn.IsClosed() {
		<-conn.CleanupDone()
		return
	}
	if conn.IsBusy() {
		return // the server ends the session when it fails to send the rest of the result
	}
	_ = conn.Conn().SetDeadline(clock.Wall().Add(exitTimeout)) // a broken socket also fails the next calls
	conn.Frontend().Send(&pgproto3.Terminate{})
	if conn.Frontend().Flush() == nil {
		_, _ = io.Copy(io.Discard, conn.Conn())
	}
}
