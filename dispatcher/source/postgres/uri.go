package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/internal/base/address"
)

// Scheme is the URI scheme of this source.
const Scheme = "postgres"

// location is a parsed URI.
type location struct {
	address.Database
	uri    string
	ddl    ddlMode
	plugin string // for a new changefeed; empty unless the URI names one
	scope  scope

	// config is that of the first host, or of the one to which a connection is being made.
	hosts  libpq.Hosts
	config *pgconn.Config

	// These are set only for a dispatcher. If its sink stores marks, it is bound to a server, and otherwise it is unmarked; see
	// failover.go.
	changefeed string
	server     serverIdentity
	unmarked   bool

	// timeline is one that the user accepts after a switchover; see checkUnmarked.
	timeline string
	// trustUntil is the position up to which the user vouches for the messages that cannot be checked; see messages.go.
	trustUntil uint64
	maxRow     int // see Config.MaxRowBytes
	// keepOfOversized is how many bytes remain of a plug-in's message above maxRow; truncatedBytes if zero.
	keepOfOversized int
}

// ddlMode says how schema changes are replicated.
type ddlMode uint8

const (
	ddlTriggers ddlMode = iota // from the event triggers, which are required
	ddlManual
	ddlRecopy // by copying a table whose columns have changed
)

// The output plug-ins.
const (
	pgoutput = "pgoutput"
	wal2json = "wal2json"
)

// Excluded returns a URI's patterns of tables that do not join its changefeed.
func Excluded(uri string) ([]string, error) {
	loc, err := parseURI(uri)
	return loc.scope.exclude, err
}

// needsPgoutput reports whether the URI has an option that wal2json cannot honor.
func (l *location) needsPgoutput() bool {
	return l.plugin == pgoutput || l.ddl == ddlRecopy || l.scope.ignoreNew || len(l.scope.exclude) > 0
}

// ownOptions are Weir's options, which the driver does not know.
func ownOptions() []string {
	return []string{"ddl", "plugin", "timeline", "trust_until", "new_tables", "exclude"}
}

// takeOptions parses ownOptions into l, and deletes them from options so that the driver does not see them.
func (l *location) takeOptions(options url.Values) error {
	if text := options.Get("ddl"); text == "recopy" {
		l.ddl = ddlRecopy
	} else if triggers, err := strconv.ParseBool(text); options.Has("ddl") && err != nil {
		return errors.New("ddl must be true or false, or recopy")
	} else if err == nil && !triggers {
		l.ddl = ddlManual
	}
	var err error
	l.trustUntil, err = strconv.ParseUint(cmp.Or(options.Get("trust_until"), "0"), 10, 64)
	if err != nil {
		return errors.New("trust_until must be a position in the WAL, as a decimal number")
	}
	newTables := cmp.Or(options.Get("new_tables"), "add")
	l.plugin = options.Get("plugin")
	l.timeline = options.Get("timeline")
	l.scope = scope{ignoreNew: newTables == "ignore", exclude: options["exclude"]}
	for _, name := range ownOptions() {
		options.Del(name)
	}
	switch {
	case newTables != "add" && newTables != "ignore":
		return errors.New("new_tables must be add or ignore")
	case l.plugin != "" && l.plugin != pgoutput && l.plugin != wal2json:
		return errors.New("plugin must be pgoutput or wal2json")
	case l.plugin == wal2json && l.needsPgoutput():
		return errors.New("ddl=recopy, new_tables=ignore and exclude need plugin=pgoutput")
	default:
		return nil
	}
}

// CheckURI validates a URI without connecting.
func CheckURI(uri string) error {
	_, err := parseURI(uri)
	return err
}

// parseURI parses postgres://USER@HOST:PORT/DATABASE?OPTIONS.
func parseURI(uri string) (location, error) {
	d, err := address.Parse(uri, Scheme, append(libpq.Options(), ownOptions()...)...)
	if err != nil {
		why := err.Error()
		if address.HoldsPassword(uri) {
			why += "; remove it and put it " + libpq.WherePasswordsGo
		}
		return location{}, invalid(uri, why)
	}
	loc := location{uri: uri, maxRow: DefaultMaxRowBytes}
	if err := loc.takeOptions(d.Options); err != nil {
		return location{}, invalid(uri, err.Error())
	}
	loc.Database = d
	loc.hosts, err = libpq.Parse(uri, d, net.Dialer{
		Timeout:         dialTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 5},
	})
	if err != nil {
		return location{}, invalid(uri, err.Error())
	}
	loc.config = &loc.hosts.Configs[0].Config
	return loc, nil
}

const dialTimeout = 5 * time.Second

// describe identifies the database in error messages.
func (l *location) describe() string { return fmt.Sprintf("database %s at %s", l.Name, l.Hosts) }

func invalid(uri, why string) error {
	return &dispatcher.StopError{
		Reason:   ReasonInvalidSource,
		Text:     fmt.Sprintf("source %q is invalid: %s", address.WithoutPassword(uri), why),
		NextStep: fmt.Sprintf("use the form %s", address.Form(Scheme)),
	}
}
