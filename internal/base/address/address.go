// Package address parses the database URIs of sources and sinks.
//
// URIs are stored in the replicated state and displayed, so they must not contain passwords. Check [HoldsPassword] before
// accepting a URI, and use [WithoutPassword] to print a rejected one.
package address

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Database is a parsed URI of the form SCHEME://[USER@]HOST[:PORT][,HOST...]/DATABASE[?OPTION=VALUE&...].
type Database struct {
	User string
	// Hosts is the URI's comma-separated list of HOST[:PORT], verbatim.
	Hosts   string
	Name    string
	Options url.Values
}

// Form returns the URI syntax for use in error messages.
func Form(scheme string) string { return scheme + "://USER@HOST:PORT/DATABASE" }

// Parse parses a URI that may have only the given options. For the scheme postgres it accepts the spellings that [Normalize]
// does. Its errors do not quote the URI.
func Parse(uri, scheme string, options ...string) (Database, error) {
	if scheme+"://" == postgresPrefix {
		uri = Normalize(uri)
	}
	rest, ok := strings.CutPrefix(uri, scheme+"://")
	if !ok {
		return Database{}, errors.New("it does not begin with " + scheme + "://")
	}
	if HoldsPassword(uri) {
		return Database{}, errors.New("it contains a password, and URIs are replicated and displayed")
	}
	place, query, _ := strings.Cut(rest, "?")
	values, err := url.ParseQuery(query)
	if err != nil {
		return Database{}, errors.New("invalid query string")
	}
	for name := range values {
		if !slices.Contains(options, name) {
			return Database{}, fmt.Errorf("option %q is unknown", name)
		}
	}
	authority, path, _ := strings.Cut(place, "/")
	d := Database{Options: values}
	d.User, d.Hosts = splitAuthority(authority)
	var userErr, nameErr error
	d.User, userErr = url.PathUnescape(d.User)
	d.Name, nameErr = url.PathUnescape(path)
	switch {
	case userErr != nil || nameErr != nil:
		return Database{}, errors.New("invalid escape in the user or database name")
	case d.Hosts == "":
		return Database{}, errors.New("missing host")
	case d.Name == "" || strings.Contains(path, "/"):
		return Database{}, errors.New("missing database")
	}
	return d, nil
}

// splitAuthority splits [USER@]HOSTS.
func splitAuthority(authority string) (user, hosts string) {
	at := strings.LastIndexByte(authority, '@')
	return authority[:max(at, 0)], authority[at+1:]
}
