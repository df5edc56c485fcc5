//go:build full

package postgres

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// sessions counts the sink's sessions that have an open transaction.
func sessions(t *testing.T, p *sinktest.Fixture) string {
	t.Helper()
	return p.Query(t, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'weir' AND datname = "+
		"current_database() AND state <> 'idle'")[0]
}

// When Close returns, a write that was blocked on a lock must have ended at the server too.
func TestCloseTerminatesTheServerSession(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	blocker, err := pgconn.Connect(t.Context(), p.URI)
	require.NoError(t, err)
	defer func() { require.NoError(t, blocker.Close(context.Background())) }()
	_, err = blocker.Exec(t.Context(), "BEGIN; LOCK TABLE t").ReadAll()
	require.NoError(t, err)
	result := make(chan error, 1)
	go func() {
		result <- w.Write(context.Background(),
			dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(2, "b")}, Resume: sinktest.At(2)}, sinktest.Always)
	}()
	require.Eventually(t, func() bool { return sessions(t, p) == "1" }, time.Minute, 10*time.Millisecond)
	require.NoError(t, w.Close())
	require.ErrorIs(t, <-result, context.Canceled)
	require.Equal(t, "0", sessions(t, p))
	_, err = blocker.Exec(t.Context(), "COMMIT").ReadAll()
	require.NoError(t, err)
	require.Equal(t, []string{"1|a"}, p.Query(t, "SELECT id, v FROM t"))
}

// A commit gets no response. Close terminates the session through another connection. If it cannot connect, it still returns
// in time and reports that the commit may take effect.
func TestHazard_CloseDuringAPartition(t *testing.T) {
	for name, all := range map[string]bool{"one connection": false, "the whole server": true} {
		t.Run(name, func(t *testing.T) {
			p := newFixture(t)
			at, err := url.Parse(p.URI)
			require.NoError(t, err)
			proxy := sinktest.NewProxy(t, at.Host)
			p.URI = strings.Replace(p.URI, at.Host, proxy.Address(), 1)
			s, err := New(Config{Patience: map[bool]time.Duration{false: 3 * time.Second, true: 300 * time.Millisecond}[all]})
			require.NoError(t, err)
			w, err := s.Open(t.Context(), p.Spec(sinktest.Target{}))
			require.NoError(t, err)
			sinktest.Claim(t, w, 1, 1, fsm.Position{})
			sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
			checks := 0
			result, ready := make(chan error, 1), make(chan struct{})
			go func() {
				result <- w.Write(context.Background(),
					dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(2, "b")}, Resume: sinktest.At(2)}, func() error {
						checks++
						if checks == 2 {
							proxy.Freeze(all) // before the commit is sent
							close(ready)
						}
						return nil
					})
			}()
			<-ready
			err = w.Close()
			require.ErrorContains(t, <-result, replica.ReasonUnreachable)
			if all {
				require.ErrorContains(t, err, "may still take effect, and a newer owner will wait for it")
				return
			}
			require.NoError(t, err)
			p.URI = at.String()
			require.Equal(t, "0", sessions(t, p))
			successor := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
			require.Equal(t, sinktest.At(1), sinktest.Claim(t, successor, 2, 1, fsm.Position{}), "nothing of it was committed")
		})
	}
}

// A lapse of the lease cancels a call without closing the writer. The agent would exit if the call did not return.
func TestHazard_CancelledCommitGetsNoResponse(t *testing.T) {
	p := newFixture(t)
	at, err := url.Parse(p.URI)
	require.NoError(t, err)
	proxy := sinktest.NewProxy(t, at.Host)
	p.URI = strings.Replace(p.URI, at.Host, proxy.Address(), 1)
	s, err := New(Config{})
	require.NoError(t, err)
	w, err := s.Open(t.Context(), p.Spec(sinktest.Target{}))
	require.NoError(t, err)
	defer func() { require.NoError(t, w.Close()) }()
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	checks, result := 0, make(chan error, 1)
	go func() {
		result <- w.Write(ctx, dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(2, "b")}, Resume: sinktest.At(2)}, func() error {
			checks++
			if checks == 2 { // before the commit is sent
				proxy.Freeze(false)
				time.AfterFunc(100*time.Millisecond, cancel)
			}
			return nil
		})
	}()
	select {
	case err := <-result:
		require.ErrorIs(t, err, context.Canceled)
	case <-time.After(20 * time.Second):
		require.Fail(t, "the write has not returned")
	}
	proxy.Redirect(at.Host) // the pool's idle connections are frozen too
	require.Equal(t, sinktest.At(1), sinktest.Claim(t, w, 1, 2, fsm.Position{}), "the writer continues on another connection")
}

func TestConnectionErrorsNameARemedy(t *testing.T) {
	d := database.New(t, database.PostgreSQL)
	query(t, d.URL(), "CREATE ROLE guest LOGIN; REVOKE ALL ON SCHEMA public FROM PUBLIC; CREATE ROLE reader LOGIN; ALTER "+
		"ROLE reader SET default_transaction_read_only = on; GRANT ALL ON SCHEMA public TO reader")
	with := func(change func(*url.URL)) string {
		u, err := url.Parse(d.URL())
		require.NoError(t, err)
		change(u)
		return u.String()
	}
	for uri, want := range map[string][2]string{
		with(func(u *url.URL) { u.Host = "127.0.0.1:1" }):         {replica.ReasonUnreachable, "is unreachable (connection refused); check that the database server is running"},
		with(func(u *url.URL) { u.Path = "/nothing" }):            {replica.ReasonInvalidSink, "does not exist; create it"},
		with(func(u *url.URL) { u.User = url.User("nobody") }):    {replica.ReasonDenied, `role "nobody" does not exist`},
		with(func(u *url.URL) { u.User = url.User("guest") }):     {replica.ReasonDenied, "no schema has been selected"},
		with(func(u *url.URL) { u.User = url.User("reader") }):    {replica.ReasonUnwritable, "connect to the primary"},
		with(func(u *url.URL) { u.RawQuery = "sslmode=require" }): {replica.ReasonUnreachable, "refused TLS"},
	} {
		s, err := New(Config{})
		require.NoError(t, err)
		p := sinktest.Fixture{URI: uri}
		w, err := s.Open(t.Context(), p.Spec(sinktest.Target{}))
		require.NoError(t, err, "Open does not connect")
		_, err = w.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, sinktest.Always)
		require.ErrorContains(t, err, want[0], uri)
		require.ErrorContains(t, err, want[1], uri)
		require.NotContains(t, err.Error(), "\n", "one sentence")
		require.NoError(t, w.Close())
		require.Zero(t, s.Databases(), "nothing stays open")
	}
}
