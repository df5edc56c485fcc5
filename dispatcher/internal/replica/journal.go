package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

// MySQL and MariaDB commit implicitly before and after each DDL statement. A schema change can therefore neither commit
// together with its record, nor run under the lock on a fence row. A session-level lock and a journal take the place of the
// transaction:
//
//  1. Acquire the changefeed's DDL lock, in the session that will run the DDL. The lock is released only when its holder's
//     session ends, so no statement of a predecessor is still running.
//  2. In a fenced transaction, look for the barrier's record. If there is none, add the barrier to the journal, or load the
//     entry of an interrupted attempt.
//  3. Apply the change. Before each DDL statement, store its text in the journal entry and check the lease.
//  4. In another fenced transaction, write the record and delete the journal entry.
//
// A stale writer either fails the token check in step 2, or still holds the lock, so that its successor waits for it or
// terminates its session.
//
// After a crash in step 3, the successor does not know how many statements took effect. A migration then copies its tables
// again. A change from wal2json is applied again, and each of its operations first checks whether it is done. If that
// cannot be decided for a rename, an administrator has to; see alreadyRenamed.

// Exclusive acquires a changefeed's DDL lock on a database without transactional DDL, and returns the connection that holds
// it. It may terminate the session of another holder, but only after checkToken has confirmed that the caller is not the
// stale one.
type Exclusive func(ctx context.Context, checkToken func(context.Context) error) (conn *sql.Conn, release func(), err error)

// BegunTable is the journal. It has a row for each schema change in progress, with the last DDL statement that was about to
// be sent.
const BegunTable = "weir_ddl_begun"

// journal is a connection that records each DDL statement before running it.
type journal struct {
	*sql.Conn
	event *Event
	allow func() error
}

// ExecContext implements sqltoken.Tx. It journals DDL statements, and checks the lease before every statement.
func (j journal) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	verb, _, _ := strings.Cut(query, " ")
	tx := leasedTx{Tx: j.Conn, allow: j.allow}
	if !slices.Contains([]string{"CREATE", "ALTER", "DROP", "RENAME"}, verb) {
		return tx.ExecContext(ctx, query, args...)
	}
	if err := j.event.recordStep(ctx, j.Conn, query); err != nil {
		return nil, err
	}
	var result sql.Result
	err := j.event.db.RetryStatement(ctx, j.Conn, func() (err error) {
		result, err = tx.ExecContext(ctx, query, args...)
		return err
	})
	if err == nil {
		j.event.committedSteps++
	}
	return result, err
}

func (e *Event) keyArgs() []any {
	key := &e.DDL.Key
	return []any{e.Spec.Cluster, key.Changefeed, int64(key.Run), strconv.FormatUint(key.Position.TS, 10)}
}

const whereEvent = " WHERE cluster = ? AND changefeed = ? AND run = ? AND ts = ?"

func (e *Event) recordStep(ctx context.Context, tx sqltoken.Tx, statement string) error {
	return e.db.exec(ctx, tx, "UPDATE "+BegunTable+" SET step = ?"+whereEvent, append([]any{statement}, e.keyArgs()...)...)
}

// begin adds the event to the journal, or loads the progress of an earlier attempt.
func (e *Event) begin(ctx context.Context) error {
	err := e.Tx.QueryRowContext(ctx, e.db.sql("SELECT step FROM "+BegunTable+whereEvent), e.keyArgs()...).Scan(&e.step)
	if !errors.Is(err, sql.ErrNoRows) {
		e.resumed = true
		return err
	}
	return e.db.exec(ctx, e.Tx, "INSERT INTO "+BegunTable+" (cluster, changefeed, run, ts, statement, epoch, claim, step) "+
		"VALUES (?, ?, ?, ?, ?, ?, ?, '')",
		append(e.keyArgs(), e.statement(), int64(e.Token.Epoch), int64(e.Token.Claim))...)
}

func (e *Event) end(ctx context.Context, tx sqltoken.Tx) error {
	return e.db.exec(ctx, tx, "DELETE FROM "+BegunTable+whereEvent, e.keyArgs()...)
}

// applyJournaled applies a schema change on a database without transactional DDL.
func (w *Writer) applyJournaled(ctx context.Context, e *Event, event *WriteEvent, allow func() error) (done bool, err error) {
	conn, release, err := w.cfg.Exclusive(ctx, w.checkToken)
	if err != nil {
		return false, err
	}
	defer release()
	err = w.guard.Guarded(ctx, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
		e.Tx = tx
		done, err = e.recorded(ctx, DDLTable)
		if err != nil {
			return sqltoken.Effect{}, err
		}
		if done {
			event.Op = OpDDLKnown
			return sqltoken.Effect{}, errors.Join(e.recordSpec(ctx), w.appendLedger(ctx, tx, event))
		}
		return sqltoken.Effect{}, e.begin(ctx)
	})
	if err != nil || done {
		return done, err
	}
	e.Tx = journal{conn, e, allow}
	if err := e.change(ctx); err != nil {
		if _, rejected := errors.AsType[*dispatcher.StopError](err); rejected {
			err = errors.Join(err, e.end(ctx, conn))
		}
		return false, err
	}
	return false, w.guard.Guarded(ctx, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
		e.Tx = tx
		// Stop at the first error. After a deadlock the server has rolled the transaction back, so any further statement
		// would commit on its own, without the token check.
		if err := e.record(ctx); err != nil {
			return sqltoken.Effect{}, err
		}
		if err := e.end(ctx, tx); err != nil {
			return sqltoken.Effect{}, err
		}
		return sqltoken.Effect{}, w.appendLedger(ctx, tx, event)
	})
}

// checkToken returns an error unless the writer's fencing token is still the newest.
func (ft *fencedTable) checkToken(ctx context.Context) error {
	return ft.guard.Guarded(ctx, func() error { return nil }, func(context.Context, sqltoken.Tx) (sqltoken.Effect, error) {
		return sqltoken.Effect{}, nil
	})
}

// RenameSQL returns the statement that renames a table on a database without transactional DDL.
func (d *Database) RenameSQL(from, to string) string {
	return "RENAME TABLE " + d.QuoteTable(from) + " TO " + d.QuoteTable(to)
}

// alreadyRenamed reports whether an earlier attempt renamed the table but was interrupted before recording that.
func (e *Event) alreadyRenamed(ctx context.Context, old, target string) (bool, error) {
	if !e.resumed || e.step != e.db.RenameSQL(old, target) {
		return false, nil
	}
	before, _, err := e.db.exists(ctx, e.Tx, old)
	if err != nil {
		return false, err
	}
	after, _, err := e.db.exists(ctx, e.Tx, target)
	switch {
	case err != nil:
		return false, err
	case before != after:
		return after, nil
	default:
		return false, &Error{Reason: ReasonUndecided, Err: dispatcher.ErrBarrierUndecided, Text: fmt.Sprintf(
			"the schema change %q at position %s was started at %s by another session, and it is unknown whether table %s was renamed to %s; "+
				"complete the rename manually, then run: weir barrier decide %s %s --as written", e.DDL.Statement,
			e.DDL.Key.Position, e.Spec.URI, old, target, e.DDL.Key.Changefeed, e.DDL.Key.Position)}
	}
}
