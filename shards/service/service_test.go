package service_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardstest"
)

const (
	warmUp  = 3 * time.Second
	perCall = 10 * time.Millisecond
)

// world is a group of services on an in-memory network. Each request has an id, which its execution records.
type world struct {
	*shardstest.Cluster

	t       *testing.T
	count   int
	grpc    bool
	options service.Options
	adjust  func(*shards.Config)
	secure  *tls.Config // of the servers, or nil
	mount   mount
	outer   []grpc.UnaryServerInterceptor
	// These may be nil. handler replaces the usual one, and stream is that of the method /test.Test/Stream.
	configure func(*service.Config[string])
	handler   func(*member, http.ResponseWriter, *http.Request)
	stream    func(*member, grpc.ServerStream) error
	check     func(context.Context) // replaces the usual unary method

	mu        sync.Mutex
	listeners map[string]*bufconn.Listener
	executed  map[string][]string // the workers, by id
	tokens    map[string]uint64   // the highest that has been used, by key
}

type member struct {
	*shardstest.Worker
	healthpb.UnimplementedHealthServer

	w       *world
	address string
	service *service.Service[string]
	crash   func() // closes the listener and all connections
	stop    func()
}

// mount returns the handler of a member's whole server.
type mount func(m *member, routed http.Handler) http.Handler

const keysPath = "/v1/shop/keys"

// site serves a home page for every path but one, so that a request which has lost its prefix gets a status of 200.
func site(pattern string, h http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(pattern, h)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "the home page") })
	return mux
}

var mounts = map[string]mount{
	"http":   func(_ *member, h http.Handler) http.Handler { return h },
	"prefix": func(_ *member, h http.Handler) http.Handler { return site("/v1/", http.StripPrefix("/v1", h)) },
	"subrouter": func(_ *member, h http.Handler) http.Handler {
		return site("/v1/", http.StripPrefix("/v1", site("/shop/", http.StripPrefix("/shop", site("/keys", h)))))
	},
	"cors": func(_ *member, h http.Handler) http.Handler {
		return before(h, func(w http.ResponseWriter, _ *http.Request) { w.Header().Add("Access-Control-Allow-Origin", "*") })
	},
	"kept": func(m *member, h http.Handler) http.Handler {
		return m.service.KeepRequests(http.StripPrefix("/v1", h))
	},
}

func before(next http.Handler, first http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first(w, r)
		next.ServeHTTP(w, r)
	})
}

// inWorld runs a test with gRPC, and with each way of mounting the HTTP middleware.
func inWorld(t *testing.T, count int, test func(*testing.T, *world)) {
	for _, kind := range append(slices.Sorted(maps.Keys(mounts)), "grpc") {
		t.Run(kind, func(t *testing.T) { inWorldOf(t, kind, count, test) })
	}
}

func inWorldOf(t *testing.T, kind string, count int, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			Cluster: shardstest.New(t), t: t, count: count, grpc: kind == "grpc", adjust: func(*shards.Config) {}, mount: mounts[kind],
			listeners: map[string]*bufconn.Listener{}, executed: map[string][]string{}, tokens: map[string]uint64{},
		}
		if w.grpc { // some tests switch to HTTP
			w.mount = mounts["http"]
		}
		w.options.DialPeer = w.dial
		test(t, w)
	})
}

func (w *world) listen(address string) *bufconn.Listener {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listeners[address] = bufconn.Listen(1 << 16)
	return w.listeners[address]
}

func (w *world) dial(ctx context.Context, address string) (net.Conn, error) {
	w.mu.Lock()
	l := w.listeners[address]
	w.mu.Unlock()
	if l == nil {
		return nil, errors.New("connection refused")
	}
	return l.DialContext(ctx)
}

func keyOfRequest(r *http.Request) string { return r.URL.Query().Get("key") }

func keyOfCall(_ context.Context, _ string, request any) (string, bool) {
	return request.(*healthpb.HealthCheckRequest).GetService(), true
}

