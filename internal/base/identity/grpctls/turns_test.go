package grpctls

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

func TestBegunHandshakesGoFirstAndThenTheNewest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue, served := &turns{}, make(chan string, 3)
		for _, name := range []string{"old", "begun", "new"} {
			go func() {
				if queue.acquire(name == "begun") == nil {
					served <- name
				}
			}()
			synctest.Wait()
		}
		for _, want := range []string{"begun", "new", "old"} {
			synctest.Wait()
			require.Empty(t, served)
			queue.release()
			require.Equal(t, want, <-served)
		}
		require.ErrorIs(t, queue.acquire(false), errNoTurn)
		queue.release()
		require.NoError(t, queue.acquire(false), "the turn has gone to a handshake that had given up")
	})
}

func TestAHandshakeWaitsForItsTurnButNotForOtherClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, listener := identitytest.New(t), bufconn.Listen(1<<16)
		server, client := New(ca.Store("s1.server"), nil).(mutual), New(ca.Store("n1.agent"), nil)
		server.turns.free = 0
		results := make(chan error, 2)
		dial := func() net.Conn {
			go func() {
				raw, _ := listener.Accept()
				_ = raw.SetDeadline(time.Now().Add(ExchangeTimeout))
				_, _, err := server.ServerHandshake(raw)
				results <- err
			}()
			conn, err := listener.Dial()
			require.NoError(t, err)
			return conn
		}
		waiting := dial()
		go func() { _, _, _ = client.ClientHandshake(t.Context(), "", waiting) }()
		time.Sleep(2 * ExchangeTimeout)
		_, err := dial().Write([]byte{0x16}) // this client stalls within its first record
		require.NoError(t, err)
		synctest.Wait()
		require.Empty(t, results)

		server.turns.release()
		synctest.Wait()
		require.Len(t, results, 1)
		require.NoError(t, <-results)
		require.Error(t, <-results)
		require.Equal(t, 1, server.turns.free)
	})
}
