package feeduri

import (
	"net"
	"strings"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/address"
	"github.com/weir-project/weir/internal/base/identity"
)

// WithTLSMode returns a new database URI as it is stored and used: normalized, and with a TLS mode unless it names one. Off loopback,
// that mode verifies the server. On loopback it prefers TLS, which PostgreSQL's driver does anyway.
//
// The mode is written into the URI, instead of being the drivers' default. Changefeeds that earlier releases have stored thus keep
// their connections, and agents of every release agree on what a URI means.
func WithTLSMode(uri string) string {
	uri = address.Normalize(uri)
	scheme, options := session.SchemeOf(uri), optionsOf(uri)
	place, _, _ := strings.Cut(uri, "?")
	database, err := address.Parse(place, scheme)
	if err != nil { // it names no database server, or its driver rejects it
		return uri
	}
	local, mySQLMode := isLocal(database.Hosts), options.Get("tls")+options.Get("ssl-ca")+options.Get("ssl-cert") // the files imply tls=true
	switch {
	case scheme == "postgres" && lastOf(options["sslmode"]) == "" && !local:
		return withOption(uri, "sslmode", "verify-full")
	case scheme != "mysql" || mySQLMode != "":
		return uri
	case local:
		return withOption(uri, "tls", "preferred")
	default:
		return withOption(uri, "tls", "true")
	}
}

// lastOf returns the value that counts if libpq's option is repeated.
func lastOf(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}

// isLocal reports whether each of HOST[:PORT][,...] is a loopback address or the directory of a Unix socket.
func isLocal(hosts string) bool {
	for entry := range strings.SplitSeq(hosts, ",") {
		host, _, err := net.SplitHostPort(entry)
		if err != nil {
			host = strings.Trim(entry, "[]")
		}
		if isSocket := strings.HasPrefix(strings.ToUpper(host), "%2F"); !isSocket && !identity.IsLoopback(net.JoinHostPort(host, "0")) {
			return false
		}
	}
	return true
}
