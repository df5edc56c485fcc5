package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// LedgerTable is the log of accepted writes that ledger=true enables.
const LedgerTable = replica.LedgerTable

type (
	// Config configures the sink. The zero value is usable.
	Config = replica.SinkConfig
	// Sink writes to PostgreSQL databases. It implements [dispatcher.Sink].
	Sink = replica.Sink
	// WriteEvent describes one write.
	WriteEvent = replica.WriteEvent
)

// New returns a sink. A database's pool opens with its first writer and closes with its last.
func New(cfg Config) (*Sink, error) {
	return replica.NewSink(cfg, func(uri string) (*replica.Server, error) {
		loc, err := parseURI(uri)
		if err != nil {
			return nil, err
		}
		// A cancelled call sends a cancel request and waits for the response, so its transaction has ended when it returns.
		// The connection is dropped only if the server does not respond.
		for _, config := range loc.hosts.Configs {
			config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
				return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: cmp.Or(cfg.Patience, replica.DefaultPatience)}
			}
		}
		var gateways sync.Map // the hosts that make up process ids, but have no pooler in front
		return &replica.Server{
			Description: loc.describe(), Ledger: loc.ledger, CheckPrivileges: loc.checkPrivileges, CheckSettings: loc.checkSettings,
			ExplainRefusal: func(err error) (preflight.Problem, bool) { return loc.explainRefusal(uri, err) },
			TranslateError: translateErrorAt(uri, &loc), Database: dialect(), Dialect: sqltoken.PostgreSQL(),
			GaveUp:  isDeadlock,
			Install: func(ctx context.Context, conn *sql.Conn) error { return install(ctx, conn, loc.ledger) },
			InstallGaps: func(ctx context.Context, conn *sql.Conn) error {
				return createMissing(ctx, conn, replica.GapTable, createGaps)
			},
			CheckNew: checkEncoding, CheckNotSource: checkNotSource,
			Dial: func(ctx context.Context) (replica.Session, error) {
				return libpq.Connect(ctx, loc.hosts, func(config *pgx.ConnConfig) (replica.Session, error) {
					return connectDirect(ctx, config, &gateways)
				})
			},
		}, nil
	})
}
