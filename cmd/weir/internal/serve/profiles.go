package serve

import (
	"context"
	"net"
	"net/http"
	"net/http/pprof"

	"github.com/weir-project/weir/internal/base/identity"
)

// connKey is the context key of a request's connection.
type connKey struct{}

func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// profileHandler serves Go's runtime profiles under /debug/pprof/. Other roles may read the metrics on the same port, but a
// profile slows the process down and shows its internals, so it needs the operator role.
func profileHandler(secure bool) http.Handler {
	profiles := http.NewServeMux()
	profiles.HandleFunc("/debug/pprof/", pprof.Index)
	profiles.HandleFunc("/debug/pprof/profile", pprof.Profile)
	profiles.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _ := r.Context().Value(connKey{}).(net.Conn)
		switch {
		case secure && identity.PeerOf(conn).Role != identity.Operator:
			http.Error(w, "PERMISSION_DENIED: profiles need a certificate from: weir tls issue operator NAME", http.StatusForbidden)
		case !secure && !identity.IsLoopback(r.Host): // a web page can reach loopback under a name of its own, by DNS rebinding
			http.Error(w, "HOST_NOT_ALLOWED: without TLS, use localhost or a loopback address", http.StatusForbidden)
		default:
			profiles.ServeHTTP(w, r)
		}
	})
}
