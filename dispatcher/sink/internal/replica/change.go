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

// replica says whether the sink has a replica of a source table, under name, and this changefeed may change it: the
// database may hold tables that nobody replicates, and those of other changefeeds, whose own triggers change them.
func (e *Event) replica(ctx context.Context, source fsm.TableRef) (name string, ours bool, err error) {
	name, err = e.db.Table(dispatcher.TableName(source))
	if _, never := errors.AsType[*dispatcher.StopError](err); never {
		return "", false, nil // a table of that name is never replicated
	}
	if err != nil {
		return "", false, err
	}
	there, err := e.db.registered(ctx, e.Tx, name)
	if err != nil || there.source != source {
		return name, false, err
	}
	others, err := e.fences(ctx, name, "cluster <> ? OR changefeed <> ?", e.Spec.Cluster, e.Spec.Changefeed)
	return name, others == 0, err
}

// fences counts the fence rows of a table that are held, and of which a condition is true.
func (e *Event) fences(ctx context.Context, table, condition string, args ...any) (n int, err error) {
	query := e.db.sql("SELECT count(*) FROM " + sqltoken.FenceTable + " WHERE table_name = ? AND released = 0 AND (" + condition + ")")
	if err := e.Tx.QueryRowContext(ctx, query, append([]any{table}, args...)...).Scan(&n); err != nil {
		return 0, fmt.Errorf("read fence rows of table %s: %w", table, err)
	}
	return n, nil
}

// eachReplica calls do for the replicas of tables that this changefeed may change.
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

// create makes a table. One that is there must be able to hold the rows; after an earlier run it may have changed since,
// and is made anew, since a table that was just created is empty.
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
	if _, err := e.db.belongs(ctx, e.Tx, name, c.Tables[0]); err != nil {
		return err
	}
	have, err := e.db.layout(ctx, e.Tx, name)
	switch {
	case err != nil:
		return err
	case have == nil && len(want.Columns) == 0: // the first rows make it
		return e.db.register(ctx, e.Tx, name, c.Tables[0])
	case have == nil:
	case c.IfNotExists, have.holds(want) == "":
		return e.db.register(ctx, e.Tx, name, c.Tables[0])
	case !e.Again:
		return Refuse("a table %q is there that cannot hold the rows: %s; drop or rename it", name, have.holds(want))
	}
	if err := e.db.Tables.Drop(ctx, e.Tx, name); err != nil {
		return err
	}
	if err := e.db.Tables.Create(ctx, e.Tx, want); err != nil {
		return err
	}
	// What is noted as a replica may be changed and dropped, so it comes after the table is known to be one.
	if err := e.db.register(ctx, e.Tx, name, c.Tables[0]); err != nil {
		return err
	}
	return e.db.storeKey(ctx, e.Tx, name, want.key())
}

// drop drops a replica. Its fence rows stay, so that no older token can write to a table that is created again under the
// name.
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
	there, _, err := e.db.exists(ctx, e.Tx, name)
	if err != nil || !there {
		return err
	}
	return Exec(ctx, e.Tx, e.db.Empty+" "+e.db.QuoteTable(name))
}

// rename gives a replica its new name. Fence rows belong to names and stay: the table goes on as a new one.
func (e *Event) rename(ctx context.Context, from, to fsm.TableRef) error {
	old, ours, err := e.replica(ctx, from)
	if err != nil || !ours {
		return err
	}
	target, err := e.db.Table(dispatcher.TableName(to))
	if err != nil {
		return err
	}
	made, err := e.renamed(ctx, old, target)
	if err != nil {
		return err
	}
	if !made && e.db.FoldTable(old) != e.db.FoldTable(target) {
		if over, err := e.makeRoom(ctx, old, target, to); err != nil || over {
			return err
		}
	}
	there, _, err := e.db.exists(ctx, e.Tx, old)
	if err != nil {
		return err
	}
	if err := e.db.Tables.Rename(ctx, e.Tx, old, target, there); err != nil {
		return err
	}
	return e.db.exec(ctx, e.Tx, "UPDATE "+TablesTable+" SET name = ?, source_schema = ?, source_table = ? WHERE name = ?", target, to.Schema, to.Name, old)
}

// makeRoom sees to it that the new name is free. After an earlier run the table may be there under its new name, with
// all that came later; then the old one, which rows of this run have made, goes, and that is all (over).
func (e *Event) makeRoom(ctx context.Context, old, target string, to fsm.TableRef) (over bool, err error) {
	there, _, err := e.db.exists(ctx, e.Tx, target)
	if err != nil {
		return false, err
	}
	holder, err := e.db.registered(ctx, e.Tx, target)
	switch {
	case err != nil:
		return false, err
	case holder.source != (fsm.TableRef{}) && holder.source != to:
		return false, Refuse("table %q is the replica of %s already", target, holder.source)
	case !there:
		return false, e.unregister(ctx, target) // a claim noted it
	case e.Again && holder.source == to:
		return true, e.drop(ctx, old)
	default:
		return false, Refuse("a table %q is there already; drop or rename it", target)
	}
}
