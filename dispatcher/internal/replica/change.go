package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// This file and alter.go apply the schema changes that were parsed from SQL statements, which is how wal2json delivers
// them. Such a source cannot copy a table again, so a change that cannot be applied exactly stops the changefeed.
// migration.go applies the changes from pgoutput.
//
// Each operation inspects the sink first, and accepts a result that is already there, because an interrupted attempt or an
// earlier run may have applied the change; see [Event.Replayed].

// replica returns the sink's name for a source table, and whether it is a replica that this changefeed may alter. The
// database may also hold unreplicated tables, and replicas that the triggers of other changefeeds alter.
func (e *Event) replica(ctx context.Context, source fsm.TableRef) (name string, ours bool, err error) {
	name, err = e.db.Table(dispatcher.TableName(source))
	if _, unusable := errors.AsType[*dispatcher.StopError](err); unusable {
		return "", false, nil // a table of that name is never replicated
	}
	if err != nil {
		return "", false, err
	}
	reg, err := e.db.registered(ctx, e.Tx, name)
	if err != nil || reg.source != source {
		return name, false, err
	}
	others, err := e.countFenceRows(ctx, name, "cluster <> ? OR changefeed <> ?", e.Spec.Cluster, e.Spec.Changefeed)
	return name, others == 0, err
}

// countFenceRows counts the unreleased fence rows of a table that meet a condition.
func (e *Event) countFenceRows(ctx context.Context, table, condition string, args ...any) (n int, err error) {
	query := e.db.sql("SELECT count(*) FROM " + sqltoken.FenceTable + " WHERE table_name = ? AND released = 0 AND (" + condition + ")")
	if err := e.Tx.QueryRowContext(ctx, query, append([]any{table}, args...)...).Scan(&n); err != nil {
		return 0, fmt.Errorf("read fence rows of table %s: %w", table, err)
	}
	return n, nil
}

// eachReplica calls do for each of the tables whose replica this changefeed may alter.
func (e *Event) eachReplica(ctx context.Context, tables []fsm.TableRef, do func(context.Context, string) error) error {
	for _, t := range tables {
		name, ours, err := e.replica(ctx, t)
		if err != nil {
			return err
		}
		if !ours {
			continue
		}
		if err := do(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// create applies CREATE TABLE. If the table exists, it must be compatible with the statement. The exception is a replay,
// where an earlier run may have created the table and altered it later. The table is then dropped and created again, which
// loses nothing because the source's table was empty at this position.
func (e *Event) create(ctx context.Context, c *schema.Change) error {
	name, err := e.db.Table(dispatcher.TableName(c.Tables[0]))
	if err != nil {
		return err
	}
	if err := e.db.checkColumns(name, c.ColumnsAfter(nil)); err != nil {
		return err
	}
	want := &Layout{Name: name, Key: c.Key, db: e.db}
	for i := range c.Columns {
		want.add(c.Columns[i].Name, c.Columns[i].Type)
	}
	if _, err := e.db.checkRegistered(ctx, e.Tx, name, c.Tables[0]); err != nil {
		return err
	}
	have, err := e.db.layout(ctx, e.Tx, name)
	switch {
	case err != nil:
		return err
	case have == nil && len(want.Columns) == 0: // the first rows will create it
		return e.db.register(ctx, e.Tx, name, c.Tables[0])
	case have == nil:
	case c.IfNotExists, have.incompatibility(want) == "":
		return e.db.register(ctx, e.Tx, name, c.Tables[0])
	case !e.Replayed:
		return Reject("existing table %q is incompatible: %s", name, have.incompatibility(want)).Next("drop or rename it")
	}
	if err := e.db.Tables.Drop(ctx, e.Tx, name); err != nil {
		return err
	}
	if err := e.db.Tables.Create(ctx, e.Tx, want); err != nil {
		return err
	}
	// Register the table last. Weir alters and drops registered tables, so an interrupted attempt must not leave a table of
	// the user's registered.
	if err := e.db.register(ctx, e.Tx, name, c.Tables[0]); err != nil {
		return err
	}
	return e.db.storeKey(ctx, e.Tx, name, want.key())
}

// drop drops a replica. Its fence rows remain, so that a stale token cannot write to a new table of the same name.
func (e *Event) drop(ctx context.Context, name string) error {
	if err := e.db.Tables.Drop(ctx, e.Tx, name); err != nil {
		return err
	}
	return e.unregister(ctx, name)
}

func (e *Event) unregister(ctx context.Context, name string) error {
	return e.db.exec(ctx, e.Tx, "DELETE FROM "+TablesTable+" WHERE name = ?", name)
}

func (e *Event) truncate(ctx context.Context, name string) error {
	if err := e.db.checkSideEffects(ctx, e.Tx, name); err != nil {
		return err
	}
	exists, _, err := e.db.exists(ctx, e.Tx, name)
	if err != nil || !exists {
		return err
	}
	return Exec(ctx, e.Tx, e.db.Empty+" "+e.db.QuoteTable(name))
}

// rename renames a replica. Fence rows are keyed by name and are not moved: the renamed table is claimed like a new one.
func (e *Event) rename(ctx context.Context, from, to fsm.TableRef) error {
	old, ours, err := e.replica(ctx, from)
	if err != nil || !ours {
		return err
	}
	target, err := e.db.Table(dispatcher.TableName(to))
	if err != nil {
		return err
	}
	renamed, err := e.alreadyRenamed(ctx, old, target)
	if err != nil {
		return err
	}
	if !renamed && e.db.FoldTable(old) != e.db.FoldTable(target) {
		if done, err := e.freeTargetName(ctx, old, target, to); err != nil || done {
			return err
		}
	}
	exists, _, err := e.db.exists(ctx, e.Tx, old)
	if err != nil {
		return err
	}
	if err := e.db.Tables.Rename(ctx, e.Tx, old, target, exists); err != nil {
		return err
	}
	return e.db.exec(ctx, e.Tx, "UPDATE "+TablesTable+" SET name = ?, source_schema = ?, source_table = ? WHERE name = ?",
		target, to.Schema, to.Name, old)
}

// freeTargetName checks that a replica's new name is available. In a replay, an earlier run may have left the table under
// the new name, with all later changes, while this run has created it again under the old one. freeTargetName then drops
// the table with the old name, and reports the rename as done.
func (e *Event) freeTargetName(ctx context.Context, old, target string, to fsm.TableRef) (done bool, err error) {
	exists, _, err := e.db.exists(ctx, e.Tx, target)
	if err != nil {
		return false, err
	}
	holder, err := e.db.registered(ctx, e.Tx, target)
	switch {
	case err != nil:
		return false, err
	case holder.source != (fsm.TableRef{}) && holder.source != to:
		return false, Reject("table %q is already the replica of %s", target, holder.source)
	case !exists:
		return false, e.unregister(ctx, target) // registered by a claim, but never created
	case e.Replayed && holder.source == to:
		return true, e.drop(ctx, old)
	default:
		return false, Reject("table %q already exists", target).Next("drop or rename it")
	}
}
