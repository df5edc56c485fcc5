package replica

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// Event is an event that is being written. What it does and its record commit together, where the database can do that.
type Event struct {
	Tx    sqltoken.Tx
	Spec  *dispatcher.SinkSpec
	Token sqltoken.Token
	DDL   *dispatcher.DDL
	// Again: an earlier run has made this very change. What the sink holds is then that state, or a later one, and rows
	// that follow in the log bring it there again.
	Again bool

	db *Database
	// resumed: an earlier attempt was begun and not recorded; step is the statement that it sent last.
	resumed bool
	step    string
	made    int // statements that have changed tables, and cannot be undone
}

// run makes the event and leaves its record, unless the record is there: then done is true.
func (e *Event) run(ctx context.Context) (done bool, err error) {
	switch e.DDL.Key.Position.Stage {
	case fsm.StageDDL:
		return e.schemaChange(ctx)
	case fsm.StageSyncPoint:
		return e.syncPoint(ctx)
	case fsm.StageNone, fsm.StageRows:
	}
	return false, fmt.Errorf("an event cannot stand at %s", e.DDL.Key.Position)
}

func (e *Event) schemaChange(ctx context.Context) (done bool, err error) {
	if done, err = e.recorded(ctx, DDLTable); err != nil {
		return false, err
	}
	if done {
		return true, e.recordSpec(ctx)
	}
	if err := e.db.unhurried(ctx, e.Tx); err != nil {
		return false, err
	}
	if err := e.change(ctx); err != nil {
		return false, err
	}
	return false, e.record(ctx)
}

// recorded says whether the event's record is there, and notes whether one of another run is.
func (e *Event) recorded(ctx context.Context, table string) (done bool, err error) {
	key := &e.DDL.Key
	rows, err := e.Tx.QueryContext(ctx, e.db.sql("SELECT run FROM "+table+" WHERE cluster = ? AND changefeed = ? AND ts = ?"),
		e.Spec.Cluster, key.Changefeed, strconv.FormatUint(key.Position.TS, 10))
	if err != nil {
		return false, fmt.Errorf("read record of event: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var run int64
		if err := rows.Scan(&run); err != nil {
			return false, fmt.Errorf("read record of event: %w", err)
		}
		e.Again = true
		done = done || uint64(run) == key.Run
	}
	return done, rows.Err()
}

func (e *Event) record(ctx context.Context) error {
	if err := e.recordSpec(ctx); err != nil {
		return err
	}
	key := &e.DDL.Key
	return e.db.exec(ctx, e.Tx, "INSERT INTO "+DDLTable+" (cluster, changefeed, run, ts, stage, statement, epoch, claim) VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		e.Spec.Cluster, key.Changefeed, int64(key.Run), strconv.FormatUint(key.Position.TS, 10), int64(key.Position.Stage), e.DDL.Statement,
		int64(e.Token.Epoch), int64(e.Token.Claim))
}

func (e *Event) syncPoint(ctx context.Context) (done bool, err error) {
	if done, err = e.recorded(ctx, SyncPointTable); err != nil || done {
		return done, err
	}
	key := &e.DDL.Key
	return false, e.db.exec(ctx, e.Tx, "INSERT INTO "+SyncPointTable+" (cluster, changefeed, run, ts, epoch, claim) VALUES (?, ?, ?, ?, ?, ?)",
		e.Spec.Cluster, key.Changefeed, int64(key.Run), strconv.FormatUint(key.Position.TS, 10), int64(e.Token.Epoch), int64(e.Token.Claim))
}

// deleteRecords forgets the events of a changefeed.
func (d *Database) deleteRecords(ctx context.Context, tx sqltoken.Tx, spec *dispatcher.SinkSpec) error {
	usable, err := d.barriersUsable(ctx, tx)
	if err != nil {
		return err
	}
	tables := []string{DDLTable, SyncPointTable}
	if usable {
		tables = append(tables, BarrierTable)
	}
	for _, table := range tables {
		if err := d.exec(ctx, tx, "DELETE FROM "+table+" WHERE cluster = ? AND changefeed = ?", spec.Cluster, spec.Changefeed); err != nil {
			return err
		}
	}
	return nil
}

// change makes the change. What the database itself refuses, because of an index, say, that somebody made at the sink,
// is refused like what it cannot express: trying again would not help.
func (e *Event) change(ctx context.Context) error {
	err := e.make(ctx)
	if err == nil {
		return nil
	}
	why := ""
	if refused, ok := errors.AsType[refusedError](err); ok {
		why = refused.why
	} else if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		if stop.Reason == ReasonSideEffect {
			return stop // the change itself is supported
		}
		why = stop.Text
	} else if e.db.Refuses(err) {
		why = e.db.Name + " refuses it: " + err.Error()
	} else {
		return err
	}
	return e.unsupported(why)
}

func (e *Event) unsupported(why string) error {
	if e.made > 0 {
		why += fmt.Sprintf(" (%d of its steps are made already: look at the table first)", e.made)
	}
	key := &e.DDL.Key
	literal := func(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
	return &dispatcher.StopError{Reason: dispatcher.ReasonDDLUnsupported, Text: fmt.Sprintf(
		"the schema change %q at position %s cannot be made at %s: %s. Make it at the sink by hand, so that the sink is as the source was then, "+
			"and say so there, then resume the changefeed: INSERT INTO %s (cluster, changefeed, run, ts, stage, statement, epoch, claim) VALUES (%s, %s, %d, '%d', %d, 'by hand', 0, 0)",
		e.DDL.Statement, key.Position, e.Spec.URI, why,
		DDLTable, literal(e.Spec.Cluster), literal(key.Changefeed), key.Run, key.Position.TS, key.Position.Stage)}
}

func (e *Event) make(ctx context.Context) error {
	c := &e.DDL.Change
	switch c.Kind {
	case schema.KindNothing:
		return nil
	case schema.KindCreate:
		return e.create(ctx, c)
	case schema.KindDrop:
		return e.eachReplica(ctx, c.Tables, e.drop)
	case schema.KindTruncate:
		return e.eachReplica(ctx, c.Tables, e.truncate)
	case schema.KindRename:
		return e.rename(ctx, c.Tables[0], c.To)
	case schema.KindAlter:
		return e.eachReplica(ctx, c.Tables, func(ctx context.Context, name string) error { return e.alter(ctx, name, c.Actions) })
	case schema.KindUnsupported:
		return Refuse("%s", c.Why)
	default:
		return fmt.Errorf("schema change of unknown kind %d", c.Kind)
	}
}
