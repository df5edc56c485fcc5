package replica

import (
	"context"
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Database holds the SQL dialect and the operations that differ between database products.
type Database struct {
	// Name is the product's name in error messages.
	Name string
	// Placeholder returns the placeholder of the n-th statement parameter, counting from 1.
	Placeholder func(n int) string
	// Table returns the name of a source table's replica as the metadata tables store it. It rejects unusable names.
	Table func(dispatcher.TableName) (string, error)
	// QuoteTable quotes a name returned by Table. Quote quotes a column name.
	QuoteTable, Quote func(string) string
	// SameName reports whether the database treats two column names as equal.
	SameName func(a, b string) bool
	// FoldTable maps table names that the database treats as equal to the same string.
	FoldTable func(string) string
	// BadName returns why the database cannot store an identifier unchanged, or "" if it can.
	BadName func(string) string
	// Empty and Delete are prefixes of statements that remove all rows of a table. Delete must report the row count.
	Empty, Delete string
	// Lock, unless empty, is the prefix of a statement that locks a list of tables exclusively until the transaction ends.
	Lock string
	// IsConflict reports whether an error is the violation of a unique or exclusion constraint. It is nil if rows are always
	// written in order. DeferConstraints, unless empty, is a statement that postpones such checks as far as they allow.
	IsConflict       func(error) bool
	DeferConstraints string
	// Declare returns the column type for a source type.
	Declare func(source string) string
	// IsLossless reports whether a declared type stores values of a source type unchanged.
	IsLossless func(declared, source string) bool
	// NoTimeouts is a statement that disables timeouts for the rest of the transaction. It is empty if none is needed.
	NoTimeouts string
	// RetryLocks, if set, runs a schema change so that its lock waits do not block readers.
	RetryLocks func(ctx context.Context, tx sqltoken.Tx, ddl func(context.Context) error) error
	// RetryStatement does the same for one DDL statement on a database without transactional DDL.
	RetryStatement func(ctx context.Context, tx sqltoken.Tx, statement func() error) error
	// BarriersUsable queries whether [BarrierTable] exists and allows SELECT and INSERT. If empty, it always does.
	BarriersUsable string
	// RecordsDeletable queries whether [DDLTable], and [BarrierTable] if it exists, allow DELETE. If empty, they always do.
	RecordsDeletable string
	// IsPermanent reports whether an error is a rejection of the statement that a retry cannot fix.
	IsPermanent func(error) bool
	// IsTimeout reports whether the server has cancelled a statement for taking too long, other than in a wait for a lock. It is
	// nil if the database has no statement timeout.
	IsTimeout func(error) bool
	// IsTableFailure reports whether an error of DDL concerns only its table, and lasts until an operator acts. IsDenied
	// reports whether it is a missing privilege.
	IsTableFailure, IsDenied func(error) bool
	// LargeRows is a statement that lets the rest of the transaction transfer rows of any size. It may be empty.
	LargeRows string
	// MoneyScale queries the result of [Sink.MoneyScale]. It is empty if the database stores money as text.
	MoneyScale string
	// MetadataExists queries whether the metadata table that is its parameter exists.
	MetadataExists string
	// RecordsTypes is set if the database records the source type of each replicated column. A column without a
	// [Column.Source] is then known to be the user's.
	RecordsTypes bool
	// DropForeignKeys drops the foreign keys between a table and other replicas. It is nil if foreign keys do not block
	// DDL.
	DropForeignKeys func(ctx context.Context, tx sqltoken.Tx, table string) error
	// DropExpression, if set, turns a generated column into an ordinary one.
	DropExpression func(ctx context.Context, tx sqltoken.Tx, table, column string) error
	// Expressions, if set, returns a table's generation expressions by column, in the form of [schema.Column.Expression].
	Expressions func(ctx context.Context, tx sqltoken.Tx, table string) (map[string]string, error)
	// HasExactKeys, if set, reports whether a key column treats two values of a source type as equal only if their encoded
	// keys are equal. Otherwise the table must not be split; see split.go.
	HasExactKeys func(have *Column, source string) bool

	// StoresBase, if set, reports whether a column of a declared type stores a domain's values as those of its base type, and not
	// as the source's text; see domains.go.
	StoresBase func(declared, base string) bool
	// Enums is nil if the database has no enum types.
	Enums Enums

	// StagingApart, if set, returns the name for a staging table in a schema of Weir's, or "" if that schema is unsafe. published says
	// that the database publishes every table in the replica's schema to subscribers.
	StagingApart func(ctx context.Context, tx sqltoken.Tx, replica, name string) (apart string, published bool, err error)

	// Incarnation queries a value that changes when another table takes the name that is its parameter. It must be much cheaper than
	// reading the traits. It is empty for a [Pipeliner], whose version serves that purpose.
	Incarnation string
	// ReserveTraits, if set, keeps the database from giving the traits of an existing table to a later one.
	ReserveTraits func(ctx context.Context, tx sqltoken.Tx) error

	// SeesTriggers, if set, returns a function that says whether the account may see the triggers of a table.
	SeesTriggers func(ctx context.Context, tx sqltoken.Tx) (func(table string) bool, error)

	// Partitions is nil if the database keeps each partition as an unrelated table.
	Partitions Partitions
	// Rebuilder is set for a database without transactional DDL.
	Rebuilder Rebuilder

	Tables  Tables
	Columns Columns
	Rows    Rows
}

// Tables inspects, creates, drops and renames tables. Every method runs in the given transaction.
type Tables interface {
	// Layout returns the current layout of a table, or nil if the table does not exist.
	Layout(ctx context.Context, tx sqltoken.Tx, table string) (*Layout, error)
	// Outlines describes all tables by name, without a round trip for each.
	Outlines(ctx context.Context, tx sqltoken.Tx) (map[string]*Outline, error)
	// Traits returns what identifies a table; see identity.go.
	Traits(ctx context.Context, tx sqltoken.Tx, table string) (Traits, error)
	// SideEffect names a trigger or similar object that would act on writes to a table, and how to remove it. It returns
	// sql.ErrNoRows if there is none.
	SideEffect(ctx context.Context, tx sqltoken.Tx, table string) (object, remedy string, err error)
	Create(ctx context.Context, tx sqltoken.Tx, want *Layout) error
	// Drop drops a table, if it exists, and its column metadata.
	Drop(ctx context.Context, tx sqltoken.Tx, table string) error
	// Rename gives a table an unused name. It moves the column metadata even if the table does not exist yet.
	Rename(ctx context.Context, tx sqltoken.Tx, from, to string, exists bool) error
}

// Columns alters the columns of an existing replica. The caller checks the preconditions.
type Columns interface {
	// Add adds a column and backfills existing rows with the value they got at the source.
	Add(ctx context.Context, e *Event, tbl *Layout, column *schema.Column, rows bool) error
	// RecordType records the source type of an existing, compatible column.
	RecordType(ctx context.Context, e *Event, tbl *Layout, have *Column, source string) error
	// Drop drops a column, and the primary key if the column is part of it.
	Drop(ctx context.Context, e *Event, tbl *Layout, have *Column) error
	Rename(ctx context.Context, e *Event, tbl *Layout, have *Column, to string) error
	// Retype changes a column's type and converts its values as the source did.
	Retype(ctx context.Context, e *Event, tbl *Layout, have *Column, a *schema.Action, rows bool) error
	// DropNotNull allows NULL in a column outside the primary key.
	DropNotNull(ctx context.Context, e *Event, tbl *Layout, have *Column) error
	// SetKey replaces the primary key.
	SetKey(ctx context.Context, e *Event, tbl *Layout, key []string) error
}

// Rows writes and reads the rows of a replica.
type Rows interface {
	// Write applies changes in order. The table must exist and be compatible with them.
	Write(ctx context.Context, tx sqltoken.Tx, tbl *Layout, changes []dispatcher.Change) error
	// InsertSelected returns the statement that inserts the result of SELECT selection into the named columns.
	InsertSelected(tbl *Layout, columns []string, selection string) string
	// StagedValue converts value, which is an expression for a column of a staging table, to the type of tbl's column.
	StagedValue(tbl *Layout, staged *Column, value string) string
	// SameKey returns the condition that a key column of a replica and that of its staging table are equal. Their types may differ.
	SameKey(a, b string) string
	// Keys returns up to limit primary keys that follow after, in the table's sort order. A nil after starts at the first
	// row.
	Keys(
		ctx context.Context, tx sqltoken.Tx, tbl *Layout, key []KeyColumn, after []dispatcher.Column, limit int,
	) ([][]dispatcher.Column, error)
}

// sql replaces each question mark with the dialect's placeholder. The query must not contain user-supplied identifiers.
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

// Exec runs a statement and includes it in any error.
func Exec(ctx context.Context, tx sqltoken.Tx, query string, args ...any) error {
	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("%s: %w", Clip(query), err)
	}
	return nil
}

func (d *Database) layout(ctx context.Context, tx sqltoken.Tx, table string) (*Layout, error) {
	tbl, err := d.Tables.Layout(ctx, tx, table)
	if err != nil {
		return nil, fmt.Errorf("read layout of table %s: %w", table, err)
	}
	if tbl == nil {
		return nil, nil
	}
	tbl.db = d
	return tbl, nil
}

// exists reports whether a table exists and whether it has rows.
func (d *Database) exists(ctx context.Context, tx sqltoken.Tx, table string) (exists, rows bool, err error) {
	tbl, err := d.layout(ctx, tx, table)
	if err != nil || tbl == nil {
		return false, false, err
	}
	rows, err = d.hasRows(ctx, tx, tbl)
	return true, rows, err
}

func (d *Database) hasRows(ctx context.Context, tx sqltoken.Tx, tbl *Layout) (rows bool, err error) {
	if tbl.Unreadable {
		return true, nil
	}
	if err := tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM "+tbl.Only+d.QuoteTable(tbl.Name)+")").Scan(&rows); err != nil {
		return false, fmt.Errorf("check table %s for rows: %w", tbl.Name, err)
	}
	return rows, nil
}
