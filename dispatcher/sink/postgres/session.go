package postgres

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// session implements [replica.Session].
type session struct {
	*stdlib.Conn
	pid     uint32
	started string // backend_start, which guards against pid reuse

	metadata metadataNames
	// outdated is set if metadata may be wrong, because the tables did not exist yet or a statement has failed to find a
	// table.
	outdated bool
}

// connect opens a session that formats values like the source, commits durably and ends when the agent disappears. It
// skips settings that an older server lacks. If accept is not nil, it can reject the connection before anything is set.
func connect(ctx context.Context, config *pgx.ConnConfig, accept func(context.Context, *pgconn.PgConn) error) (*session, error) {
	s := &session{}
	prepare := func(ctx context.Context, conn *pgx.Conn) (err error) {
		if accept != nil {
			if err := accept(ctx, conn.PgConn()); err != nil {
				return errors.Join(err, conn.Close(ctx))
			}
		}
		s.metadata, err = securePath(ctx, conn)
		if err != nil {
			return errors.Join(fmt.Errorf("prepare session: %w", err), conn.Close(ctx))
		}
		s.outdated = !s.metadata.installed
		var settings int
		err = conn.QueryRow(ctx, `SELECT count(set_config(name, value, false)), pg_backend_pid(), (SELECT backend_start::text FROM pg_stat_activity WHERE pid = pg_backend_pid())
FROM (VALUES
	('timezone', 'UTC'), ('datestyle', 'ISO, MDY'), ('intervalstyle', 'postgres'), ('extra_float_digits', '1'), ('client_min_messages', 'warning'),
	('default_transaction_isolation', 'read committed'), ('client_connection_check_interval', '1s'), ('tcp_user_timeout', '5s'),
	('row_security', 'off'), ('standard_conforming_strings', 'on'), ('jit', 'off'), ('bytea_output', 'hex'), ('lc_monetary', 'C'),
	('array_nulls', 'on'), ('xmloption', 'content'), ('transform_null_equals', 'off'), ('quote_all_identifiers', 'off')
) AS wanted (name, value) WHERE current_setting(name, true) IS NOT NULL`).Scan(&settings, &s.pid, &s.started)
		if err == nil {
			_, err = conn.Exec(ctx, libpq.FlushCommits)
		}
		if err == nil {
			_, err = conn.Exec(ctx, replicaRole)
			if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" { // insufficient_privilege
				err = nil
			}
		}
		if err != nil {
			return errors.Join(fmt.Errorf("prepare session: %w", err), conn.Close(ctx))
		}
		return nil
	}
	conn, err := stdlib.GetConnector(*config, stdlib.OptionAfterConnect(prepare)).Connect(ctx)
	if err != nil {
		return nil, err
	}
	c, ok := conn.(*stdlib.Conn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("connection of unknown type %T", conn), conn.Close())
	}
	s.Conn = c
	return s, nil
}

// ExecContext implements [driver.ExecerContext].
func (s *session) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	result, err := s.Conn.ExecContext(ctx, s.metadata.qualify(query), args)
	s.noteMissingTable(err)
	return result, err
}

// QueryContext implements [driver.QueryerContext].
func (s *session) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	found, err := s.Conn.QueryContext(ctx, s.metadata.qualify(query), args)
	s.noteMissingTable(err)
	return found, err
}

func (s *session) noteMissingTable(err error) {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42P01" { // undefined_table
		s.outdated = true
	}
}

// ResetSession implements [driver.SessionResetter]. It makes the pool replace an outdated session with a new one, which
// locates the metadata tables again.
func (s *session) ResetSession(ctx context.Context) error {
	if s.outdated {
		return driver.ErrBadConn
	}
	return s.Conn.ResetSession(ctx)
}

// String implements [replica.Session].
func (s *session) String() string { return fmt.Sprintf("session %d", s.pid) }

// IsBroken implements [replica.Session].
func (s *session) IsBroken() bool { return s.Conn.Conn().IsClosed() }

// Disconnect implements [replica.Session].
func (s *session) Disconnect() { _ = s.Conn.Conn().PgConn().Conn().Close() } // the call gets the error

// Terminate implements [replica.Session].
func (s *session) Terminate(ctx context.Context, other replica.Session) (gone bool, err error) {
	target, ok := other.(*session)
	if !ok {
		return false, fmt.Errorf("%v does not belong to this server", other)
	}
	err = s.Conn.Conn().QueryRow(ctx,
		"SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_activity WHERE pid = $1 AND backend_start::text = $2",
		int64(target.pid), target.started).Scan(&gone)
	return gone, err
}
