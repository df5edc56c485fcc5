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

// Parse parses a URI that may have only the given options. Its errors do not quote the URI.
func Parse(uri, scheme string, options ...string) (Database, error) {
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
	d := Database{Hosts: authority, Options: values}
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		d.User, d.Hosts = authority[:at], authority[at+1:]
	}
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

// HoldsPassword reports whether a URI of any scheme contains a password.
func HoldsPassword(uri string) bool {
	place, query, _ := strings.Cut(uri, "?")
	if _, rest, ok := strings.Cut(place, "://"); ok {
		authority, _, _ := strings.Cut(rest, "/")
		if at := strings.LastIndexByte(rest, '@'); at > len(authority) {
			authority = rest[:at+1] // a password with a slash in it
		}
		if at := strings.LastIndexByte(authority, '@'); at >= 0 && strings.Contains(authority[:at], ":") {
			return true
		}
	}
	for option := range strings.SplitSeq(query, "&") {
		name, _, _ := strings.Cut(option, "=")
		if plain, err := url.QueryUnescape(name); err == nil {
			name = plain
		}
		if name = strings.ToLower(name); strings.HasSuffix(name, "password") || name == "passwd" || name == "pwd" {
			return true
		}
	}
	return false
}

// WithoutPassword redacts a URI for display. If the URI contains a password, the password and all options are removed.
func WithoutPassword(uri string) string {
	if !HoldsPassword(uri) {
		return uri
	}
	place, _, _ := strings.Cut(uri, "?")
	scheme, rest, ok := strings.Cut(place, "://")
	at := strings.LastIndexByte(rest, '@')
	if !ok || at < 0 {
		return place
	}
	user, _, secret := strings.Cut(rest[:at], ":")
	if secret {
		user += ":..."
	}
	return scheme + "://" + user + rest[at:]
}
