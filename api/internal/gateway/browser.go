package gateway

import (
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

// checkBrowser rejects requests that another site's page makes through a user's browser. The browser can reach loopback, and
// presents the user's certificate for any page, so neither the address nor the certificate shows that the user meant to make
// the call.
func (g *Gateway) checkBrowser(r *http.Request) error {
	// DNS rebinding makes a foreign name point here, and its pages same-origin. With TLS the browser detects that, because
	// the server's certificate lacks the name.
	host := strings.ToLower((&url.URL{Host: r.Host}).Hostname())
	if _, secure := grpctls.Peer(r.Context()); !secure && !identity.IsLoopback(net.JoinHostPort(host, "0")) {
		return forbidden(reasonHost, "the Host header is %.100q, but a server without TLS accepts only localhost and loopback addresses, "+
			"to prevent DNS rebinding", r.Host).
			Next("use one of them in the URL")
	}
	if g.origins.Check(r) != nil {
		return forbidden(reasonOrigin, "a page of another origin (%.100q) may not call the API; open the console on this server, "+
			"or call the API from outside a browser", r.Header.Get("Origin"))
	}
	return nil
}

// setBrowserHeaders keeps other origins from embedding a response.
func setBrowserHeaders(h http.Header) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
}
