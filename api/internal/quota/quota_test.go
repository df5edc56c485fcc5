package quota_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"

	"github.com/weir-project/weir/api/internal/quota"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

func worker(group string) identity.Identity {
	return identity.Identity{Name: group, Role: identity.Worker}
}

func TestEachKindOfCallHasItsOwnLimit(t *testing.T) {
	table := quota.NewTable()
	for kind, limit := range map[quota.Kind]int{quota.Short: quota.WorkerCalls, quota.Session: quota.Calls, quota.Watch: quota.WorkerWatches} {
		var done func()
		var err error
		for range limit {
			done, err = table.Of(worker("g")).Open(kind)
			require.NoError(t, err)
		}
		_, err = table.Of(worker("g")).Open(kind)
		require.ErrorContains(t, err, fmt.Sprint("limit of ", limit))
		_, err = table.Of(worker("h")).Open(kind)
		require.NoError(t, err)
		done()
		_, err = table.Of(worker("g")).Open(kind)
		require.NoError(t, err)
	}
}

func TestAllGroupsTogetherFillLittleOfTheQueueOfProposals(t *testing.T) {
	table := quota.NewTable()
	var done func()
	var err error
	for i := range 1024 {
		done, err = table.Of(worker(fmt.Sprint("g", i%4))).Change()
		require.NoError(t, err)
	}
	_, err = table.Of(worker("h")).Change()
	require.ErrorContains(t, err, "limit of 1024 changes")
	done()
	_, err = table.Of(worker("h")).Change()
	require.NoError(t, err)
}

func TestEachGroupQueriesInTurn(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	synctest.Test(t, func(t *testing.T) {
		table := quota.NewTable()
		query := func(id identity.Identity) {
			if done, err := table.Of(id).Query(t.Context()); err == nil {
				time.Sleep(time.Second)
				done()
			}
		}
		for range 20 {
			go query(worker("flood"))
		}
		synctest.Wait()
		began := time.Now()
		query(worker("quiet"))
		require.Equal(t, 2*time.Second, time.Since(began), "it waits for one query")
		query(identity.Identity{Name: "ann", Role: identity.Operator})
		require.Equal(t, 3*time.Second, time.Since(began), "an administrator does not wait")
		time.Sleep(time.Minute)
	})
}

// pair returns both ends of a connection from a worker of group g.
func pair(t *testing.T, server, client credentials.TransportCredentials) (accepted, dialed net.Conn, err error) {
	l := bufconn.Listen(64 << 10)
	clients := make(chan net.Conn)
	go func() {
		raw, _ := l.Dial()
		conn, _, _ := client.ClientHandshake(context.Background(), "", raw)
		clients <- conn
	}()
	raw, err := l.Accept()
	require.NoError(t, err)
	accepted, _, err = server.ServerHandshake(raw)
	return accepted, <-clients, err
}

func TestAFloodDelaysOnlyItsOwnConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := identitytest.New(t)
		server := quota.NewTable().Throttle(grpctls.New(ca.Store("s1.server"), nil), nil)
		client := grpctls.New(ca.Store("g.worker"), nil)
		transfer := func(size int) time.Duration {
			accepted, dialed, err := pair(t, server, client)
			require.NoError(t, err)
			go func() {
				_, _ = dialed.Write(make([]byte, size))
				_ = dialed.Close()
			}()
			began := time.Now()
			_, _ = io.Copy(io.Discard, accepted)
			_ = accepted.Close()
			return time.Since(began)
		}
		flood := make(chan time.Duration)
		go func() { flood <- transfer(5 * quota.BytesPerSecond) }()
		time.Sleep(time.Second)
		require.Zero(t, transfer(30<<10))
		require.InDelta(t, 3, (<-flood).Seconds(), 0.1)
	})
}

// handshaken is a server's credentials whose clients have shown a worker's certificate already.
type handshaken struct {
	credentials.TransportCredentials

	conn net.Conn
}

func (h handshaken) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return h.conn, nil, nil
}

func TestConnectionsAreLimited(t *testing.T) {
	ca := identitytest.New(t)
	conn, _, err := pair(t, grpctls.New(ca.Store("s1.server"), nil), grpctls.New(ca.Store("g.worker"), nil))
	require.NoError(t, err)
	var rejected identity.Identity
	server := quota.NewTable().Throttle(handshaken{conn: conn}, func(id identity.Identity, _ net.Addr, _ error) { rejected = id })
	var last net.Conn
	for range quota.Calls {
		last, _, err = server.ServerHandshake(nil)
		require.NoError(t, err)
	}
	_, _, err = server.ServerHandshake(new(net.TCPConn))
	require.True(t, apierror.Is(err, apierror.Overloaded))
	require.Equal(t, worker("g"), rejected)
	_ = last.Close()
	_, _, err = server.ServerHandshake(nil)
	require.NoError(t, err)
}
