package replica

import (
	"context"
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Database is what differs between databases.
type Database struct {
	// Name is the database's name in sentences.
	Name string
	// Placeholder is the n-th parameter of a statement, from 1.
	Placeholder func(n int) string
	// Table is the name of a source table's replica, in one text, as the sink's own tables hold it. It refuses names that
	// cannot be used.
	Table func(dispatcher.TableName) (string, error)
	// QuoteTable makes such a name a part of a statement; Quote does so with the name of a column.
	QuoteTable, Quote func(string) string
	// SameName says whether the database takes two names of columns for one.
	SameName func(a, b string) bool
	// FoldTable maps all names that the database takes for one table to the same string.
	FoldTable func(string) string
	// BadName says why the database cannot store an identifier unchanged; empty if it can.
	BadName func(string) string
	// Empty begins the statement that empties a table, Delete one that does so and counts the rows.
	Empty, Delete string
	// Declare is the type with which a column is declared that holds values of a source's type.
	Declare func(source string) string
	// Keeps says whether a declared column stores values of a source's type unchanged.
	Keeps func(declared, source string) bool
	// Unhurried lets the statements that follow in a transaction take as long as they need; empty: they may anyhow.
	Unhurried string
	// BarriersUsable is a query for whether [BarrierTable] exists and the account may read it and insert; empty: always.
	BarriersUsable string
	// Refuses says whether an error means that the database does not take the statement as things are, however often it
	// is tried.
	Refuses func(error) bool

	Tables  Tables
	Columns Columns
	Rows    Rows
}

// Tables keeps the tables of a database. Every method works inside the given transaction.
type Tables interface {
	// Layout reads a table as it stands; nil: there is none.
	Layout(ctx context.Context, tx sqltoken.Tx, table string) (*Layout, error)
	// SideEffect names a trigger or similar object that would act on writes to a table, and how to remove it. It returns
	// sql.ErrNoRows if there is none.
	SideEffect(ctx context.Context, tx sqltoken.Tx, table string) (object, remedy string, err error)
	Create(ctx context.Context, tx sqltoken.Tx, want *Layout) error
	// Drop drops a table if it is there, and forgets what is noted of its columns.
	Drop(ctx context.Context, tx sqltoken.Tx, table string) error
	// Rename gives a table a name that is free. What is noted of its columns goes with it, also if the table itself is not
	// there yet.
	Rename(ctx context.Context, tx sqltoken.Tx, from, to string, there bool) error
}

// Columns changes the columns of a replica that is there. What must be so for a change has been looked at.
type Columns interface {
	// Add adds a column that is not there and gives the rows what the upstream gave them.
	Add(ctx context.Context, e *Event, at *Layout, column *schema.Column, rows bool) error
	// Note notes the source's type of a column that is there and can hold its values.
	Note(ctx context.Context, e *Event, at *Layout, have *Column, source string) error
	// Drop drops a column, with the primary key if it is one of its columns.
	Drop(ctx context.Context, e *Event, at *Layout, have *Column) error
	Rename(ctx context.Context, e *Event, at *Layout, have *Column, to string) error
	// Retype gives a column another type, and its values what the upstream made of them.
	Retype(ctx context.Context, e *Event, at *Layout, have *Column, a *schema.Action, rows bool) error
	// SetKey gives the table another primary key.
	SetKey(ctx context.Context, e *Event, at *Layout, key []string) error
}

// Rows writes and reads the rows of a replica.
type Rows interface {
	// Write applies changes in order; the table is there and fits them.
	Write(ctx context.Context, tx sqltoken.Tx, at *Layout, changes []dispatcher.Change) error
	// Keys returns the primary keys that follow on one in the table's own order, or the first ones; at most limit.
	Keys(ctx context.Context, tx sqltoken.Tx, at *Layout, key []KeyColumn, after []dispatcher.Column, limit int) ([][]dispatcher.Column, error)
}

// sql puts the database's placeholders where a statement has question marks; it is for statements without names of others.
func (d *Database) sql(query string) string {
	var b strings.Builder
	n := 0
	for _, part := range strings.SplitAfter(query, "?") {
		if head, ok := strings.CutSuffix(part, "?"); ok {
			n++
			part = head + d.Placeholder(n)
		}
		b.WriteString(part)
	}
	return b.String()
}

func (d *Database) exec(ctx context.Context, tx sqltoken.Tx, query string, args ...any) error {
	return Exec(ctx, tx, d.sql(query), args...)
}

// Exec runs a statement; its error says which one it was.
func Exec(ctx context.Context, tx sqltoken.Tx, query string, args ...any) error {
	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("%s: %w", Clip(query), err)
	}
	return nil
}

// Clip shortens a statement for messages.
func Clip(query string) string {
	const most = 120
	if len(query) <= most {
		return query
	}
	return strings.ToValidUTF8(query[:most], "") + "..."
}

func (d *Database) layout(ctx context.Context, tx sqltoken.Tx, table string) (*Layout, error) {
	at, err := d.Tables.Layout(ctx, tx, table)
	if err != nil {
		return nil, fmt.Errorf("read layout of table %s: %w", table, err)
	}
	if at != nil {
		at.db = d
	}
	return at, nil
}

// exists says whether a table of that name is there, and whether it has rows.
func (d *Database) exists(ctx context.Context, tx sqltoken.Tx, table string) (there, rows bool, err error) {
	at, err := d.layout(ctx, tx, table)
	if err != nil || at == nil {
		return false, false, err
	}
	if err := tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM "+d.QuoteTable(table)+")").Scan(&rows); err != nil {
		return false, false, fmt.Errorf("look into table %s: %w", table, err)
	}
	return true, rows, nil
}
