package service_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

// tlsAs returns settings for both sides of a connection, with a certificate of that name.
func tlsAs(t *testing.T, name string) *tls.Config {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}, ClientAuth: tls.RequestClientCert,
		InsecureSkipVerify: true,
	}
}

// identity describes a sender as a handler sees it. The in-memory network has one address, bufconn.
func identity(address string, state *tls.ConnectionState) string {
	if address != "bufconn" {
		address = "no address"
	}
	switch {
	case state == nil:
		return address + ", plaintext"
	case len(state.PeerCertificates) == 0:
		return address + ", TLS"
	default:
		return address + ", TLS as " + state.PeerCertificates[0].Subject.CommonName
	}
}

func identityOfCall(ctx context.Context) string {
	p, _ := peer.FromContext(ctx)
	if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
		return identity(p.Addr.String(), &info.State)
	}
	return identity(p.Addr.String(), nil)
}

// asker returns the identity that the owner's handler has seen, or the failure. secure is nil for plaintext, and client for a request
// that enters at the worker.
type asker func(w *world, entry *member, secure *tls.Config, client *service.Client) string

func askByHTTP(w *world, entry *member, secure *tls.Config, client *service.Client) string {
	w.handler = func(_ *member, out http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(out, identity(r.RemoteAddr, r.TLS))
	}
	var transport http.RoundTripper = &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: secure, DialContext: func(ctx context.Context, _, a string) (net.Conn, error) { return w.dial(ctx, a) },
	}
	if client != nil {
		transport = client.Transport(keyOfRequest)
	}
	scheme := map[bool]string{true: "http", false: "https"}[secure == nil]
	r, _ := http.NewRequestWithContext(w.t.Context(), http.MethodGet, scheme+"://"+entry.address+"/?key=k", nil)
	response, err := transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

