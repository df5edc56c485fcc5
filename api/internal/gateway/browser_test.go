package gateway_test

import (
	"crypto/tls"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/internal/gateway"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

// withTLSFixture also passes a function that connects with the certificate NAME.ROLE.
func withTLSFixture(t *testing.T, run func(t *testing.T, f *fixture, as func(name string) net.Conn)) {
	var ca identitytest.CA
	withFixture(t, func(t *testing.T, f *fixture) {
		run(t, f, func(name string) net.Conn { return secure(t, ca.Store(name), f.dial()) })
	}, func(t *testing.T, c *gateway.Config) {
		ca = identitytest.New(t)
		c.Credentials, c.Rate = grpctls.New(ca.Store("s1.server"), nil), 1
	})
}

// secure offers the protocols that browsers and curl do.
func secure(t *testing.T, store *identity.Store, raw net.Conn) net.Conn {
	conn, err := store.Connect(t.Context(), raw, "h2", "http/1.1")
	require.NoError(t, err)
	require.Equal(t, "http/1.1", conn.ConnectionState().NegotiatedProtocol)
	return conn
}

func requireOnlySameOrigin(t *testing.T, f *fixture, dial func() net.Conn) {
	resp := roundTrip(t, dial(), request(unaryPath, nil, "Sec-Fetch-Site", "same-origin", "Origin", "http://localhost:7441"))
	require.Equal(t, http.StatusOK, resp.StatusCode)
	f.forbidCalls()
	for _, headers := range [][]string{
		{"Sec-Fetch-Site", "cross-site", "Origin", "https://other.example"},
		{"Sec-Fetch-Site", "same-site", "Origin", "http://localhost:3000"},
		{"Origin", "http://localhost:3000"}, // a browser without Sec-Fetch-Site
		{"Origin", "null"},
	} {
		for _, path := range []string{unaryPath, streamPath} {
			requireError(t, roundTrip(t, dial(), request(path, nil, headers...)), http.StatusForbidden, "ORIGIN_NOT_ALLOWED", "another origin")
		}
	}
	preflight := request(unaryPath, nil, "Origin", "https://other.example", "Access-Control-Request-Method", "POST")
	preflight.Method = http.MethodOptions
	resp = roundTrip(t, dial(), preflight)
	require.Equal(t, http.StatusMethodNotAllowed, resp.StatusCode)
	require.Empty(t, resp.Header.Get("Access-Control-Allow-Origin"))

	resp = roundTrip(t, dial(), get("/", "Sec-Fetch-Site", "cross-site")) // a link in an alert
	require.Equal(t, "console", bodyOf(t, resp))
	require.Equal(t, "DENY", resp.Header.Get("X-Frame-Options"))
}

func TestOtherOriginsCannotCall(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) { requireOnlySameOrigin(t, f, f.dial) })
	withTLSFixture(t, func(t *testing.T, f *fixture, as func(string) net.Conn) {
		requireOnlySameOrigin(t, f, func() net.Conn { return as("ann.operator") })
	})
}

func TestPlaintextAcceptsOnlyLoopbackHosts(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		for _, host := range []string{"localhost", "LocalHost:1", "127.0.0.1:7441", "127.0.0.2", "[::1]:7441", "[::1]"} {
			require.Equal(t, http.StatusOK, f.post("{}", "Host", host).StatusCode, host)
		}
		f.forbidCalls()
		for _, host := range []string{"other.example:7441", "localhost.other.example", "127.0.0.1.other.example", "0.0.0.0:7441"} {
			headers := []string{"Host", host, "Origin", "http://" + host, "Sec-Fetch-Site", "same-origin", "X-Forwarded-Host", "localhost"}
			for _, r := range []*http.Request{request(unaryPath, nil, headers...), get("/", headers...), get("/openapi.json", headers...)} {
				requireError(t, f.do(r), http.StatusForbidden, "HOST_NOT_ALLOWED", host)
			}
		}
	})
}

func TestTLSNeedsTheClustersCertificate(t *testing.T) {
	withTLSFixture(t, func(t *testing.T, f *fixture, as func(string) net.Conn) {
		require.Equal(t, "console", bodyOf(t, roundTrip(t, as("ann.reader"), get("/", "Host", "s1.example.com"))))
		f.forbidCalls()
		for _, r := range []*http.Request{get("/"), request(unaryPath, nil)} {
			resp := f.do(r)
			require.Equal(t, http.StatusBadRequest, resp.StatusCode)
			require.Contains(t, bodyOf(t, resp), "use https://")
		}
		// This client trusts the server, but the server does not trust its CA.
		foreign := tls.Client(f.dial(), &tls.Config{InsecureSkipVerify: true, GetClientCertificate: foreignCertificate(t)})
		require.NoError(t, get("/").Write(foreign))
		_, err := foreign.Read(make([]byte, 1))
		require.ErrorContains(t, err, "unknown certificate authority")

		anonymous := tls.Client(f.dial(), &tls.Config{InsecureSkipVerify: true})
		require.NoError(t, get("/").Write(anonymous))
		_, err = anonymous.Read(make([]byte, 1))
		require.ErrorContains(t, err, "certificate required")
	})
}

func foreignCertificate(t *testing.T) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	files := identitytest.New(t).Files("ann.operator", time.Hour)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, err }
}
