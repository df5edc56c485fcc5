// Package allowlist restricts the files and hosts that changefeeds can make an agent access.
//
// Whoever can create a changefeed chooses its URIs, and so could make an agent read or write any file, or connect to any
// host, with the agent's credentials. An agent therefore checks each URI against its flags --allow-dir and --allow-host.
//
// The package does not parse URIs itself. It asks each source and sink what a URI refers to, so that the check and the
// access cannot interpret it differently.
package allowlist

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/sink/mysql"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	pgsource "github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/internal/base/address"
	"github.com/weir-project/weir/internal/base/advice"
)

// List holds the allowed directories and hosts. An empty List allows nothing.
type List struct {
	dirs  []string
	hosts []endpoint
}

// New parses the values of --allow-dir and --allow-host.
func New(dirs, hosts []string) (*List, error) {
	l := &List{dirs: dirs}
	for _, dir := range dirs {
		if err := checkDirectory(dir); err != nil {
			return nil, fmt.Errorf("--allow-dir %q: %w", dir, err)
		}
	}
	for _, host := range hosts {
		e, ok := parseEndpoint(host)
		if !ok {
			return nil, advice.Errorf("--allow-host %q is invalid", host).
				Next("use HOST, HOST:PORT, [IPV6]:PORT or a Unix socket's directory, without wildcards")
		}
		l.hosts = append(l.hosts, e)
	}
	return l, nil
}

// Authorize returns a *dispatcher.StopError unless every file and host of a source or sink URI is allowed.
func (l *List) Authorize(uri string) error {
	switch scheme, _, _ := strings.Cut(uri, ":"); scheme {
	case sqlite.Scheme:
		return l.checkFileURI(uri, sqlite.Path)
	case wal2json.Scheme:
		return l.checkFileURI(uri, wal2json.Path)
	case mysql.Scheme:
		return l.checkDatabaseURI(uri, mysql.Endpoints, mysqlFiles(uri))
	case pgsink.Scheme:
		return l.checkDatabaseURI(uri, postgresEndpoints, libpq.Files(uri))
	default:
		return deny(uri, "its scheme is unknown").Next("use postgres, mysql, sqlite or wal2json")
	}
}

func (l *List) checkFileURI(uri string, pathOf func(string) (string, error)) error {
	path, err := pathOf(uri)
	if err != nil {
		return err
	}
	return l.checkFile(uri, path)
}

// checkDatabaseURI checks file options first, because the PostgreSQL driver reads those files while it parses a URI. The
// parsers reject every other option that names a file or host.
func (l *List) checkDatabaseURI(uri string, endpointsOf func(string) ([]string, error), files []string) error {
	for _, path := range files {
		if err := l.checkFile(uri, path); err != nil {
			return err
		}
	}
	endpoints, err := endpointsOf(uri)
	if err != nil {
		return err
	}
	for _, e := range endpoints {
		if !l.allowsHost(e) {
			return deny(uri, "restart the agent with --allow-host %q", e)
		}
	}
	return nil
}

func mysqlFiles(uri string) (paths []string) {
	_, query, _ := strings.Cut(uri, "?")
	options, _ := url.ParseQuery(query) // mysql.Endpoints reports a malformed query
	for _, name := range []string{"option-file", "ssl-ca", "ssl-cert", "ssl-key"} {
		paths = append(paths, options[name]...)
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

// postgresEndpoints covers both uses of the scheme, which accept different options.
func postgresEndpoints(uri string) ([]string, error) {
	source, sourceErr := pgsource.Endpoints(uri)
	sink, sinkErr := pgsink.Endpoints(uri)
	if sourceErr != nil && sinkErr != nil {
		return nil, deny(uri, "it is neither a valid source (%v) nor a valid sink (%v)", sourceErr, sinkErr)
	}
	return append(source, sink...), nil
}

func deny(uri, format string, args ...any) *advice.Error {
	return advice.Errorf("this agent does not allow %q: %s", address.WithoutPassword(uri), fmt.Sprintf(format, args...)).
		Typed(func(m advice.Message) error { return dispatcher.NewStopError(dispatcher.ReasonNotAllowed, m) })
}
