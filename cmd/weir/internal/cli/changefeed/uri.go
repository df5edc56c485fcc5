package changefeed

import (
	"path/filepath"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/sink/mysql"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/internal/base/address"
)

// sourceURI checks the syntax of a source, normalizes it, gives it a TLS mode, and makes the path of a file absolute.
func sourceURI(uri string) (string, error) {
	uri = feeduri.WithTLSMode(uri)
	switch session.SchemeOf(uri) {
	case wal2json.Scheme:
		return absoluteURI("--source", uri)
	case postgres.Scheme:
		return uri, checkDatabaseURI(uri, postgres.CheckURI)
	default:
		return "", unknownScheme("--source", uri, address.Form(postgres.Scheme)+" or wal2json:PATH")
	}
}

// sinkURI is sourceURI for a sink. flag names the argument in errors.
func sinkURI(flag, uri string) (string, error) {
	uri = feeduri.WithTLSMode(uri)
	switch session.SchemeOf(uri) {
	case sqlite.Scheme:
		return absoluteURI(flag, uri)
	case pgsink.Scheme:
		return uri, checkDatabaseURI(uri, pgsink.CheckURI)
	case mysql.Scheme:
		return uri, checkDatabaseURI(uri, mysql.CheckURI)
	default:
		return "", unknownScheme(flag, uri, "sqlite:PATH, "+address.Form(pgsink.Scheme)+" or "+address.Form(mysql.Scheme))
	}
}

func unknownScheme(flag, uri, forms string) error {
	cause, otherwise := "its scheme is not built in, and no live node advertises it", "; for a scheme of your own, start its worker first"
	if strings.HasPrefix(uri, "jdbc:") {
		cause, otherwise = "it is a JDBC URL", ""
	}
	return call.Usage("%s %q is not supported", flag, address.WithoutPassword(uri)).Because("%s", cause).Next("use %s%s", forms, otherwise)
}

// checkDatabaseURI checks the syntax of a database URI, but not its options, which may name files that only the agents have.
// The driver's check is called only to get its message for a URI that is already known to be wrong.
func checkDatabaseURI(uri string, check func(string) error) error {
	if _, err := address.Parse(withoutOptions(uri), session.SchemeOf(uri)); err == nil && !address.HoldsPassword(uri) {
		return nil
	}
	if err := check(uri); err != nil {
		return call.Saying(client.Error{Class: client.Invalid}, call.Classify(err).Parts())
	}
	return nil
}

// absoluteURI makes the path of SCHEME:PATH[?OPTIONS] absolute: agents run in other directories than the user.
func absoluteURI(flag, uri string) (string, error) {
	scheme, rest, _ := strings.Cut(uri, ":")
	if address.HoldsPassword(uri) {
		return "", call.Usage("%s contains a password, but a %s file needs none", flag, scheme).Next("remove it")
	}
	path, _, _ := strings.Cut(rest, "?")
	if path == "" {
		return "", call.Usage("%s %q is invalid", flag, uri).Because("the path is missing").Next("use %s:PATH", scheme)
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "", call.Usage("%s %q: %v", flag, uri, err)
	}
	return scheme + ":" + absolute + rest[len(path):], nil
}

func withoutOptions(uri string) string {
	base, _, _ := strings.Cut(uri, "?")
	return base
}
