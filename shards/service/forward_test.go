package service_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/shards/service"
)

// pair starts the owner of the only shard, and a worker that forwards to it.
func (w *world) pair() (owner, peer *member) {
	owner = w.start("a")
	w.Owner("g", "0")
	return owner, w.start("b")
}

// replace gives a member's address to a server that responds to every request as the member would, but executes nothing. receipt computes
// that server's receipt from the request's ticket.
func (w *world) replace(m *member, receipt func(ticket string) []string) {
	m.crash()
	listener := w.listen(m.address)
	if w.grpc {
		server := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
			in, _ := metadata.FromIncomingContext(ctx)
			_ = grpc.SetHeader(ctx, metadata.MD{"id": in["id"]})
			_ = grpc.SetTrailer(ctx, metadata.MD{"weir-receipt": receipt(in["weir-routed"][1])})
			return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
		}))
		healthpb.RegisterHealthServer(server, health.NewServer())
		go func() { _ = server.Serve(listener) }()
		m.crash = server.Stop
	} else {
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header()["Id"], w.Header()["Weir-Receipt"] = r.Header["Id"], receipt(r.Header["Weir-Routed"][1])
			_, _ = io.Copy(w, r.Body)
		})}
		go func() { _ = server.Serve(listener) }()
		m.crash = func() { _ = server.Close() }
	}
	w.t.Cleanup(m.crash)
	time.Sleep(time.Second) // the senders notice that their connections are closed
}

func TestAResponseCountsOnlyWithTheReceiptOfItsRequest(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		owner, peer := w.pair()
		callers := []caller{w.via(peer), w.via(nil)}
		changed := func(old, replacement string) func(string) []string {
			return func(ticket string) []string {
				return []string{"served " + strings.Replace(ticket, old, replacement, 1)}
			}
		}
		for name, receipt := range map[string]func(string) []string{
			"none": func(string) []string { return nil }, "without a ticket": func(string) []string { return []string{"served"} },
			"of another request": changed("/", "x/"), "of another group": changed("/g/", "/h/"), "of another shard": changed("/0/", "/1/"),
		} {
			w.replace(owner, receipt)
			for _, call := range callers {
				require.Equal(t, "unknown", call(t.Context(), "k", "write"), name)
			}
		}
		w.replace(owner, changed("", ""))
		require.Equal(t, "ok", callers[0](t.Context(), "k", "write"), "the control")
	})
}

// exchange sends a request byte for byte.
func (w *world) exchange(m *member, line, header, body string) (*http.Response, string) {
	conn, err := w.dial(w.t.Context(), m.address)
	require.NoError(w.t, err)
	defer func() { _ = conn.Close() }()
	_, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: shop\r\n%sContent-Length: %d\r\n\r\n%s", line, header, len(body), body)
	require.NoError(w.t, err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(w.t, err)
	defer func() { _ = response.Body.Close() }()
	var content io.Reader = response.Body
	for range response.Header.Values("Content-Encoding") {
		content, err = gzip.NewReader(content)
		require.NoError(w.t, err)
	}
	text, err := io.ReadAll(content)
	require.NoError(w.t, err)
	return response, string(text)
}

func describe(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Header.Del("Content-Length")
	w.Header().Set("Content-Type", "text/plain")
	_, _ = fmt.Fprintln(w, r.Method, r.Host, r.RequestURI, r.URL.Path, r.Header, r.PostForm, string(body))
}

type compressingWriter struct {
	http.ResponseWriter

	to io.Writer
}

func (w compressingWriter) WriteHeader(status int) {
	w.Header().Set("Content-Encoding", "gzip")
	w.Header().Del("Content-Length")
	w.ResponseWriter.WriteHeader(status)
}

func (w compressingWriter) Write(p []byte) (int, error) {
	w.Header().Set("Content-Encoding", "gzip")
	return w.to.Write(p)
}

// compress sets one header field in advance, and does not look at the encoding that a response already has.
func compress(next http.Handler, name, value string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept-Encoding") == "gzip" {
			w.Header().Set(name, value)
			zipped := gzip.NewWriter(w)
			defer func() { _ = zipped.Close() }()
			w = compressingWriter{w, zipped}
		}
		next.ServeHTTP(w, r)
	})
}

