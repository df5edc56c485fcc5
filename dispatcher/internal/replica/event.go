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

// A barrier is a schema change or a sync point. The control plane lets one dispatcher write it, but that dispatcher can
// crash before it reports the result, and a successor then writes the same barrier again. Applying a schema change twice
// could fail, or destroy data, as with a second TRUNCATE.
//
// Each barrier therefore leaves a record, keyed by cluster, changefeed, run and ts. In one transaction, the writer:
//
//  1. checks its fencing token;
//  2. looks for the record, and is done if this run has one;
//  3. applies the change;
//  4. stores the resulting gaps and identities, the barrier's spec and the record.
//
// That needs transactional DDL, which PostgreSQL and SQLite have. journal.go has the protocol for MySQL.

// Event holds the state of one attempt to write a barrier.
type Event struct {
	Tx    sqltoken.Tx
	Spec  *dispatcher.SinkSpec
	Token sqltoken.Token
	DDL   *dispatcher.DDL
	// Replayed is set if an earlier run applied this change, before the changefeed was rewound. The sink is then in the
	// state after the change, or in any later one, and converges as the rest of the log is replayed.
	Replayed bool

	db            *Database
	dialect       sqltoken.Dialect
	transactional bool        // DDL can be rolled back
	stages        bool        // see staging.go
	updates       []gapUpdate // stored with the record
	// jointReloads is the result of findJointReloads.
	jointReloads map[fsm.TableRef]bool
	// before has the replicas that had been written before the barrier, by their source tables.
	before map[fsm.TableRef]*replicaBefore
	// resumed is set if the journal shows that an earlier attempt was interrupted. step is the last DDL statement that it
	// was about to send.
	resumed        bool
	step           string
	committedSteps int // DDL statements that committed implicitly and cannot be rolled back
	// previousForeign is the ts of the record that this one replaces, or zero. foreign means that the next may replace this one; see prune.go.
	previousForeign uint64
	foreign         bool
}

// run applies and records the event. If it is already recorded, run returns true without applying it.
func (e *Event) run(ctx context.Context) (done bool, err error) {
	switch e.DDL.Key.Position.Stage {
	case fsm.StageDDL:
		return e.schemaChange(ctx)
	case fsm.StageSyncPoint:
		return e.syncPoint(ctx)
	case fsm.StageNone, fsm.StageRows:
	}
	return false, fmt.Errorf("invalid barrier position %s", e.DDL.Key.Position)
}

func (e *Event) schemaChange(ctx context.Context) (done bool, err error) {
	done, err = e.recorded(ctx, DDLTable)
	if err != nil {
		return false, err
	}
	if done {
		return true, e.recordSpec(ctx)
	}
	if err := e.db.disableTimeouts(ctx, e.Tx); err != nil {
		return false, err
	}
	if e.db.RetryLocks != nil {
		err = e.db.RetryLocks(ctx, e.Tx, e.change)
	} else {
		err = e.change(ctx)
	}
	if err != nil {
		return false, err
	}
	return false, e.record(ctx)
}

