package service_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weir-project/weir/shards/service"
)

func keyOfStream(_ context.Context, _ string, first func() any) (string, bool) {
	return "k", first() != nil
}

func (w *world) send(m *member, query string, body io.Reader) (*http.Response, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, a string) (net.Conn, error) { return w.dial(ctx, a) }}
	r, _ := http.NewRequestWithContext(w.t.Context(), http.MethodPost, "http://"+m.address+keysPath+"?"+query, body)
	return transport.RoundTrip(r)
}

// text returns the status and the body of a response.
func (w *world) text(m *member, query string, body io.Reader) string {
	response, err := w.send(m, query, body)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

func (w *world) movePromptly(to *member) {
	began := time.Now()
	w.Move("0", to.Worker)
	require.Less(w.t, time.Since(began), warmUp+300*time.Millisecond) // a round of the scheduler and the wait for streams, but not their grace
}

// atBoth runs a test whose client connects to the owner, and one whose client connects to the peer.
func atBoth(t *testing.T, kind string, test func(t *testing.T, w *world, entry, peer *member)) {
	for i, name := range []string{"owner", "peer"} {
		t.Run(kind+" at the "+name, func(t *testing.T) {
			inWorldOf(t, kind, 1, func(t *testing.T, w *world) {
				w.options.MaxBody, w.options.MaxStreamedBody = 1<<10, 1<<20
				owner, peer := w.pair()
				test(t, w, []*member{owner, peer}[i], peer)
			})
		})
	}
}

func TestASubscriberIsToldOfAMoveAndThenCut(t *testing.T) {
	atBoth(t, "http", func(t *testing.T, w *world, entry, peer *member) {
		w.handler = func(m *member, out http.ResponseWriter, r *http.Request) {
			owned := m.service.Owned(r.Context())
			out.(http.Flusher).Flush()
			<-owned.Stopping()
			assert.ErrorIs(t, owned.Do(r.Context(), func(context.Context) error { return nil }), service.ErrStopping) //nolint:testifylint // this is not the test's goroutine
			_, _ = io.WriteString(out, "reconnect")
			out.(http.Flusher).Flush()
			<-r.Context().Done()
		}
		response, err := w.send(entry, "key=k", nil)
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.Equal(t, "ok", w.group().GetHealth())
		w.movePromptly(peer)
		moved := time.Now()
		text, err := io.ReadAll(response.Body)
		require.Equal(t, "reconnect", string(text))
		require.ErrorIs(t, err, io.ErrUnexpectedEOF, "a stream that was cut must not look complete")
		require.Less(t, time.Since(moved), time.Second)
	})
}

func TestAMoveWaitsForAMessageButNotForItsSocket(t *testing.T) {
	atBoth(t, "http", func(t *testing.T, w *world, entry, peer *member) {
		finished := make(chan error, 1)
		w.handler = func(m *member, out http.ResponseWriter, r *http.Request) {
			websocket.Handler(func(c *websocket.Conn) {
				owned := m.service.Owned(r.Context())
				finished <- owned.Do(r.Context(), func(ctx context.Context) error {
					assert.NoError(t, sleep(ctx, warmUp+time.Second)) //nolint:testifylint // this is not the test's goroutine
					return owned.Check()
				})
				_, _ = io.Copy(c, c)
			}).ServeHTTP(out, r)
		}
		conn, err := w.dial(t.Context(), entry.address)
		require.NoError(t, err)
		config, err := websocket.NewConfig("ws://shop/?key=k", "http://shop/")
		require.NoError(t, err)
		socket, err := websocket.NewClient(config, conn)
		require.NoError(t, err)
		began := time.Now()
		w.Move("0", peer.Worker)
		require.NoError(t, <-finished)
		_, err = socket.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.Less(t, time.Since(began), warmUp+1200*time.Millisecond)
	})
}

func TestAConnectionThatOutlivesItsHandlerEndsWithItsShard(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.handler = func(_ *member, out http.ResponseWriter, _ *http.Request) { _, _, _ = out.(http.Hijacker).Hijack() }
		owner, peer := w.pair()
		w.BeginMove("0", peer.Worker)
		began := time.Now()
		require.Contains(t, w.text(owner, "key=k", nil), "EOF")
		require.Less(t, time.Since(began), warmUp+time.Second)
	})
}