func TestTheOwnerSeesTheRequestAsTheClientSentIt(t *testing.T) {
	const multipart = "Content-Type: multipart/form-data; boundary=b\r\n"
	const part = "--b\r\nContent-Disposition: form-data; name=\"n\"\r\n\r\n1\r\n--b--\r\n"
	parse := func(_ http.ResponseWriter, r *http.Request) { r.FormValue("n") }
	var zipped bytes.Buffer
	zipper := gzip.NewWriter(&zipped)
	_, _ = zipper.Write([]byte("plain"))
	require.NoError(t, zipper.Close())
	for name, c := range map[string]struct {
		header, body string
		outer        http.HandlerFunc
		keep         bool
		refused      bool
	}{
		"empty body": {outer: func(_ http.ResponseWriter, r *http.Request) { r.Header.Set("Size", fmt.Sprint(r.ContentLength)) }},
		"rewritten URL": {body: "x", outer: func(w http.ResponseWriter, r *http.Request) {
			r.URL.Path += "/more"
			w.Header().Add("Vary", "Origin")
		}},
		"form":           {header: "Content-Type: application/x-www-form-urlencoded\r\n", body: "n=1&m=2", outer: parse},
		"multipart":      {header: multipart, body: part, outer: parse, refused: true},
		"kept multipart": {header: multipart, body: part, outer: parse, keep: true},
		"consumed body":  {body: "x", refused: true, outer: func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) }},
		"random key":     {refused: true, outer: func(_ http.ResponseWriter, r *http.Request) { r.URL.RawQuery = fmt.Sprintf("key=%p", r) }},
		"replaced header": {header: "Authorization: ann\r\n", keep: true, outer: func(_ http.ResponseWriter, r *http.Request) {
			r.Header = http.Header{"User": r.Header["Authorization"]}
		}},
		"decompressed body": {body: zipped.String(), keep: true, outer: func(_ http.ResponseWriter, r *http.Request) {
			r.Body, _ = gzip.NewReader(r.Body)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
				w.mount = func(m *member, _ http.Handler) http.Handler {
					h := before(http.StripPrefix("/v1", m.service.HTTP(keyOfRequest, http.HandlerFunc(describe))), c.outer)
					if c.keep {
						return m.service.KeepRequests(h)
					}
					return h
				}
				owner, peer := w.pair()
				const line = "POST /v1/a%2fb//c|d?key=k&x=%zz;y"
				direct, want := w.exchange(owner, line, c.header, c.body)
				forwarded, got := w.exchange(peer, line, c.header, c.body)
				require.Equal(t, http.StatusOK, direct.StatusCode)
				if c.refused {
					require.Equal(t, http.StatusInternalServerError, forwarded.StatusCode)
					require.Equal(t, "not-executed", forwarded.Header.Get(service.OutcomeHeader))
					return
				}
				require.Equal(t, want, got)
				direct.Header["Date"] = forwarded.Header["Date"]
				require.Equal(t, direct.Header, forwarded.Header)
			})
		})
	}
}

func TestAForwardedResponseIsCompressedOnce(t *testing.T) {
	for name, value := range map[string]string{"Content-Encoding": "gzip", "Vary": "Accept-Encoding"} {
		inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
			w.mount = func(_ *member, h http.Handler) http.Handler { return compress(h, name, value) }
			_, peer := w.pair()
			response, body := w.exchange(peer, "POST /?key=k", "Accept-Encoding: gzip\r\n", "text")
			require.Equal(t, []string{"gzip"}, response.Header.Values("Content-Encoding"))
			require.Equal(t, "text", body)
		})
	}
}