func (w *world) start(name string) *member {
	m := &member{w: w, address: name + ":80"}
	config := w.Config(shards.Config{Group: "g", Count: w.count, Resizable: true, Name: name, Address: m.address})
	w.adjust(&config)
	full := service.Config[string]{
		Worker: config, Options: w.options, CatchUp: service.NoCatchUp[string],
		Load: func(ctx context.Context, a shards.Assignment) (string, error) {
			return a.Keys().String(), sleep(ctx, warmUp)
		},
	}
	if w.configure != nil {
		w.configure(&full)
	}
	var err error
	m.service, err = service.New(full)
	require.NoError(w.t, err)
	listener := w.listen(m.address)
	if w.grpc {
		security := insecure.NewCredentials()
		if w.secure != nil {
			security = credentials.NewTLS(w.secure)
		}
		server := grpc.NewServer(grpc.Creds(security), grpc.ChainUnaryInterceptor(w.outer...),
			grpc.ChainUnaryInterceptor(m.service.UnaryServerInterceptor(keyOfCall)),
			grpc.StreamInterceptor(m.service.StreamServerInterceptor(keyOfStream)),
			grpc.UnknownServiceHandler(func(_ any, ss grpc.ServerStream) error { return w.stream(m, ss) }))
		healthpb.RegisterHealthServer(server, m)
		go func() { _ = server.Serve(listener) }()
		m.crash, m.stop = server.Stop, server.GracefulStop
	} else {
		server := &http.Server{Handler: w.mount(m, m.service.HTTP(keyOfRequest, m)), ErrorLog: log.New(w.t.Output(), "", 0)}
		var accepting net.Listener = strictListener{listener}
		if w.secure != nil {
			accepting = tls.NewListener(listener, w.secure)
		}
		go func() { _ = server.Serve(accepting) }()
		m.crash, m.stop = func() { _ = server.Close() }, func() { _ = server.Shutdown(context.Background()) }
	}
	w.t.Cleanup(m.service.Close)
	w.t.Cleanup(m.crash)
	config, handler := m.service.Worker()
	m.Worker = w.Start(config, handler)
	return m
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// execute takes a second for an id that begins with "slow", and does not end by itself for one that begins with "hang".
func (m *member) execute(ctx context.Context, key, id string) {
	w, owned := m.w, m.service.Owned(ctx)
	assert.Equal(w.t, fmt.Sprintf("%s/%d", shards.ShardOf(key, owned.Count()), owned.Count()), owned.State)
	w.mu.Lock()
	w.executed[id] = append(w.executed[id], m.address)
	w.tokens[key] = max(w.tokens[key], owned.Token())
	w.mu.Unlock()
	switch {
	case strings.HasPrefix(id, "fail"):
		owned.Fail(errors.New("the state is in doubt"))
		return
	case strings.HasPrefix(id, "drop"):
		panic(http.ErrAbortHandler)
	case strings.HasPrefix(id, "hang"):
		<-ctx.Done()
		return
	case strings.HasPrefix(id, "slow"):
		_ = sleep(ctx, time.Second)
	}
	if sleep(ctx, perCall) != nil {
		w.t.Errorf("%s was interrupted", id)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	assert.Equal(w.t, w.tokens[key], owned.Token(), "a successor has begun before %s had finished", id)
}

func (m *member) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if m.w.handler != nil {
		m.w.handler(m, w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	m.execute(r.Context(), keyOfRequest(r), r.Header.Get("Id"))
	w.Header().Set("Id", r.Header.Get("Id"))
	_, _ = w.Write(body)
}

func (m *member) Check(ctx context.Context, r *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	if m.w.check != nil {
		m.w.check(ctx)
		return &healthpb.HealthCheckResponse{}, nil
	}
	id := metadata.ValueFromIncomingContext(ctx, "id")[0]
	m.execute(ctx, r.GetService(), id)
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, grpc.SetHeader(ctx, metadata.Pairs("id", id))
}

// caller sends a request, and returns "ok", "not-executed", "unknown" or another failure.
type caller func(ctx context.Context, key, id string) string

// via returns a caller that sends all requests to one worker, or with nil to their owners.
func (w *world) via(m *member) caller {
	var client *service.Client
	address := "any:80"
	if m != nil {
		address = m.address
	} else {
		client = w.client()
	}
	if w.grpc {
		return w.grpcCaller(address, client)
	}
	return w.httpCaller(address, client)
}

func (w *world) httpCaller(address string, client *service.Client) caller {
	var transport http.RoundTripper = &http.Transport{
		DisableKeepAlives: true, DialContext: func(ctx context.Context, _, a string) (net.Conn, error) { return w.dial(ctx, a) },
	}
	if client != nil {
		transport = client.Transport(keyOfRequest)
	}
	return func(ctx context.Context, key, id string) string {
		// net/http is most eager to repeat a GET without a body.
		method, sent := http.MethodGet, ""
		if len(id)%2 == 1 {
			method, sent = http.MethodPost, id
		}
		r, _ := http.NewRequestWithContext(ctx, method, "http://"+address+keysPath+"?key="+key, strings.NewReader(sent))
		r.Header.Set("Id", id)
		response, err := transport.RoundTrip(r)
		switch {
		case errors.Is(err, service.ErrNotExecuted):
			return "not-executed"
		case errors.Is(err, service.ErrOutcomeUnknown):
			return "unknown"
		case err != nil:
			return err.Error()
		}
		defer func() { _ = response.Body.Close() }()
		body, _ := io.ReadAll(response.Body)
		assert.LessOrEqual(w.t, len(response.Header.Values("Access-Control-Allow-Origin")), 1)
		assert.Empty(w.t, response.Header.Values("Weir-Receipt"))
		if response.StatusCode == http.StatusOK && string(body) == sent && response.Header.Get("Id") == id {
			return "ok"
		}
		return response.Header.Get(service.OutcomeHeader)
	}
}

func (w *world) grpcCaller(address string, client *service.Client) caller {
	options := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(w.dial)}
	if client != nil {
		options = append(options, grpc.WithUnaryInterceptor(client.UnaryClientInterceptor(keyOfCall)))
	}
	conn, err := grpc.NewClient("passthrough:///"+address, options...)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	return func(ctx context.Context, key, id string) string {
		var header metadata.MD
		ctx = metadata.AppendToOutgoingContext(ctx, "id", id)
		reply, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: key}, grpc.Header(&header))
		if reply.GetStatus() == healthpb.HealthCheckResponse_SERVING && slices.Equal(header.Get("id"), []string{id}) {
			return "ok"
		}
		return map[codes.Code]string{codes.Unavailable: "not-executed", codes.Unknown: "unknown"}[status.Code(err)]
	}
}

