package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// backend describes the server process behind a connection. Times are microseconds on the server's clock.
type backend struct {
	hasRealPID                   bool // the process id that the client got in the handshake is the backend's
	serverStart, start, observed int64
}

// errMadeUpPID means that the process id of the handshake is not the backend's.
var errMadeUpPID = errors.New("the server has sent a made-up process id")

// connectDirect opens a session, unless a pooler is in front of the host. A real process id rules that out, so only other hosts need
// the further connections of checkDirect. gateways has the configurations that have passed it.
func connectDirect(ctx context.Context, config *pgx.ConnConfig, gateways *sync.Map) (replica.Session, error) {
	if _, isGateway := gateways.Load(config); !isGateway {
		s, err := connect(ctx, config, requireRealPID)
		if !errors.Is(err, errMadeUpPID) {
			return s, err
		}
		if err := checkDirect(ctx, &config.Config); err != nil {
			return nil, err
		}
		gateways.Store(config, true)
	}
	return connect(ctx, config, nil)
}

// requireRealPID leaves no state in the session, which may be a pooler's.
func requireRealPID(ctx context.Context, conn *pgconn.PgConn) error {
	results, err := conn.Exec(ctx, "SELECT pg_catalog.pg_backend_pid()").ReadAll()
	if err != nil {
		return err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 || string(results[0].Rows[0][0]) != fmt.Sprint(conn.PID()) {
		return errMadeUpPID
	}
	return nil
}

// checkDirect rejects a connection pooler. A pooler's server sessions outlive their clients, so the sink's settings would
// leak to other applications, and terminating a stale writer's session could hit one of those. The check itself leaves no
// state in a session.
//
// It needs two signs. A pooler gives its client a made-up process id, but so do the gateways of some managed servers. Only
// a pooler also hands out a backend that existed before the client connected. To see that, checkDirect connects several
// times, and compares each backend's start with the time of the previous connection.
func checkDirect(ctx context.Context, config *pgconn.Config) error {
	const attempts = 4
	var previous backend
	for range attempts {
		b, err := observeBackend(ctx, config)
		if err != nil || b.hasRealPID {
			return err
		}
		if b.serverStart == previous.serverStart && b.start < previous.observed {
			return &dispatcher.StopError{
				Reason: replica.ReasonUnfit, MayHeal: true,
				Text: fmt.Sprintf("database %s at %s:%d is reached through a connection pooler such as PgBouncer, "+
					"which shares the sessions that fencing relies on", config.Database, config.Host, config.Port),
				NextStep: "use the host and port of the PostgreSQL server itself",
			}
		}
		previous = b
	}
	return nil
}

func observeBackend(ctx context.Context, config *pgconn.Config) (b backend, err error) {
	conn, err := pgconn.ConnectConfig(ctx, config.Copy())
	if err != nil {
		return b, err
	}
	defer func() { _ = conn.Close(ctx) }() // nothing was written
	// The statements of one message share a transaction, so SET LOCAL leaves nothing in a pooler's session.
	results, err := conn.Exec(ctx, `SET LOCAL search_path = pg_catalog, pg_temp;
SELECT pid, (extract(epoch FROM pg_postmaster_start_time()) * 1e6)::bigint,
	(extract(epoch FROM coalesce(backend_start, clock_timestamp())) * 1e6)::bigint, (extract(epoch FROM clock_timestamp()) * 1e6)::bigint
FROM pg_stat_activity WHERE pid = pg_backend_pid()`).ReadAll()
	if err != nil {
		return b, err
	}
	if len(results) == 0 || len(results[len(results)-1].Rows) != 1 {
		return b, errors.New("the session is missing from pg_stat_activity")
	}
	var pid int64
	for i, into := range []*int64{&pid, &b.serverStart, &b.start, &b.observed} {
		*into, err = strconv.ParseInt(string(results[len(results)-1].Rows[0][i]), 10, 64)
		if err != nil {
			return b, fmt.Errorf("read pg_stat_activity: %w", err)
		}
	}
	b.hasRealPID = pid == int64(conn.PID())
	return b, nil
}

// checkEncoding rejects a database that cannot store all text. SQL_ASCII stores any bytes.
func checkEncoding(ctx context.Context, conn *sql.Conn) error {
	var name, encoding string
	err := conn.QueryRowContext(ctx, "SELECT current_database(), current_setting('server_encoding')").Scan(&name, &encoding)
	if err != nil || encoding == "UTF8" || encoding == "SQL_ASCII" {
		return err
	}
	return &dispatcher.StopError{
		Reason:   replica.ReasonUnfit,
		Text:     fmt.Sprintf("database %s at the sink has the encoding %s, which cannot store all characters", name, encoding),
		NextStep: "use one that was created with: CREATE DATABASE NAME ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0",
	}
}
