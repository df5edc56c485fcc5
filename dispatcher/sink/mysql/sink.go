package mysql

import (
	"context"
	"database/sql"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// LedgerTable is the log of accepted writes that ledger=true enables.
const LedgerTable = replica.LedgerTable

type (
	// Config configures the sink. The zero value is usable. Patience is also how long a schema change waits for the DDL lock
	// before it kills the holder's session.
	Config = replica.SinkConfig
	// Sink writes to MySQL and MariaDB databases. It implements [dispatcher.Sink].
	Sink = replica.Sink
	// WriteEvent describes one write.
	WriteEvent = replica.WriteEvent
)

// New returns a sink. A database's pool opens with its first writer and closes with its last.
func New(cfg Config) (*Sink, error) { return replica.NewSink(cfg, resolve) }

// resolve describes the database that a URI names.
func resolve(uri string) (*replica.Server, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	s := &server{config: loc.config}
	return &replica.Server{
		Description: loc.describe(), Ledger: loc.ledger, CheckPrivileges: loc.checkPrivileges,
		CheckSettings: loc.checkDurability, ExplainRefusal: loc.explainRefusal,
		TranslateError: translateError, Database: s.dialect(), Dialect: sqltoken.MySQL(),
		Install:     func(ctx context.Context, conn *sql.Conn) error { return s.install(ctx, conn, loc.ledger) },
		InstallGaps: s.installGaps,
		GaveUp:      func(err error) bool { return hasErrorNumber(err, deadlock) },
		Dial:        func(ctx context.Context) (replica.Session, error) { return s.connect(ctx) },
		Exclusive: func(link *replica.Link, spec *dispatcher.SinkSpec) replica.Exclusive {
			return (&ddlLock{link: link, name: lockName(loc.Name, spec)}).acquire
		},
	}, nil
}
