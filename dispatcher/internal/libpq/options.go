// Package libpq configures the PostgreSQL driver from a URI with libpq's options, in the same way for sources and sinks.
//
// The driver sends every option that it does not know to the server as a setting, and does not validate some that it knows.
// This package therefore decides for each option whether the driver honors it, this package does, or the URI is rejected.
package libpq

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/weir-project/weir/internal/base/advice"
)

// fileOptions name files that the driver reads. An agent's allowlist must cover every such option.
func fileOptions() []string {
	return []string{"passfile", "sslcert", "sslkey", "sslrootcert"}
}

// driverOptions are passed to the driver, like fileOptions.
func driverOptions() []string {
	return []string{
		"application_name", "channel_binding", "connect_timeout", "krbsrvname", "max_protocol_version", "min_protocol_version", "options",
		"require_auth", "sslcertmode", "sslmode", "sslnegotiation", "sslsni", "target_session_attrs",
	}
}

// ownOptions are implemented by this package.
func ownOptions() []string {
	return []string{
		"fallback_application_name", "keepalives", "keepalives_count", "keepalives_idle", "keepalives_interval", "ssl",
		"ssl_max_protocol_version", "ssl_min_protocol_version", "tcp_user_timeout",
	}
}

// limit describes a libpq option that the driver does not implement.
type limit struct {
	// harmless are the lower-case values that ask for what the driver does anyway.
	harmless []string
	why      string
}

const (
	noGSS   = "the driver has no GSSAPI; use TLS (sslmode=verify-full) and a password or client certificate"
	noCRL   = "the driver cannot check certificate revocation lists; remove the option if you accept that"
	noOAuth = "OAuth is not available; use a password or client certificate"
)

func limits() map[string]limit {
	return map[string]limit{
		"client_encoding":    {[]string{"utf8", "utf-8", "unicode", "auto"}, "sessions always use UTF8; remove the option"},
		"gssdelegation":      {[]string{"0"}, noGSS},
		"gssencmode":         {[]string{"disable", "prefer"}, noGSS},
		"gsslib":             {nil, noGSS},
		"hostaddr":           {nil, "the driver resolves the host itself; put the address in place of the host name"},
		"load_balance_hosts": {[]string{"disable"}, "hosts are tried in order; use target_session_attrs to find the primary"},
		"oauth_client_id":    {nil, noOAuth},
		"oauth_issuer":       {nil, noOAuth},
		"oauth_scope":        {nil, noOAuth},
		"replication":        {nil, "replication connections are opened when they are needed; remove the option"},
		"requirepeer":        {nil, "the driver cannot check the owner of a Unix socket; remove the option if you accept that"},
		"requiressl":         {nil, "it is obsolete; use sslmode"},
		"service":            {nil, "agents could resolve a service differently; write its host, port and database in the URI"},
		"sslcompression":     {[]string{"0"}, "the driver has no TLS compression; remove the option"},
		"sslcrl":             {nil, noCRL},
		"sslcrldir":          {nil, noCRL},
		"sslkeylogfile":      {nil, "TLS keys are never logged; remove the option"},
	}
}

// Options lists the option names of libpq that a URI may have, except those that [address.Normalize] removes and those that
// hold a password. [Parse] rejects some of them, with a better message than "unknown".
func Options() []string {
	return slices.Concat(fileOptions(), driverOptions(), ownOptions(), slices.Collect(maps.Keys(limits())))
}

// Files returns the files that the options of a URI make the driver read.
func Files(uri string) (paths []string) {
	options := optionsOf(uri)
	for _, name := range fileOptions() {
		path := options[name]
		systemRoots := name == "sslrootcert" && path == "system"
		if path != "" && !systemRoots {
			paths = append(paths, path)
		}
	}
	return paths
}

// optionsOf decodes a query string as libpq does: a plus sign is literal, and the last of repeated options counts.
func optionsOf(uri string) map[string]string {
	_, query, _ := strings.Cut(uri, "?")
	values, _ := url.ParseQuery(strings.ReplaceAll(query, "+", "%2B")) // address.Parse reports a malformed query
	options := map[string]string{}
	for name, all := range values {
		options[name] = all[len(all)-1]
	}
	return options
}

// checkOptions rejects what the driver would ignore or misread.
func checkOptions(options map[string]string) error {
	limited := limits()
	for _, name := range slices.Sorted(maps.Keys(limited)) {
		value := options[name]
		if value != "" && !slices.Contains(limited[name].harmless, strings.ToLower(value)) {
			return fmt.Errorf("option %s is not supported as given: %s", name, limited[name].why)
		}
	}
	mode := options["sslmode"]
	if ssl, given := options["ssl"]; given && (ssl != "true" || mode == "disable" || mode == "allow" || mode == "prefer") {
		return advice.Errorf("ssl=%s must be true, and sslmode must then require TLS", ssl).Next("use only sslmode")
	}
	switch negotiation := options["sslnegotiation"]; {
	case negotiation != "" && negotiation != "postgres" && negotiation != "direct":
		return fmt.Errorf("sslnegotiation must be postgres or direct, not %q", negotiation)
	case negotiation == "direct" && (mode == "disable" || mode == "allow"):
		return advice.Errorf("sslnegotiation=direct cannot be used with sslmode=%s", mode).Next("use sslmode=verify-full")
	default:
		return nil
	}
}