func TestATimeoutAtTheOwnerKeepsItsStatus(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		timeouts := map[string]time.Duration{"a:80": time.Second, "b:80": time.Minute}
		w.mount = func(m *member, h http.Handler) http.Handler { return http.TimeoutHandler(h, timeouts[m.address], "") }
		_, peer := w.pair()
		response, _ := w.exchange(peer, "POST /?key=k", "Id: hang\r\n", "")
		require.Equal(t, http.StatusServiceUnavailable, response.StatusCode)
		require.Equal(t, "unknown", response.Header.Get(service.OutcomeHeader))
	})
}

func TestAForwardedCallKeepsItsAuthority(t *testing.T) {
	inWorldOf(t, "grpc", 1, func(t *testing.T, w *world) {
		seen := make(chan string, 2)
		w.outer = append(w.outer, func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			seen <- metadata.ValueFromIncomingContext(ctx, ":authority")[0]
			return next(ctx, request)
		})
		_, peer := w.pair()
		require.Equal(t, "ok", w.via(peer)(t.Context(), "k", "write"))
		require.Equal(t, []string{"b:80", "b:80"}, []string{<-seen, <-seen})
	})
}

func TestAWebSocketGetsItsReceipt(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.mount = func(m *member, _ http.Handler) http.Handler {
			return m.service.HTTP(keyOfRequest, websocket.Handler(func(c *websocket.Conn) { _, _ = io.Copy(c, c) }))
		}
		_, peer := w.pair()
		conn, err := w.dial(t.Context(), peer.address)
		require.NoError(t, err)
		config, err := websocket.NewConfig("ws://shop/?key=k", "http://shop/")
		require.NoError(t, err)
		socket, err := websocket.NewClient(config, conn)
		require.NoError(t, err)
		var echo string
		require.NoError(t, websocket.Message.Send(socket, "two\nlines"))
		require.NoError(t, websocket.Message.Receive(socket, &echo))
		require.Equal(t, "two\nlines", echo)
		require.NoError(t, socket.Close())
	})
}

func TestTheOwnerChecksTheTicket(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		owner, _ := w.pair()
		const key = "8254c329a92850f6/" // the digest of "k", and any cluster
		for routed, want := range map[string]int{
			"g":                           http.StatusMisdirectedRequest,
			"g, 1/g/0/" + key:             http.StatusOK,
			"g, 1/g/0/" + key + "staging": http.StatusMisdirectedRequest,
			"h, 1/h/0/" + key:             http.StatusMisdirectedRequest,
			"g, 1/g/1/" + key:             http.StatusMisdirectedRequest,
			"g, 1/g/0/12345678/":          http.StatusMisdirectedRequest,
		} {
			response, _ := w.exchange(owner, "POST /?key=k", "Id: "+routed+"\r\nWeir-Routed: "+routed+"\r\n", "")
			require.Equal(t, want, response.StatusCode, routed)
			require.Equal(t, want == http.StatusOK, len(w.executions(routed)) == 1, routed)
		}
	})
}

func TestAClientLearnsThatOuterMiddlewareHasRejectedIt(t *testing.T) {
	for _, kind := range []string{"http", "grpc"} {
		inWorldOf(t, kind, 1, func(t *testing.T, w *world) {
			w.mount = func(*member, http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
			}
			w.outer = append(w.outer, func(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) {
				return nil, status.Error(codes.Unauthenticated, "the token has expired")
			})
			w.start("a")
			client := w.client()
			if w.grpc {
				call := client.UnaryClientInterceptor(keyOfCall)
				err := call(t.Context(), healthpb.Health_Check_FullMethodName, &healthpb.HealthCheckRequest{}, &healthpb.HealthCheckResponse{}, nil, nil)
				require.Equal(t, codes.Unauthenticated, status.Code(err))
				return
			}
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://shop/", nil)
			response, err := client.Transport(keyOfRequest).RoundTrip(request)
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			require.Equal(t, http.StatusUnauthorized, response.StatusCode)
		})
	}
}