// recorded reports whether this run has recorded the event. It sets Replayed if any run has.
func (e *Event) recorded(ctx context.Context, table string) (done bool, err error) {
	key := &e.DDL.Key
	rows, err := e.Tx.QueryContext(ctx, e.db.sql("SELECT run FROM "+table+" WHERE cluster = ? AND changefeed = ? AND ts = ?"),
		e.Spec.Cluster, key.Changefeed, strconv.FormatUint(key.Position.TS, 10))
	if err != nil {
		return false, fmt.Errorf("read barrier record: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var run int64
		if err := rows.Scan(&run); err != nil {
			return false, fmt.Errorf("read barrier record: %w", err)
		}
		e.Replayed = true
		done = done || uint64(run) == key.Run
	}
	return done, rows.Err()
}

func (e *Event) record(ctx context.Context) error {
	if err := e.storeGaps(ctx); err != nil {
		return err
	}
	if err := e.recordIdentities(ctx); err != nil {
		return err
	}
	if err := e.recordSpec(ctx); err != nil {
		return err
	}
	if err := e.prune(ctx); err != nil {
		return err
	}
	key := &e.DDL.Key
	return e.db.exec(ctx, e.Tx, "INSERT INTO "+DDLTable+" (cluster, changefeed, run, ts, stage, statement, epoch, claim) "+
		"VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		e.Spec.Cluster, key.Changefeed, int64(key.Run), strconv.FormatUint(key.Position.TS, 10), int64(key.Position.Stage), e.statement(),
		int64(e.Token.Epoch), int64(e.Token.Claim))
}

// statement returns the text for the barrier's record. A migration's text is only a description, so it is shortened and
// escaped: a character that the sink cannot store must not fail the barrier.
func (e *Event) statement() string {
	if e.Migrating() {
		return ascii(Excerpt(e.DDL.Statement))
	}
	return e.DDL.Statement
}

// deleteRecords deletes a changefeed's barrier records.
func (d *Database) deleteRecords(ctx context.Context, tx sqltoken.Tx, spec *dispatcher.SinkSpec) error {
	if err := d.exec(ctx, tx, "DELETE FROM "+SyncPointTable+ofChangefeed, spec.Cluster, spec.Changefeed); err != nil {
		return err
	}
	return d.deleteBarriers(ctx, tx, ofChangefeed, spec.Cluster, spec.Changefeed)
}

// deleteBarriers deletes the records of schema changes, and their specs.
func (d *Database) deleteBarriers(ctx context.Context, tx sqltoken.Tx, where string, args ...any) error {
	if err := d.exec(ctx, tx, "DELETE FROM "+DDLTable+where, args...); err != nil {
		return err
	}
	if usable, err := d.barriersUsable(ctx, tx); !usable {
		return err
	}
	return d.exec(ctx, tx, "DELETE FROM "+BarrierTable+where, args...)
}

// change applies the schema change. A permanent database error, caused for example by an index added at the sink, is
// reported as an unsupported change, because a retry would not help.
func (e *Event) change(ctx context.Context) error {
	err := e.applyChange(ctx)
	if err == nil {
		return nil
	}
	why := ""
	if rejected, ok := errors.AsType[rejectedError](err); ok {
		why = rejected.why
	} else if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		if stop.Reason == ReasonSideEffect {
			return stop // the change itself is supported
		}
		why = stop.Parts().Line()
	} else if e.db.IsPermanent(err) {
		why = e.db.Name + " rejected it: " + err.Error()
	} else {
		return err
	}
	return e.unsupported(why)
}

func (e *Event) unsupported(why string) error {
	if e.committedSteps > 0 {
		why += fmt.Sprintf(" (%d of its steps already committed; inspect the table first)", e.committedSteps)
	}
	key := &e.DDL.Key
	literal := func(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
	cause := fmt.Sprintf("the schema change %q at position %s cannot be applied to %s: %s", e.DDL.Statement, key.Position, e.Spec.URI, why)
	nextStep := fmt.Sprintf("Apply it manually so that the sink matches the source at that position, "+
		"record it at the sink with this statement, then resume the changefeed: "+
		"INSERT INTO %s (cluster, changefeed, run, ts, stage, statement, epoch, claim) VALUES (%s, %s, %d, '%d', %d, 'by hand', 0, 0)",
		DDLTable, literal(e.Spec.Cluster), literal(key.Changefeed), key.Run, key.Position.TS, key.Position.Stage)
	return &dispatcher.StopError{Reason: dispatcher.ReasonDDLUnsupported, Text: cause, NextStep: nextStep}
}

func (e *Event) applyChange(ctx context.Context) error {
	if err := e.readIdentities(ctx); err != nil {
		return err
	}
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
	case schema.KindMigration:
		return e.migrate(ctx)
	case schema.KindUnsupported:
		return Reject("%s", c.Why)
	default:
		return fmt.Errorf("schema change of unknown kind %d", c.Kind)
	}
}
