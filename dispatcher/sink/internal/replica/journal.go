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

// Some databases commit by themselves before and after each statement that changes a table, so that a schema change and
// its record cannot be one transaction, nor be made conditional on a token. There a lock of the server takes the
// transaction's place: it belongs to the very session that makes the change, so a successor waits until what its
// predecessor has sent is over. Under the lock the token is checked and the change noted as begun; then it is made; then
// it is recorded. What is found begun and not recorded is gone through again: each step looks first at what is there.

// Exclusive takes the lock under which the tables of a changefeed are changed, for databases that commit by themselves.
// The connection is the one that holds it. Mine is asked before the session of another holder is ended.
type Exclusive func(ctx context.Context, mine func(context.Context) error) (conn *sql.Conn, release func(), err error)

// BegunTable holds the schema changes that were begun and are not recorded yet, each with the statement that was sent last.
const BegunTable = "weir_ddl_begun"

// journal passes the statements of a change on, one after the other.
type journal struct {
	*sql.Conn
	event *Event
	allow func() error
}

// ExecContext implements sqltoken.Tx. Before a statement changes a table it is noted, and the lease is asked.
func (j journal) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	verb, _, _ := strings.Cut(query, " ")
	changes := slices.Contains([]string{"CREATE", "ALTER", "DROP", "RENAME"}, verb)
	if changes {
		if err := j.event.note(ctx, j.Conn, query); err != nil {
			return nil, err
		}
	}
	if err := j.allow(); err != nil {
		return nil, err
	}
	result, err := j.Conn.ExecContext(ctx, query, args...)
	if changes && err == nil {
		j.event.made++
	}
	return result, err
}

func (e *Event) keyArgs() []any {
	key := &e.DDL.Key
	return []any{e.Spec.Cluster, key.Changefeed, int64(key.Run), strconv.FormatUint(key.Position.TS, 10)}
}

const whereEvent = " WHERE cluster = ? AND changefeed = ? AND run = ? AND ts = ?"

func (e *Event) note(ctx context.Context, tx sqltoken.Tx, statement string) error {
	return e.db.exec(ctx, tx, "UPDATE "+BegunTable+" SET step = ?"+whereEvent, append([]any{statement}, e.keyArgs()...)...)
}

// begin notes that the event is begun, and reads how far an earlier attempt has come.
func (e *Event) begin(ctx context.Context) error {
	err := e.Tx.QueryRowContext(ctx, e.db.sql("SELECT step FROM "+BegunTable+whereEvent), e.keyArgs()...).Scan(&e.step)
	if !errors.Is(err, sql.ErrNoRows) {
		e.resumed = true
		return err
	}
	return e.db.exec(ctx, e.Tx, "INSERT INTO "+BegunTable+" (cluster, changefeed, run, ts, statement, epoch, claim, step) VALUES (?, ?, ?, ?, ?, ?, ?, '')",
		append(e.keyArgs(), e.DDL.Statement, int64(e.Token.Epoch), int64(e.Token.Claim))...)
}

func (e *Event) end(ctx context.Context, tx sqltoken.Tx) error {
	return e.db.exec(ctx, tx, "DELETE FROM "+BegunTable+whereEvent, e.keyArgs()...)
}

// inSteps makes a schema change where the database commits by itself.
func (w *Writer) inSteps(ctx context.Context, e *Event, told *WriteEvent, allow func() error) (done bool, err error) {
	conn, release, err := w.cfg.Exclusive(ctx, w.stillMine)
	if err != nil {
		return false, err
	}
	defer release()
	err = w.guard.Guarded(ctx, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
		e.Tx = tx
		if done, err = e.recorded(ctx, DDLTable); err != nil {
			return sqltoken.Effect{}, err
		}
		if done {
			told.Op = OpDDLKnown
			return sqltoken.Effect{}, errors.Join(e.recordSpec(ctx), w.enterLedger(ctx, tx, told))
		}
		return sqltoken.Effect{}, e.begin(ctx)
	})
	if err != nil || done {
		return done, err
	}
	e.Tx = journal{conn, e, allow}
	if err := e.change(ctx); err != nil {
		if _, refused := errors.AsType[*dispatcher.StopError](err); refused {
			err = errors.Join(err, e.end(ctx, conn))
		}
		return false, err
	}
	return false, w.guard.Guarded(ctx, allow, func(ctx context.Context, tx sqltoken.Tx) (sqltoken.Effect, error) {
		e.Tx = tx
		return sqltoken.Effect{}, errors.Join(e.record(ctx), e.end(ctx, tx), w.enterLedger(ctx, tx, told))
	})
}

// stillMine says whether the writer's token is still the newest.
func (w *Writer) stillMine(ctx context.Context) error {
	return w.guard.Guarded(ctx, func() error { return nil }, func(context.Context, sqltoken.Tx) (sqltoken.Effect, error) { return sqltoken.Effect{}, nil })
}

// needTable makes the table of the first rows where a transaction that writes rows cannot.
func (w *Writer) needTable(ctx context.Context, changes []dispatcher.Change, allow func() error) error {
	if w.there || !slices.ContainsFunc(changes, func(c dispatcher.Change) bool { return c.Op == dispatcher.OpUpsert }) {
		return nil
	}
	conn, release, err := w.cfg.Exclusive(ctx, w.stillMine)
	if err != nil {
		return err
	}
	defer release()
	d := w.cfg.Database
	at, err := d.layout(ctx, conn, w.table)
	if err == nil && at == nil {
		if err = errors.Join(w.stillMine(ctx), allow()); err == nil {
			err = d.createFor(ctx, conn, w.table, changes)
		}
	}
	w.there = err == nil
	return err
}

// RenameSQL is the statement that renames a table where it is a step of its own.
func (d *Database) RenameSQL(from, to string) string {
	return "RENAME TABLE " + d.QuoteTable(from) + " TO " + d.QuoteTable(to)
}

// renamed says whether an earlier attempt has given a table its new name, and was cut off before it was noted so.
func (e *Event) renamed(ctx context.Context, old, target string) (bool, error) {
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
		return false, &Error{Reason: ReasonUndecided, Text: fmt.Sprintf(
			"the schema change %q at position %s was begun at %s by another session, and whether table %s has become %s cannot be told from what is there now; "+
				"make it so by hand, and then say so: weir barrier decide %s %s --as written", e.DDL.Statement, e.DDL.Key.Position, e.Spec.URI, old, target, e.DDL.Key.Changefeed, e.DDL.Key.Position)}
	}
}
