package libpq

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/internal/base/address"
)

// A URI may list all servers that can become the primary. The driver could try them itself, but it would send every host the
// first one's password from the password file, and would wait for an unreachable first host at each new connection.

// Hosts has the driver's configuration for each host of a URI, with that host's password.
type Hosts struct {
	Configs []*pgx.ConnConfig
	list    string
}

// Parse returns the configurations for a URI, which [address.Parse] has parsed as d. It reads the URI's files. The URI's TCP
// options override those of dialer. settings names further options, which are sent to the server.
func Parse(uri string, d address.Database, dialer net.Dialer, settings ...string) (Hosts, error) {
	hosts, options := Hosts{list: d.Hosts}, optionsFor(uri, d)
	for host := range strings.SplitSeq(hosts.list, ",") {
		d.Hosts = host
		config, err := parse(options, d, dialer, settings...)
		if err != nil {
			return Hosts{}, err
		}
		hosts.Configs = append(hosts.Configs, config)
	}
	return hosts, nil
}

// Endpoints returns every HOST:PORT that the driver may dial. The host of a Unix socket is its directory.
func (h Hosts) Endpoints() (all []string) {
	for _, config := range h.Configs {
		all = append(all, net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))))
		for _, f := range config.Fallbacks {
			all = append(all, net.JoinHostPort(f.Host, strconv.Itoa(int(f.Port))))
		}
	}
	return all
}

// lastReached has the index of the host that last accepted a connection, for each list of several hosts.
//
//nolint:gochecknoglobals // tasks parse a URI anew each time
var lastReached sync.Map

// Connect calls connect for one host after another until it succeeds, beginning with the host that did so last.
func Connect[T any](ctx context.Context, hosts Hosts, connect func(*pgx.ConnConfig) (T, error)) (conn T, err error) {
	if len(hosts.Configs) == 1 {
		return connect(hosts.Configs[0])
	}
	stored, _ := lastReached.Load(hosts.list)
	first, _ := stored.(int)
	var failures []error
	for n := range hosts.Configs {
		i := (first + n) % len(hosts.Configs)
		conn, err = connect(hosts.Configs[i])
		if err == nil {
			lastReached.Store(hosts.list, i)
			return conn, nil
		}
		failures = append(failures, err)
		if ctx.Err() != nil { // a caller with a short deadline must not spend it on the same host again
			lastReached.Store(hosts.list, (i+1)%len(hosts.Configs))
			break
		}
	}
	return conn, errors.Join(failures...)
}
