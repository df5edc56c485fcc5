package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// ReadBack calls use with read access to the source database, for a comparison with its sink. The comparison's sessions
// count as slow work in the database's connection pool.
func ReadBack(uri string, use func(verify.Source) error) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	defer loc.openPool().close() // keeps the connections open between the comparison's transactions
	return use(comparedSource{&loc})
}

// comparedSource implements [verify.Source].
type comparedSource struct{ loc *location }

func (s comparedSource) Session(ctx context.Context, fn func(verify.Conn) error) error {
	err := s.loc.asSlowWork(ctx, func() error {
		return s.loc.queryOnce(ctx, func(conn *pgconn.PgConn) error { return fn(libpq.TextConn{Conn: conn}) })
	})
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == codeNoPrivilege {
		return &verify.ObstacleError{Reason: ReasonNoRight, Detail: "the source's user cannot read the table: " + pg.Message +
			"; grant it SELECT, or BYPASSRLS if the table has row-level security"}
	}
	return verify.AtSource(err)
}

// positionQuery returns the end of the WAL, and makes sure that streams will reach it. They see only flushed WAL, and an
// idle server does not flush records that no commit follows, such as those from pruning a page. If there are any, the query
// takes a transaction id, so that its own commit follows them.
const positionQuery = `SELECT lsn, CASE WHEN pg_current_wal_flush_lsn() < lsn THEN pg_current_xact_id() END
	FROM pg_current_wal_insert_lsn() AS lsn`

func (s comparedSource) Position(ctx context.Context) (at fsm.Position, err error) {
	err = s.loc.query(ctx, "get the current WAL position", func(conn *pgconn.PgConn) error {
		row, err := singleRow(queryParams(ctx, conn, positionQuery))
		if err != nil {
			return err
		}
		end, err := pglogrepl.ParseLSN(row.at(0))
		at = changelog.RowsAt(uint64(end))
		return err
	})
	return at, verify.AtSource(err)
}

func (s comparedSource) AwaitCommits(ctx context.Context, table fsm.TableRef) (bool, error) {
	visible, err := s.loc.awaitCommits(ctx, table)
	return visible, verify.AtSource(err)
}

// commitGrace is far longer than a server takes from flushing a commit to making it visible, unless it waits for a standby.
const commitGrace = time.Second

// awaitCommits reports whether queries see every commit to a table that a stream has delivered so far. A stream can deliver
// a commit before it is visible, and until then the transaction holds its locks. awaitCommits therefore waits for the
// table's current writers, for up to commitGrace.
//
// A writer that outlasts commitGrace is normally a transaction that has not committed, which does no harm. With synchronous
// standbys it may also be a commit that waits for one, so the result is then false.
func (l *location) awaitCommits(ctx context.Context, table fsm.TableRef) (visible bool, err error) {
	const action = "wait for the writers of a table"
	var open string
	var synchronous textRow
	err = l.query(ctx, action, func(conn *pgconn.PgConn) (err error) {
		var settingErr error
		open, err = writers(ctx, conn, table)
		synchronous, settingErr = singleRow(queryParams(ctx, conn, "SELECT current_setting('synchronous_standby_names') <> ''"))
		return errors.Join(err, settingErr)
	})
	if err != nil || open == "{}" {
		return err == nil, err
	}
	for pause, waited := minPoll, time.Duration(0); waited < commitGrace; pause, waited = 2*pause, waited+pause {
		var writing textRow
		if err := clock.Sleep(ctx, clock.SystemTimers{}, pause); err != nil {
			return false, err
		}
		err := l.query(ctx, action, func(conn *pgconn.PgConn) (err error) {
			writing, err = singleRow(queryParams(ctx, conn, "SELECT "+stillWriting, table.Schema, table.Name, open))
			return err
		})
		if err != nil || writing.at(0) != "t" {
			return err == nil, err
		}
	}
	return synchronous.at(0) != "t", nil
}
