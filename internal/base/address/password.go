package address

import (
	"net/url"
	"regexp"
	"strings"
)

// Users paste connection strings from other tools, and rarely escape their passwords. The functions in this file therefore
// do not parse a URI. They look for the forms that a password takes in any common syntax.

var (
	schemePrefix = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+._-]*:(//)?`)

	// secretOption matches an assignment in a query string, in libpq's, ODBC's or JDBC's keyword form, or in JSON.
	secretOption = regexp.MustCompile(
		`(?i)(password\d?|passwd|pwd|passphrase|client_secret|scram_(client|server)_key)(\s*=|["']\s*[=:]|:\s)`)
	// guessedOption matches names that users try for a database's password. They may mean something else to a custom worker.
	guessedOption  = regexp.MustCompile(`(?i)[?&;#\s](pass|pw|secret|token)\s*=`)
	databaseScheme = regexp.MustCompile(`(?i)^\s*(postgres|postgresql|mysql|mariadb|jdbc):`)

	// mysqlDSN matches USER:PASSWORD@tcp(HOST)/DATABASE.
	mysqlDSN = regexp.MustCompile(`(?s):.*@(tcp[46]?|unix)\(`)
	// bareCredentials matches USER:PASSWORD@HOST/DATABASE and Oracle's USER/PASSWORD@HOST:PORT.
	bareCredentials = regexp.MustCompile(`(?s)(:|^[^/.].*/).*@.*[:/]`)
	// customPath matches SCHEME:/PATH, in which an @ is part of a file name unless a colon precedes it.
	customPath = regexp.MustCompile(`^[^:]*:[./][^:]*$`)

	numericPorts = regexp.MustCompile(`^(\[[^\]]*\]|[^:,]*)(:\d*)?(,(\[[^\]]*\]|[^:,]*)(:\d*)?)*$`)
)

// HoldsPassword reports whether a URI of any scheme, or a connection string of another syntax, contains a password.
func HoldsPassword(uri string) bool {
	if !strings.ContainsAny(uri, "=:@%") { // every form has one of these, and the patterns are slow
		return false
	}
	place, query, _ := strings.Cut(uri, "?")
	scheme := schemePrefix.FindString(uri)
	if scheme == "sqlite:" || scheme == "wal2json:" { // a path may contain anything
		return secretOption.MatchString(unescape(query))
	}
	plain := unescape(uri)
	switch {
	case secretOption.MatchString(plain), mysqlDSN.MatchString(plain) && !strings.HasSuffix(scheme, "//"):
		return true
	case databaseScheme.MatchString(uri) && guessedOption.MatchString(plain):
		return true
	case !strings.Contains(uri, ":") && strings.Contains(plain, ":"): // the whole URI is percent-encoded
		return HoldsPassword(plain)
	case !strings.Contains(place, "://") && !customPath.MatchString(place) && holdsBareCredentials(uri):
		return true
	default:
		return holdsUserInfoPassword(uri) || holdsUserInfoPassword(unescape(query))
	}
}

// holdsBareCredentials looks for credentials in a connection string without "://". It ignores an @ in the value of an
// option, as in the custom URI queue:orders?owner=ops@example.com/eu.
func holdsBareCredentials(uri string) bool {
	place, query, _ := strings.Cut(uri, "?")
	if atInOptionValues(query) {
		return bareCredentials.MatchString(place)
	}
	return bareCredentials.MatchString(uri)
}

// holdsUserInfoPassword looks for USER:PASSWORD@ after every "://", since a URI may have another one inside it.
func holdsUserInfoPassword(text string) bool {
	for {
		_, rest, found := strings.Cut(text, "://")
		if !found {
			return false
		}
		if startsWithPassword(rest) {
			return true
		}
		text = rest
	}
}

// startsWithPassword reports whether the text after "://" begins with USER:PASSWORD@.
func startsWithPassword(rest string) bool {
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	authority, tail := unescape(rest[:end]), rest[end:]
	at := strings.LastIndexByte(authority, '@')
	if at >= 0 && strings.Contains(authority[:at], ":") {
		return true
	}
	// An unescaped /, ? or # in a password ends the authority early. The start of the password then looks like a port, and
	// the @ comes later.
	hosts := authority[at+1:]
	hasPort := strings.Contains(hosts[strings.LastIndexByte(hosts, ']')+1:], ":")
	if !strings.Contains(hosts, ":") || !strings.Contains(tail, "@") {
		return false
	}
	if !numericPorts.MatchString(hosts) {
		return true
	}
	path, query, _ := strings.Cut(tail, "?")
	databaseFollows := path == "" && strings.Contains(query[strings.LastIndexByte(query, '@')+1:], "/")
	return hasPort && (strings.Contains(path, "@") || !atInOptionValues(query) || databaseFollows)
}

// atInOptionValues reports whether every @ of a query string is part of an option's value.
func atInOptionValues(query string) bool {
	for option := range strings.SplitSeq(query, "&") {
		name, _, _ := strings.Cut(option, "=")
		if strings.Contains(name, "@") {
			return false
		}
	}
	return true
}

var percentEscape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)

// unescape decodes the valid escapes and keeps the others, because a password may contain a bare percent sign.
func unescape(text string) string {
	return percentEscape.ReplaceAllStringFunc(text, func(escape string) string {
		decoded, _ := url.PathUnescape(escape) // the pattern matches only valid escapes
		return decoded
	})
}

// WithoutPassword redacts a URI for display. If the URI has a password, only its scheme is kept, because there is no way to
// tell where an unescaped password ends.
func WithoutPassword(uri string) string {
	if !HoldsPassword(uri) {
		return uri
	}
	return schemePrefix.FindString(uri) + "..."
}
