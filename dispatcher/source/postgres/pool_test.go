//go:build full

package postgres

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// slowServer is a proxy that delays each new session, like an overloaded server that does not notice when a client gives up.
type slowServer struct {
	uri string

	mu         sync.Mutex
	open, most int
}

func newSlowServer(t *testing.T, d database.Database, delay time.Duration) *slowServer {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	uri, _, _ := strings.Cut(d.URL(), "?")
	s := &slowServer{uri: strings.Replace(uri, d.Address(), listener.Addr().String(), 1) + "?sslmode=disable"}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { s.forward(t, client, d.Address(), delay) })
		}
	})
	t.Cleanup(func() {
		assert.NoError(t, listener.Close())
		running.Wait()
	})
	return s
}

func (s *slowServer) count(change int) (most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open += change
	s.most = max(s.most, s.open)
	return s.most
}

func (s *slowServer) forward(t *testing.T, client net.Conn, address string, delay time.Duration) {
	defer func() { _ = client.Close() }()
	startup := make([]byte, 1024)
	n, _ := client.Read(startup)
	if strings.Contains(string(startup[:n]), "application_name") { // otherwise it is a cancel request
		s.count(1)
		defer s.count(-1)
		time.Sleep(delay)
	}
	backend, err := new(net.Dialer).DialContext(context.Background(), "tcp", address)
	if err != nil {
		t.Error(err)
		return
	}
	defer func() { _ = backend.Close() }()
	go func() {
		_, _ = io.Copy(backend, io.MultiReader(strings.NewReader(string(startup[:n])), client))
		_ = backend.(*net.TCPConn).CloseWrite()
	}()
	_, _ = io.Copy(client, backend)
}

func TestStartsAndTasksShareFourConnections(t *testing.T) {
	d := database.New(t, database.Logical)
	s, slow := serverAt(t, d), newSlowServer(t, d, 300*time.Millisecond)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	spec := s.spec("t", s.beginTracked("t"))
	spec.Tracked = &dispatcher.Tracked{}

	for range 10 { // these callers give up during the handshake
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		_, err := Slots(ctx, slow.uri)
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
	var running sync.WaitGroup
	for i := range 30 {
		spec.URI = fmt.Sprintf("%s&exclude=x%d&connect_timeout=%d", slow.uri, i%3, 60+i/25) // other changefeeds, and other options
		spec := spec
		running.Go(func() {
			if r, err := s.source.Open(t.Context(), spec); assert.NoError(t, err) {
				assert.NoError(t, r.Close())
			}
		})
		running.Go(func() {
			_, err := Survey(t.Context(), slow.uri)
			assert.NoError(t, err)
		})
	}
	running.Wait()
	require.Equal(t, 4, slow.count(0))
}

func TestCopiesThatWaitLeaveConnectionsForOtherTables(t *testing.T) {
	for _, blocker := range []string{"INSERT INTO busy VALUES (2)", "LOCK busy IN SHARE UPDATE EXCLUSIVE MODE", "LOCK busy"} {
		t.Run(blocker, func(t *testing.T) {
			s := newServer(t)
			s.exec("CREATE TABLE busy (id int PRIMARY KEY); CREATE TABLE free (id int PRIMARY KEY)",
				"INSERT INTO busy VALUES (1); INSERT INTO free VALUES (1)")
			start, gap := copyFrom(s.beginTracked().TS-1), dispatcher.Gap{Span: fsm.WholeTable()}
			tx, err := s.db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			_, err = tx.ExecContext(t.Context(), blocker)
			require.NoError(t, err)

			var waiting sync.WaitGroup
			var copied atomic.Int32
			for range poolSize + 1 {
				r := s.openTracked("busy", start, gap)
				waiting.Go(func() {
					_, err := r.Next(t.Context())
					copied.Add(1)
					assert.NoError(t, err)
				})
			}
			time.Sleep(200 * time.Millisecond) // lets them take the connections first
			s.openTracked("free", start, gap).until("upsert 1")
			require.Zero(t, copied.Load())
			require.NoError(t, tx.Commit())
			waiting.Wait()
		})
	}
}

func TestAPooledSessionKeepsNothingOfItsLastUser(t *testing.T) {
	s := newServer(t)
	loc, err := parseURI(s.uri)
	require.NoError(t, err)
	defer loc.openPool().close()
	run := func(sql string) (value string) {
		require.NoError(t, loc.withConn(t.Context(), "test", func(conn *pgconn.PgConn) error {
			rows, err := querySimple(t.Context(), conn, sql)
			if err == nil {
				value = rows[0].at(0)
			}
			return err
		}))
		return value
	}
	pid := run("SET statement_timeout = '1h'; COMMIT; BEGIN; SELECT pg_backend_pid(), pg_advisory_lock(1)")
	require.Equal(t, pid+" 0 0", run("SELECT pg_backend_pid() || ' ' || current_setting('statement_timeout') || ' ' || count(*) "+
		"FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"))

	s.exec("SELECT pg_terminate_backend(" + pid + ", 10000)")
	require.NotEqual(t, pid, run("SELECT pg_backend_pid()"))
}

// Each reader stops further back than the previous one's stream reaches, and so needs a stream of its own.
func TestLaggingReadersUseAtMostThreeStreams(t *testing.T) {
	s := newServer(t)
	var err error
	s.source, err = New(Config{KeepBytes: 64 << 10})
	require.NoError(t, err)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v text)")
	start := s.beginTracked("t")
	for n := range 50 {
		s.exec(fmt.Sprintf("INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(%d, %d) n", 10*n, 10*n+9))
	}
	var readers []*testReader
	for _, last := range []int{499, 399, 299, 199} {
		r := s.openTracked("t", start)
		r.until(fmt.Sprintf("upsert %d,", last))
		readers = append(readers, r)
		require.Eventually(t, func() bool { return s.streams() == min(len(readers), 3) }, 10*time.Second, 10*time.Millisecond)
	}
	readers[2].until("upsert 499,") // its stream was the one that was closed
	require.Equal(t, readers[0].lines(), readers[2].lines())
}
