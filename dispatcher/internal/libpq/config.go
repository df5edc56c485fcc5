package libpq

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/dispatcher/internal/tcptimeout"
	"github.com/weir-project/weir/internal/base/address"
)

// optionsFor returns a URI's options. With several hosts it adds two defaults, because Weir can use only the primary, and a
// server that hangs must not keep it from trying the next.
func optionsFor(uri string, d address.Database) map[string]string {
	options := optionsOf(uri)
	if strings.Contains(d.Hosts, ",") {
		options["target_session_attrs"] = cmp.Or(options["target_session_attrs"], "primary")
		options["connect_timeout"] = cmp.Or(options["connect_timeout"], "5")
	}
	return options
}

func parse(options map[string]string, d address.Database, dialer net.Dialer, settings ...string) (*pgx.ConnConfig, error) {
	if err := checkOptions(options); err != nil {
		return nil, err
	}
	config, err := pgx.ParseConfig(connString(options, d, settings...))
	if err != nil {
		return nil, err
	}
	if err := limitTLSVersions(config, options); err != nil {
		return nil, err
	}
	if err := tuneDialer(&dialer, options); err != nil {
		return nil, err
	}
	config.DialFunc = dialer.DialContext
	return config, nil
}

// Identity is equal for two URIs if a connection that was made for one may serve the other.
func Identity(uri string, d address.Database) string {
	return connString(optionsFor(uri, d), d, ownOptions()...)
}

// connString returns the part of a URI that the driver parses.
func connString(options map[string]string, d address.Database, settings ...string) string {
	options = maps.Clone(options)
	options["application_name"] = cmp.Or(options["application_name"], options["fallback_application_name"], "weir")
	if options["ssl"] == "true" {
		options["sslmode"] = cmp.Or(options["sslmode"], "require")
	}
	passed := slices.Concat(fileOptions(), driverOptions(), settings)
	var query []string
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if slices.Contains(passed, name) {
			query = append(query, name+"="+escape(options[name]))
		}
	}
	user := ""
	if d.User != "" {
		user = escape(d.User) + "@"
	}
	return "postgres://" + user + d.Hosts + "/" + escape(d.Name) + "?" + strings.Join(query, "&")
}

// escape writes a space as %20, because the driver does not decode a plus sign.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

func limitTLSVersions(config *pgx.ConnConfig, options map[string]string) error {
	lowest, minErr := tlsVersion(options, "ssl_min_protocol_version")
	highest, maxErr := tlsVersion(options, "ssl_max_protocol_version")
	if err := cmp.Or(minErr, maxErr); err != nil {
		return err
	}
	lowest = max(lowest, tls.VersionTLS12)
	if highest != 0 && highest < lowest {
		return errors.New("ssl_max_protocol_version must be at least TLSv1.2 and at least ssl_min_protocol_version")
	}
	all := []*tls.Config{config.TLSConfig}
	for _, fallback := range config.Fallbacks {
		all = append(all, fallback.TLSConfig)
	}
	for _, c := range all {
		if c != nil { // otherwise the attempt is in plaintext
			c.MinVersion, c.MaxVersion = lowest, highest
		}
	}
	return nil
}

// tlsVersion returns 0 if the option is not set.
func tlsVersion(options map[string]string, name string) (uint16, error) {
	versions := map[string]uint16{
		"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
	}
	version, ok := versions[strings.ToLower(options[name])]
	if !ok {
		return 0, fmt.Errorf("%s must be TLSv1.2 or TLSv1.3", name)
	}
	return version, nil
}

// tuneDialer keeps the dialer's value for a time or count of zero, which means "the default" to libpq.
func tuneDialer(dialer *net.Dialer, options map[string]string) error {
	numbers := map[string]int{"keepalives": 1}
	for _, name := range []string{"keepalives", "keepalives_count", "keepalives_idle", "keepalives_interval", "tcp_user_timeout"} {
		if options[name] == "" {
			continue
		}
		n, err := strconv.ParseUint(options[name], 10, 31)
		if err != nil {
			return fmt.Errorf("%s must be a whole number, not %q", name, options[name])
		}
		numbers[name] = int(n)
	}
	keepAlive := &dialer.KeepAliveConfig
	keepAlive.Count = cmp.Or(numbers["keepalives_count"], keepAlive.Count)
	keepAlive.Idle = cmp.Or(time.Duration(numbers["keepalives_idle"])*time.Second, keepAlive.Idle)
	keepAlive.Interval = cmp.Or(time.Duration(numbers["keepalives_interval"])*time.Second, keepAlive.Interval)
	if numbers["keepalives"] == 0 {
		keepAlive.Enable, dialer.KeepAlive = false, -1
	}
	if timeout := time.Duration(numbers["tcp_user_timeout"]) * time.Millisecond; timeout > 0 {
		dialer.Control = func(_, _ string, c syscall.RawConn) error { return tcptimeout.Set(c, timeout) }
	}
	return nil
}
