package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// CheckTables returns the problems for which a writer would reject the added tables. added has each table's column names,
// and existing lists the changefeed's other tables, whose names may collide. If tx is nil, only names are checked.
func (d *Database) CheckTables(
	ctx context.Context, tx sqltoken.Tx, added map[dispatcher.TableName][]string, existing []dispatcher.TableName,
) (problems []preflight.Problem) {
	taken := make(map[string]fsm.TableRef)
	for _, table := range existing {
		if name, err := d.Table(table); err == nil {
			taken[d.FoldTable(name)] = table.Ref()
		}
	}
	for _, table := range sortedTables(added) {
		// Ignore errors that are not rejections. A new sink has no metadata tables to query yet, and writers repeat every
		// check.
		for _, err := range d.checkTable(ctx, tx, table, added[table], taken) {
			if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
				problems = append(problems, preflight.FromStop(stop).Of(table))
			}
		}
	}
	return problems
}

// checkTable returns the result of each check of a table, and adds its name to those that are taken.
func (d *Database) checkTable(
	ctx context.Context, tx sqltoken.Tx, table dispatcher.TableName, columns []string, taken map[string]fsm.TableRef,
) []error {
	name, err := d.Table(table)
	if err != nil {
		return []error{err}
	}
	if other, ok := taken[d.FoldTable(name)]; ok && other != table.Ref() {
		return []error{tableCollision(name, table.Ref(), other)}
	}
	taken[d.FoldTable(name)] = table.Ref()
	if tx == nil {
		return []error{d.checkColumns(name, columns)}
	}
	_, err = d.checkRegistered(ctx, tx, name, table.Ref())
	return []error{d.checkColumns(name, columns), err, d.checkSideEffects(ctx, tx, name), d.checkExisting(ctx, tx, name, columns)}
}

// checkExisting rejects a table at the sink that is unlogged, or in which one of the source's columns is not writable.
func (d *Database) checkExisting(ctx context.Context, tx sqltoken.Tx, table string, columns []string) error {
	tbl, err := d.layout(ctx, tx, table)
	if tbl == nil {
		return err
	}
	if tbl.Unlogged {
		return tbl.mismatch("it is unlogged, so a crash of the sink would empty it").
			Next("make it logged at the sink").Run("ALTER TABLE %s SET LOGGED", d.QuoteTable(table))
	}
	for _, name := range columns {
		if col := tbl.Find(name); col != nil {
			err = errors.Join(err, tbl.checkWritable(col))
		}
	}
	return err
}

func tableCollision(name string, table, other fsm.TableRef) error {
	return &dispatcher.StopError{
		Reason:   ReasonTableName,
		Text:     fmt.Sprintf("table %s would be %q at the sink, which is already the replica of %s", table, name, other),
		NextStep: "use another sink for one of them",
	}
}

// checkColumns rejects column names that the database cannot store, or cannot tell apart.
func (d *Database) checkColumns(table string, names []string) error {
	reject := func(why string) error {
		return &dispatcher.StopError{
			Reason:   ReasonColumnName,
			Text:     fmt.Sprintf("table %s: %s", table, why),
			NextStep: "rename the column at the source and add the table again, or use another kind of sink",
		}
	}
	for i, name := range names {
		if why := d.BadName(name); why != "" {
			return reject(fmt.Sprintf("column name %q %s", name, why))
		}
		for _, other := range names[:i] {
			if d.SameName(name, other) {
				return reject(fmt.Sprintf("%s cannot tell column %s from %s", d.Name, name, other))
			}
		}
	}
	return nil
}

// checkSideEffects rejects a table that has a trigger, a rule or a row-level security policy, with which a write could
// change other rows than it names. It runs before every write, because the user can create one at any time.
func (d *Database) checkSideEffects(ctx context.Context, tx sqltoken.Tx, table string) error {
	object, remedy, err := d.Tables.SideEffect(ctx, tx, table)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil
	case err != nil:
		return fmt.Errorf("look for triggers on table %s: %w", table, err)
	default:
		return &dispatcher.StopError{
			Reason:   ReasonSideEffect,
			Text:     fmt.Sprintf("table %s at the sink has %s, which can make the replica differ from the source", table, object),
			NextStep: remedy,
		}
	}
}