func (w *world) executions(id string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.executed[id])
}

func (w *world) async(call caller, id string) <-chan string {
	outcome := make(chan string, 1)
	go func() { outcome <- call(w.t.Context(), "k", id) }()
	return outcome
}

func TestDeploysAndResizesFailAndDelayNoRequest(t *testing.T) {
	inWorld(t, 8, func(t *testing.T, w *world) {
		old := []*member{w.start("a"), w.start("b")}
		for shard := range 8 {
			w.Move(strconv.Itoa(shard), old[shard%2].Worker)
		}
		entry := w.start("c")
		callers := []caller{w.via(entry), w.via(nil)}
		var requests sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		requests.Go(func() {
			for i := 0; sleep(ctx, 20*time.Millisecond) == nil; i++ {
				requests.Go(func() {
					id, began := fmt.Sprint("r", i), time.Now()
					assert.Equal(t, "ok", callers[i%2](t.Context(), fmt.Sprint("key", i%50), id), id)
					assert.Less(t, time.Since(began), 250*time.Millisecond, id)
					assert.Len(t, w.executions(id), 1, id)
				})
			}
		})
		for i, m := range old {
			w.start(fmt.Sprint("new", i))
			began := time.Now()
			require.NoError(t, m.Stop())
			assert.GreaterOrEqual(t, time.Since(began), warmUp)
			m.stop()
			w.Resize("g", []int{12, 3}[i])
		}
		time.Sleep(time.Second)
		stop()
		requests.Wait()
		require.Greater(t, len(w.executed), 300)
	})
}

func TestTheOldOwnerFinishesItsRequestsWhileNewOnesAreHeld(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.start("a")
		w.Owner("g", "0")
		b := w.start("b")
		w.BeginMove("0", b.Worker)
		time.Sleep(warmUp - 300*time.Millisecond)
		slow := w.async(w.via(b), "slow")
		time.Sleep(600 * time.Millisecond)
		atOld, atNew := w.async(w.via(a), "at old"), w.async(w.via(b), "at new")
		require.Equal(t, []string{"ok", "ok", "ok"}, []string{<-slow, <-atOld, <-atNew})
		require.Equal(t, map[string][]string{"slow": {"a:80"}, "at old": {"b:80"}, "at new": {"b:80"}}, w.executed)
	})
}

func TestARequestThatMayHaveBeenExecutedIsNotRepeated(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.start("a")
		w.Owner("g", "0")
		forwarding, direct := w.via(w.start("b")), w.via(nil)
		for _, call := range []caller{forwarding, direct} { // net/http repeats only on a connection that it has used before
			require.Equal(t, "ok", call(t.Context(), "k", "first"))
		}
		lost := []<-chan string{w.async(forwarding, "hang"), w.async(direct, "hang 2")}
		time.Sleep(time.Second)
		a.crash()
		require.Equal(t, []string{"unknown", "unknown"}, []string{<-lost[0], <-lost[1]})

		// These cannot reach the dead owner, so they wait for its successor.
		later := []<-chan string{w.async(forwarding, "later"), w.async(direct, "later 2")}
		a.CutLease()
		require.Equal(t, []string{"ok", "ok"}, []string{<-later[0], <-later[1]})
		require.Equal(t, []string{"a:80", "a:80", "b:80"}, slices.Concat(w.executions("hang"), w.executions("hang 2"), w.executions("later")))
	})
}

