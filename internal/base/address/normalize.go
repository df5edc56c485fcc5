package address

import (
	"cmp"
	"net"
	"net/url"
	"strings"
)

const postgresPrefix = "postgres://"

// Normalize rewrites libpq's other spellings of a PostgreSQL URI to postgres://USER@HOST:PORT/DATABASE: the scheme
// postgresql, and the options host, port, user and dbname. It returns any other URI unchanged.
//
// Normalize a URI before it is stored. The state machine knows only this spelling.
func Normalize(uri string) string {
	if rest, ok := strings.CutPrefix(uri, "postgresql://"); ok {
		uri = postgresPrefix + rest
	}
	rest, ok := strings.CutPrefix(uri, postgresPrefix)
	if !ok || HoldsPassword(uri) {
		return uri
	}
	place, query, _ := strings.Cut(rest, "?")
	parts, others := takePlaceOptions(query)
	if len(parts) == 0 {
		return uri
	}
	authority, name, _ := strings.Cut(place, "/")
	user, hosts := splitAuthority(authority)
	user = cmp.Or(escape(parts["user"]), user)
	if user != "" {
		user += "@"
	}
	uri = postgresPrefix + user + overrideHosts(hosts, parts["host"], parts["port"]) + "/" + cmp.Or(escape(parts["dbname"]), name)
	if others != "" {
		uri += "?" + others
	}
	return uri
}

// takePlaceOptions separates the options that name the server, user and database from the rest of a query string.
func takePlaceOptions(query string) (parts map[string]string, others string) {
	parts = map[string]string{}
	var kept []string
	for option := range strings.SplitSeq(query, "&") {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "host", "port", "user", "dbname":
			parts[name] = unescape(value)
		default:
			kept = append(kept, option)
		}
	}
	return parts, strings.Join(kept, "&")
}

// overrideHosts replaces the hosts or ports of HOST[:PORT][,...] with comma-separated lists, unless those are empty.
func overrideHosts(original, hostList, portList string) string {
	var hosts, ports []string
	for entry := range strings.SplitSeq(original, ",") {
		host, port, err := net.SplitHostPort(entry)
		if err != nil {
			host, port = strings.Trim(entry, "[]"), ""
		}
		hosts = append(hosts, unescape(host))
		ports = append(ports, port)
	}
	if hostList != "" {
		hosts = strings.Split(hostList, ",")
	}
	if portList != "" {
		ports = strings.Split(portList, ",")
	}
	if len(ports) > 1 && len(ports) != len(hosts) {
		return "" // libpq rejects this too; Parse reports the missing host
	}
	for i, host := range hosts {
		hosts[i] = escape(host)
		if strings.Contains(host, ":") && !strings.HasPrefix(host, "/") {
			hosts[i] = "[" + url.PathEscape(host) + "]"
		}
		if port := ports[i%len(ports)]; port != "" && host != "" {
			hosts[i] += ":" + escape(port)
		}
	}
	return strings.Join(hosts, ",")
}

// escape writes a space as %20, because libpq does not decode a plus sign.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