func TestADownloadOutlastsAMoveUnlessItStalls(t *testing.T) {
	atBoth(t, "http", func(t *testing.T, w *world, entry, peer *member) {
		returned := make(chan struct{}, 2)
		w.handler = func(_ *member, out http.ResponseWriter, r *http.Request) {
			out.Header().Set("Content-Length", "1048576") // the proxy would otherwise flush under a mutex, which stops the fake time
			for i := 0; i < 64 && r.Context().Err() == nil; i++ {
				_, _ = out.Write(make([]byte, 16<<10))
			}
			returned <- struct{}{}
		}
		slow, err := w.send(entry, "key=k", nil)
		require.NoError(t, err)
		stalled, err := w.send(entry, "key=k", nil)
		require.NoError(t, err)
		w.movePromptly(peer)
		time.Sleep(5 * time.Second)
		size, err := io.Copy(io.Discard, slow.Body)
		require.NoError(t, err)
		require.EqualValues(t, 1<<20, size)
		time.Sleep(7 * time.Second)
		require.Len(t, returned, 2)
		_, err = io.Copy(io.Discard, stalled.Body)
		require.Error(t, err)
	})
}

func countBody(m *member, out http.ResponseWriter, r *http.Request) {
	if size, err := io.Copy(io.Discard, r.Body); err == nil {
		_, _ = fmt.Fprint(out, size, " at ", m.address)
	}
}

func TestALargeBodyIsStreamedToItsOwner(t *testing.T) {
	for _, kind := range []string{"http", "kept"} {
		atBoth(t, kind, func(t *testing.T, w *world, entry, peer *member) {
			w.handler = countBody
			large := strings.Repeat("x", 500_000)
			require.Equal(t, "200 500000 at a:80", w.text(entry, "key=k", strings.NewReader(large)))
			require.Equal(t, "200 500000 at a:80", w.text(entry, "key=k", io.MultiReader(strings.NewReader(large))), "chunked")

			stalled, sender := io.Pipe()
			defer time.AfterFunc(warmUp+2*time.Second, func() { _ = sender.Close() }).Stop()
			result := make(chan string)
			go func() { result <- w.text(entry, "key=k", io.MultiReader(strings.NewReader(large), stalled)) }()
			w.movePromptly(peer)
			require.NotContains(t, <-result, "200")
			time.Sleep(3 * time.Second)
		})
	}
}

func TestAMisdirectedUploadIsSentAgain(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.handler, w.options.MaxBody, w.options.MaxStreamedBody = countBody, 10, 1<<20
		owner, peer := w.pair()
		w.misdirect(owner, peer, time.Second)
		require.Equal(t, "200 500000 at a:80", w.text(peer, "key=k", io.MultiReader(strings.NewReader(strings.Repeat("x", 500_000)))))
	})
}

// misdirect gives one member's new connections to another for a time.
func (w *world) misdirect(from, to *member, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	own := w.listeners[from.address]
	w.listeners[from.address] = w.listeners[to.address]
	time.AfterFunc(d, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.listeners[from.address] = own
	})
}

func echo(m *member, ss grpc.ServerStream) error {
	_ = ss.SetHeader(metadata.Pairs("keys", m.service.Owned(ss.Context()).State))
	ss.SetTrailer(metadata.Pairs("at", m.address))
	for {
		var text wrapperspb.StringValue
		if err := ss.RecvMsg(&text); err != nil {
			return status.Error(codes.OutOfRange, err.Error())
		}
		_ = ss.SendMsg(&text)
	}
}