func TestHeldRequestsAreLimitedInNumberAndTime(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.options.MaxHeld, w.options.MaxHold = 1, time.Second
		call := w.via(w.start("a")) // which has no shard until it has warmed up
		began := time.Now()
		held := w.async(call, "held")
		synctest.Wait()
		require.Equal(t, "not-executed", call(t.Context(), "k", "one too many"))
		require.Zero(t, time.Since(began))
		require.Equal(t, "not-executed", <-held)
		require.Equal(t, time.Second, time.Since(began))
		require.Empty(t, w.executed)
		w.Owner("g", "0")
		require.Equal(t, "ok", call(t.Context(), "k", "afterwards"))
	})
}

func TestAWorkerThatIsNotTheOwnerNeverForwardsARoutedRequest(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.start("a")
		w.Owner("g", "0")
		b := w.start("b")
		w.mu.Lock()
		w.listeners[a.address] = w.listeners[b.address] // b now forwards to itself
		w.mu.Unlock()
		require.Equal(t, "not-executed", w.via(b)(t.Context(), "k", "lost"))
		require.Empty(t, w.executed)
	})
}

func TestOnlyFailOrAStuckRequestRestartsTheShard(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.adjust = func(c *shards.Config) { c.ProgressDeadline, c.StopGrace = 8*time.Second, time.Second }
		call := w.via(w.start("a"))
		token := func() uint64 {
			require.Equal(t, "ok", call(t.Context(), "k", "probe"))
			return w.tokens["k"]
		}
		first := token()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		call(ctx, "k", "hang")
		require.Len(t, w.executions("hang"), 1)
		time.Sleep(time.Minute)
		require.Equal(t, first, token(), "after a caller's timeout, and a minute without requests")

		call(t.Context(), "k", "fail")
		second := token()
		require.Greater(t, second, first)
		call(t.Context(), "k", "hang")
		require.Greater(t, token(), second)
	})
}

func TestALargeBodyIsRejectedBeforeItIsExecuted(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.grpc, w.options.MaxBody = false, 4
		call := w.via(w.start("a"))
		require.Equal(t, "ok", call(t.Context(), "k", "123"))
		require.Equal(t, "not-executed", call(t.Context(), "k", "12345"))
		require.Empty(t, w.executions("12345"))
	})
}

func TestPeersAreVerifiedWithTheUsersTLSSettings(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		public, private, err := ed25519.GenerateKey(rand.Reader)
		require.NoError(t, err)
		template := &x509.Certificate{DNSNames: []string{"a"}, NotAfter: time.Now().Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		require.NoError(t, err)
		w.secure = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
		w.start("a")
		w.Owner("g", "0")

		w.options.PeerTLS, w.options.MaxHold = &tls.Config{RootCAs: x509.NewCertPool()}, time.Second
		require.Equal(t, "not-executed", w.via(nil)(t.Context(), "k", "untrusted"))
		certificate, err := x509.ParseCertificate(der)
		require.NoError(t, err)
		w.options.PeerTLS = &tls.Config{RootCAs: x509.NewCertPool()}
		w.options.PeerTLS.RootCAs.AddCert(certificate)
		require.Equal(t, "ok", w.via(nil)(t.Context(), "k", "trusted"))
		w.secure = nil
		require.Equal(t, "ok", w.via(w.start("b"))(t.Context(), "k", "for a host that the certificate does not name"))
	})
}

// By itself, net/http sends a GET again if a connection that it has used before is closed without a response.
func TestAGetIsNotRepeatedAtAnOwnerThatHasDroppedTheConnection(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.grpc = false
		w.start("a")
		call := w.via(nil)
		require.Equal(t, "ok", call(t.Context(), "k", "first"))
		require.Equal(t, "unknown", call(t.Context(), "k", "drop"))
		require.Len(t, w.executions("drop"), 1)
	})
}

func TestAShardWhoseCallersAllGiveUpIsNotReportedAsWorking(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		call := w.via(w.start("a"))
		working := func() bool {
			found, err := weirv1.NewGroupsClient(w.Client()).GetGroup(t.Context(), &weirv1.GetGroupRequest{Name: "g"})
			require.NoError(t, err)
			return found.GetGroup().GetRunning() == 1
		}
		require.Equal(t, "ok", call(t.Context(), "k", "first"))
		token := w.tokens["k"]
		for range 45 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			call(ctx, "k", "hang")
			cancel()
		}
		require.False(t, working())
		require.Equal(t, "ok", call(t.Context(), "k", "recovered"))
		time.Sleep(10 * time.Second)
		require.True(t, working())
		require.Equal(t, token, w.tokens["k"], "the shard has not been restarted")
	})
}
