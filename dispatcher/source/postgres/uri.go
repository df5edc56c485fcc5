package postgres

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/address"
)

// Scheme is the URI scheme of this source.
const Scheme = "postgres"

// location is a parsed URI.
type location struct {
	address.Database
	uri    string
	config *pgconn.Config
	// ddl is set if schema changes are replicated, which requires the event trigger.
	ddl bool
}

// CheckURI validates a URI without connecting.
func CheckURI(uri string) error {
	_, err := parseURI(uri)
	return err
}

// parseURI parses postgres://USER@HOST:PORT/DATABASE?OPTIONS.
func parseURI(uri string) (location, error) {
	d, err := address.Parse(uri, Scheme, "connect_timeout", "ddl", "krbsrvname", "passfile", "sslcert",
		"sslkey", "sslmode", "sslrootcert", "sslsni", "target_session_attrs")
	if err != nil {
		why := err.Error()
		if address.HoldsPassword(uri) {
			why += "; remove it and put it in the password file of the user that runs the agents (~/.pgpass, or set passfile=PATH), " +
				"or in their environment (PGPASSWORD)"
		}
		return location{}, invalid(uri, why)
	}
	loc := location{uri: uri, ddl: true}
	if d.Options.Has("ddl") {
		if loc.ddl, err = strconv.ParseBool(d.Options.Get("ddl")); err != nil {
			return location{}, invalid(uri, "ddl must be true or false")
		}
		d.Options.Del("ddl")
	}
	loc.Database = d
	if loc.config, err = pgconn.ParseConfig(loc.connString()); err != nil {
		return location{}, invalid(uri, err.Error())
	}
	loc.config.DialFunc = (&net.Dialer{
		Timeout:         dialTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 5},
	}).DialContext
	return loc, nil
}

const dialTimeout = 5 * time.Second

// connString returns the connection string for the driver.
func (l *location) connString() string {
	text := Scheme + "://"
	if l.User != "" {
		text += url.PathEscape(l.User) + "@"
	}
	return text + l.Hosts + "/" + url.PathEscape(l.Name) + "?" + l.Options.Encode()
}

// describe identifies the database in error messages.
func (l *location) describe() string { return fmt.Sprintf("database %s at %s", l.Name, l.Hosts) }

func invalid(uri, why string) error {
	return &dispatcher.StopError{
		Reason: ReasonInvalidSource,
		Text:   fmt.Sprintf("source %q: %s; expected %s", address.WithoutPassword(uri), why, address.Form(Scheme)),
	}
}
