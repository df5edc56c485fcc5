package allowlist

import (
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// endpoint is a host name, an IP address or a Unix socket's directory. Names are compared, never resolved: whoever controls
// a name could change its address between the check and the connection.
type endpoint struct {
	host string
	port uint64 // 0: any
}

var hostName = regexp.MustCompile(`^[\w.-]+$`)

func parseEndpoint(text string) (e endpoint, ok bool) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	} else {
		e.port, err = strconv.ParseUint(port, 10, 16)
		if err != nil || e.port == 0 {
			return e, false
		}
	}
	switch ip, err := netip.ParseAddr(host); {
	case err == nil:
		e.host = ip.Unmap().String()
	case filepath.IsAbs(host):
		e.host = strings.TrimSuffix(host, "/")
	case hostName.MatchString(host):
		e.host = strings.ToLower(host)
	}
	return e, e.host != ""
}

func (l *List) allowsHost(address string) bool {
	e, ok := parseEndpoint(address)
	return ok && (slices.Contains(l.hosts, e) || slices.Contains(l.hosts, endpoint{host: e.host}))
}