func (w *world) connect(entry *member, secure *tls.Config, options ...grpc.DialOption) *grpc.ClientConn {
	security := insecure.NewCredentials()
	if secure != nil {
		security = credentials.NewTLS(secure)
	}
	conn, err := grpc.NewClient("passthrough:///"+entry.address, append(options, grpc.WithTransportCredentials(security), grpc.WithContextDialer(w.dial))...)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func askByCall(w *world, entry *member, secure *tls.Config, client *service.Client) (seen string) {
	w.check = func(ctx context.Context) { seen = identityOfCall(ctx) }
	var options []grpc.DialOption
	if client != nil {
		options = append(options, grpc.WithUnaryInterceptor(client.UnaryClientInterceptor(keyOfCall)))
	}
	if _, err := healthpb.NewHealthClient(w.connect(entry, secure, options...)).Check(w.t.Context(), &healthpb.HealthCheckRequest{Service: "k"}); err != nil {
		return err.Error()
	}
	return seen
}

func askByStream(w *world, entry *member, secure *tls.Config, _ *service.Client) string {
	w.stream = func(_ *member, ss grpc.ServerStream) error {
		return ss.SendMsg(wrapperspb.String(identityOfCall(ss.Context())))
	}
	stream, err := w.connect(entry, secure).NewStream(w.t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test.Test/Stream")
	require.NoError(w.t, err)
	require.NoError(w.t, stream.SendMsg(wrapperspb.String("")))
	var got wrapperspb.StringValue
	if err := stream.RecvMsg(&got); err != nil {
		return err.Error()
	}
	return got.GetValue()
}

func withEachProtocol(t *testing.T, test func(*testing.T, *world, asker)) {
	for name, c := range map[string]struct {
		kind string
		ask  asker
	}{"http": {"http", askByHTTP}, "a call": {"grpc", askByCall}, "a stream": {"grpc", askByStream}} {
		t.Run(name, func(t *testing.T) { inWorldOf(t, c.kind, 1, func(t *testing.T, w *world) { test(t, w, c.ask) }) })
	}
}

func TestAForwardedRequestHasNeitherTheForwardersAddressNorItsCertificate(t *testing.T) {
	withEachProtocol(t, func(t *testing.T, w *world, ask asker) {
		w.secure, w.options.PeerTLS = tlsAs(t, "server"), tlsAs(t, "worker")
		owner, forwarder := w.pair()
		w.secure = nil
		plaintextEntry, caller := w.start("c"), tlsAs(t, "caller")
		require.Equal(t, "bufconn, TLS as caller", ask(w, owner, caller, nil))
		require.Equal(t, "no address, TLS", ask(w, forwarder, caller, nil))
		require.Equal(t, "no address, plaintext", ask(w, plaintextEntry, nil, nil))
	})
}

func TestADirectClientKeepsItsOwnIdentity(t *testing.T) {
	for kind, ask := range map[string]asker{"http": askByHTTP, "grpc": askByCall} {
		inWorldOf(t, kind, 1, func(t *testing.T, w *world) {
			w.secure, w.options.PeerTLS = tlsAs(t, "server"), tlsAs(t, "client")
			owner := w.start("a")
			require.Equal(t, "bufconn, TLS as client", ask(w, owner, w.options.PeerTLS, w.client()))
		})
	}
}

func TestARequestOverTLSIsForwardedInPlaintextOnlyByChoice(t *testing.T) {
	withEachProtocol(t, func(t *testing.T, w *world, ask asker) {
		w.start("a")
		w.Owner("g", "0")
		w.secure = tlsAs(t, "server")
		require.Contains(t, ask(w, w.start("b"), w.secure, nil), "REQUEST_NOT_EXECUTED: PEER_TLS_REQUIRED")
		w.options.PlaintextPeers = true
		require.Equal(t, "no address, plaintext", ask(w, w.start("c"), w.secure, nil))
	})
}

func TestADirectClientDropsTLSOnlyByChoice(t *testing.T) {
	for kind, ask := range map[string]asker{"http": askByHTTP, "grpc": askByCall} {
		inWorldOf(t, kind, 1, func(t *testing.T, w *world) {
			owner, caller := w.start("a"), tlsAs(t, "caller")
			require.Contains(t, ask(w, owner, caller, w.clientWith(w.options)), "REQUEST_NOT_EXECUTED: PEER_TLS_REQUIRED", kind)
			w.options.PlaintextPeers = true
			require.Equal(t, "bufconn, plaintext", ask(w, owner, caller, w.clientWith(w.options)), kind)
		})
	}
}

// wrappedTLS is how libraries such as SPIFFE's describe a connection.
type wrappedTLS struct{ credentials.TLSInfo }

func TestACallWithOtherCredentialsIsNotForwardedInPlaintext(t *testing.T) {
	inWorldOf(t, "grpc", 1, func(t *testing.T, w *world) {
		w.outer = append(w.outer, func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return next(peer.NewContext(ctx, &peer.Peer{Addr: &net.TCPAddr{}, AuthInfo: wrappedTLS{}}), request)
		})
		_, forwarder := w.pair()
		require.Contains(t, askByCall(w, forwarder, nil, nil), "PEER_TLS_REQUIRED")
	})
}

func TestAHijackedConnectionHidesTheForwarderToo(t *testing.T) {
	inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
		w.handler = func(_ *member, out http.ResponseWriter, _ *http.Request) {
			conn, _, err := http.NewResponseController(out).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			_, _ = fmt.Fprintf(conn, "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nSeen: %s\r\n\r\n", identity(conn.RemoteAddr().String(), nil))
			_ = conn.Close()
		}
		owner, forwarder := w.pair()
		for entry, want := range map[*member]string{owner: "bufconn, plaintext", forwarder: "no address, plaintext"} {
			response, _ := w.exchange(entry, "GET /?key=k", "Connection: Upgrade\r\nUpgrade: websocket\r\n", "") //nolint:bodyclose // exchange has read it
			require.Equal(t, want, response.Header.Get("Seen"))
		}
	})
}

// client chooses plaintext where a gRPC client has to.
func (w *world) client() *service.Client {
	options := w.options
	options.PlaintextPeers = w.grpc
	return w.clientWith(options)
}

func (w *world) clientWith(options service.Options) *service.Client {
	client, err := service.NewClient(w.Config(shards.Config{Group: "g", Process: new(shards.Process)}), options)
	require.NoError(w.t, err)
	w.t.Cleanup(client.Close)
	return client
}