func (w *world) openEcho(m *member, texts ...string) grpc.ClientStream {
	conn, err := grpc.NewClient("passthrough:///"+m.address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(w.dial))
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	stream, err := conn.NewStream(w.t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test.Test/Stream")
	require.NoError(w.t, err)
	for _, text := range texts {
		require.NoError(w.t, stream.SendMsg(wrapperspb.String(text)))
	}
	for _, text := range texts {
		var got wrapperspb.StringValue
		require.NoError(w.t, stream.RecvMsg(&got))
		require.Equal(w.t, text, got.GetValue())
	}
	return stream
}

func TestAStreamingCallReachesTheOwnerAndEndsWithItsShard(t *testing.T) {
	atBoth(t, "grpc", func(t *testing.T, w *world, entry, peer *member) {
		w.stream = echo
		short, idle := w.openEcho(entry, "one", "two"), w.openEcho(entry, "one")
		header, _ := short.Header()
		require.Equal(t, []string{"0/1"}, header.Get("keys"))
		require.Empty(t, header.Get("weir-receipt"))
		require.NoError(t, short.CloseSend())
		require.Equal(t, codes.OutOfRange, status.Code(short.RecvMsg(&wrapperspb.StringValue{})))
		require.Equal(t, []string{"a:80"}, short.Trailer().Get("at"))
		w.movePromptly(peer)
		require.Equal(t, codes.Aborted, status.Code(idle.RecvMsg(&wrapperspb.StringValue{})))
	})
}

func TestAStreamThatReturnsTheErrorOfItsWatchIsAborted(t *testing.T) {
	atBoth(t, "grpc", func(t *testing.T, w *world, entry, peer *member) {
		c := w.counters()
		w.stream = func(_ *member, ss grpc.ServerStream) error {
			current, _, err := c.Watch(ss.Context(), "k")
			if err != nil {
				return err
			}
			_ = ss.SendMsg(wrapperspb.String("one"))
			<-current.Done()
			return current.Err()
		}
		watcher := w.openEcho(entry, "one")
		w.Move("0", peer.Worker)
		require.Equal(t, codes.Aborted, status.Code(watcher.RecvMsg(&wrapperspb.StringValue{})))
	})
}

func TestAMisdirectedStreamLosesNoMessage(t *testing.T) {
	for successor := range 2 {
		inWorldOf(t, "grpc", 1, func(t *testing.T, w *world) {
			w.stream = echo
			owner, peer := w.pair()
			w.misdirect(owner, peer, time.Second)
			w.BeginMove("0", []*member{peer, w.start("c")}[successor].Worker)
			began := time.Now()
			w.openEcho(peer, "one", "two", "three")
			require.GreaterOrEqual(t, time.Since(began), warmUp)
		})
	}
}

func TestARelayedStreamDoesNotHoldUpAShutdown(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.handler = func(_ *member, out http.ResponseWriter, r *http.Request) {
			out.Header().Set("Content-Type", "text/event-stream")
			out.(http.Flusher).Flush()
			_ = sleep(r.Context(), time.Minute)
		}
		_, peer := w.pair()
		_, err := w.send(peer, "key=k", nil)
		require.NoError(t, err)
		require.NoError(t, peer.Stop())
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		_ = peer.service.Run(ended)
		peer.stop()
		require.Less(t, time.Since(began), 2*time.Second)
	})
}

// strictListener's connections fail a write after its deadline, as real ones do. Those of bufconn fail only one that would block.
type strictListener struct{ net.Listener }

func (l strictListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &strictConn{Conn: conn}, err
}

type strictConn struct {
	net.Conn

	expired atomic.Bool

	mu           sync.Mutex
	readDeadline time.Time
}

func (c *strictConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readDeadline = t
	return c.Conn.SetReadDeadline(t)
}

// Read ignores the timer of a deadline that has been cleared, which bufconn lets take effect if it has just fired. net/http would
// cancel every later request of the connection.
func (c *strictConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if !os.IsTimeout(err) || !c.clearStaleTimeout() {
			return n, err
		}
	}
}

func (c *strictConn) clearStaleTimeout() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readDeadline.IsZero() && c.Conn.SetReadDeadline(time.Time{}) == nil
}

func (c *strictConn) SetWriteDeadline(t time.Time) error {
	c.expired.Store(!t.IsZero() && t.Before(time.Now()))
	return c.Conn.SetWriteDeadline(t)
}

func (c *strictConn) Write(p []byte) (int, error) {
	if c.expired.Load() {
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Write(p)
}

func TestALongPollNeitherHangsNorDelaysAMove(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.handler = func(_ *member, _ http.ResponseWriter, r *http.Request) {
			service.LongPoll(r.Context())
			<-r.Context().Done()
		}
		owner, peer := w.pair()
		poll := w.async(w.via(owner), "poll")
		time.Sleep(45 * time.Second)
		require.Empty(t, w.concerns())
		w.movePromptly(peer)
		require.Equal(t, "unknown", <-poll)
	})
}
