package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/internal/base/advice"
)

// Layout is the definition of a table at the sink. Every transaction reloads it or checks its version, because another writer
// or process may have altered the table.
type Layout struct {
	Name    string
	Columns []Column
	Key     []string // names of the primary-key columns, in key order
	// Unique names an index by which rows with different keys can conflict. It is empty if there is none.
	Unique string
	// Only is "ONLY " if statements must put that before the table's name to leave out the tables that inherit from it, and
	// otherwise empty.
	Only string
	// Unreadable is set if the sink's user may not query the table. It is then assumed to have rows.
	Unreadable bool
	// Unlogged is set if a crash of the server empties the table.
	Unlogged bool
	// KeyDeferred is set if the primary key has no index yet; see deferredkey.go.
	KeyDeferred bool

	db *Database
}

// Column is a column of a table at the sink.
type Column struct {
	Name, Declared string
	// Source is the column's type at the source, if the sink has recorded it. Otherwise Guess is the source type that
	// Declared suggests.
	Source, Guess string
	// Cast is the type name to use in casts, for databases that need them.
	Cast string
	// Operators is the schema of the operators that order a key column, and Operand is the type of their operands. Both are
	// quoted. They are set only for PostgreSQL, which would otherwise look operators up in the search path.
	Operators, Operand string
	// Required marks a NOT NULL column without a default. Generated marks a column that the sink computes.
	Required, Generated, NotNull bool
	// Identity marks a column that is GENERATED ALWAYS AS IDENTITY, which an insert can set but an update cannot.
	Identity bool
	// Nondeterministic marks a column whose collation treats different strings as equal.
	Nondeterministic bool
	// NeededCollation is set for a key column at MySQL that has another collation.
	NeededCollation string
}

// From returns the recorded source type, or else the inferred one.
func (c *Column) From() string {
	if c.Source != "" {
		return c.Source
	}
	return c.Guess
}

// Find returns nil if there is no such column.
func (l *Layout) Find(name string) *Column {
	i := slices.IndexFunc(l.Columns, func(c Column) bool { return l.db.SameName(c.Name, name) })
	if i < 0 {
		return nil
	}
	return &l.Columns[i]
}

// InKey reports whether a column is part of the primary key.
func (l *Layout) InKey(name string) bool {
	return slices.ContainsFunc(l.Key, func(k string) bool { return l.db.SameName(k, name) })
}

func (l *Layout) hasKey(key []string) bool { return slices.EqualFunc(l.Key, key, l.db.SameName) }

// hasKeyColumns reports whether the primary key has exactly the given columns, in any order.
func (l *Layout) hasKeyColumns(key []string) bool {
	return len(key) == len(l.Key) && !slices.ContainsFunc(key, func(k string) bool { return !l.InKey(k) })
}

// Without returns a copy of the layout without the given column.
func (l *Layout) Without(column string) Layout {
	next := *l
	next.Columns = slices.DeleteFunc(slices.Clone(l.Columns), func(c Column) bool { return c.Name == column })
	return next
}

// CreateSQL returns the CREATE TABLE statement for the layout. each returns the definition that follows a column's name.
func (l *Layout) CreateSQL(name string, each func(*Column) string) string {
	var b strings.Builder
	b.WriteString("CREATE TABLE " + l.db.QuoteTable(name) + " (")
	for i := range l.Columns {
		col := &l.Columns[i]
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString("\n\t" + l.db.Quote(col.Name))
		if declared := each(col); declared != "" {
			b.WriteString(" " + declared)
		}
		if l.InKey(col.Name) {
			b.WriteString(" NOT NULL")
		}
	}
	if len(l.Key) > 0 && !l.KeyDeferred {
		b.WriteString(",\n\tPRIMARY KEY (" + l.KeyList() + ")")
	}
	b.WriteString("\n)")
	return b.String()
}

// KeyList is [Database.List] for the primary key.
func (l *Layout) KeyList() string { return l.db.List(l.Key) }

// List returns a comma-separated list of quoted column names.
func (d *Database) List(names []string) string {
	quoted := make([]string, len(names))
	for i, n := range names {
		quoted[i] = d.Quote(n)
	}
	return strings.Join(quoted, ", ")
}

// Names returns the names of the columns.
func Names(cols []dispatcher.Column) []string {
	names := make([]string, len(cols))
	for i := range cols {
		names[i] = cols[i].Name
	}
	return names
}

// createFor creates a table with the columns of a batch.
func (d *Database) createFor(ctx context.Context, tx sqltoken.Tx, table string, changes []dispatcher.Change) error {
	l := &Layout{Name: table, db: d}
	for i := range changes {
		c := &changes[i]
		if c.Op != dispatcher.OpUpsert || (i > 0 && sameShape(&changes[i-1], c)) {
			continue
		}
		if err := d.checkColumns(table, Names(c.Columns)); err != nil {
			return err
		}
		l.Key = Names(c.PK)
		for _, col := range c.Columns {
			l.add(col.Name, col.Type)
		}
	}
	return d.create(ctx, tx, l)
}

// create creates a table, and explains a definition that the database rejects.
func (d *Database) create(ctx context.Context, tx sqltoken.Tx, want *Layout) error {
	err := d.Tables.Create(ctx, tx, want)
	if _, rejected := errors.AsType[rejectedError](err); rejected || (d.IsTableFailure(err) && !d.IsDenied(err)) {
		return want.mismatch("it cannot be created (%s)", Excerpt(err.Error())).
			Next("create it there in a form that %s accepts, or use another kind of sink", d.Name)
	}
	return err
}

// layoutOf returns the layout of a source table's replica.
func (d *Database) layoutOf(name string, table *schema.Table) (*Layout, error) {
	l, names := &Layout{Name: name, Key: table.Key, db: d}, make([]string, len(table.Columns))
	for i, col := range table.Columns {
		names[i] = col.Name
		l.add(col.Name, col.Type)
	}
	if err := d.checkColumns(name, names); err != nil {
		return nil, err
	}
	if len(l.Key) == 0 || slices.ContainsFunc(l.Key, func(k string) bool { return !slices.Contains(names, k) }) {
		return nil, l.mismatch("the source's definition has no valid primary key").Next("add one at the source")
	}
	return l, nil
}

func keyOf(table *schema.Table) []KeyColumn {
	key := make([]KeyColumn, len(table.Key))
	for i, name := range table.Key {
		key[i].Name = name
		if at := slices.IndexFunc(table.Columns, func(c schema.Column) bool { return c.Name == name }); at >= 0 {
			key[i].Type = table.Columns[at].Type
		}
	}
	return key
}

// add appends a column of the given source type, unless it exists.
func (l *Layout) add(name, source string) {
	if l.Find(name) == nil {
		l.Columns = append(l.Columns, Column{Name: name, Declared: l.db.Declare(source), Source: source})
	}
}

// checkChange rejects a change that is incompatible with the table.
func (l *Layout) checkChange(c *dispatcher.Change) error {
	// Checking the names is unnecessary if they are exactly the table's own, which the database has accepted.
	if !slices.EqualFunc(l.Columns, c.Columns, func(a Column, b dispatcher.Column) bool { return a.Name == b.Name }) {
		if err := l.db.checkColumns(l.Name, Names(c.Columns)); err != nil {
			return err
		}
	}
	fits := len(c.PK) == len(l.Key)
	for i := range c.PK {
		fits = fits && l.InKey(c.PK[i].Name)
	}
	if !fits {
		return l.mismatch("its primary key is (%s), the source's is (%s)", strings.Join(l.Key, ", "), strings.Join(Names(c.PK), ", ")).
			Next("create it with the source's key, or drop it so that it is recreated")
	}
	for i := range c.Columns {
		col := &c.Columns[i]
		have, want := l.Find(col.Name), l.db.Declare(col.Type)
		if have == nil {
			return l.mismatch("it has no column %s, which the source sends as %s", col.Name, col.Type).
				Next("add it at the sink").Run("ALTER TABLE %s ADD COLUMN %s %s", l.db.QuoteTable(l.Name), l.db.Quote(col.Name), want)
		}
		if err := l.checkWritable(have); err != nil {
			return err
		}
		if !l.db.IsLossless(have.Declared, col.Type) {
			return l.mismatch("column %s is declared %s, which would change values of the source's type %s",
				col.Name, have.Declared, col.Type).
				Next("declare it %s", want)
		}
	}
	return nil
}

// checkWritable rejects a column that is GENERATED ALWAYS AS IDENTITY, because an UPDATE cannot set it. That does not
// matter in the key, whose changes arrive as a delete and an insert.
func (l *Layout) checkWritable(col *Column) error {
	if !col.Identity || l.InKey(col.Name) {
		return nil
	}
	return l.mismatch("identity column %s cannot be updated", col.Name).
		Next("allow explicit values at the sink").Run("ALTER TABLE %s ALTER COLUMN %s SET GENERATED BY DEFAULT",
		l.db.QuoteTable(l.Name), l.db.Quote(col.Name))
}

// NeedsUpdate reports whether a change must be written with UPDATE instead of an upsert. An update can omit an unchanged
// TOAST value. If that column is NOT NULL at the sink, an upsert fails even though the row exists, because the database
// checks the row to insert first.
//
// The UPDATE has no effect if the sink lacks the row. That is correct, because it happens only if the row was deleted
// later, before the copy read it.
func (l *Layout) NeedsUpdate(c *dispatcher.Change) bool { return c.Update && l.omitsRequired(c) }

func (l *Layout) omitsRequired(c *dispatcher.Change) bool {
	return len(c.Columns) < len(l.Columns) && slices.ContainsFunc(l.Columns, func(have Column) bool {
		return have.Required && !slices.ContainsFunc(c.Columns, func(sent dispatcher.Column) bool { return l.db.SameName(sent.Name, have.Name) })
	})
}

func (l *Layout) mismatch(format string, args ...any) *advice.Error {
	return Stop(ReasonMismatch, "table %s is incompatible at the sink: %s", l.Name, fmt.Sprintf(format, args...))
}

// incompatibility returns why the table cannot store rows of another layout, or "" if it can. Extra columns are allowed.
func (l *Layout) incompatibility(want *Layout) string {
	if len(want.Key) > 0 && len(l.Key) == 0 {
		return fmt.Sprintf("it is a view or has no primary key, and needs the key (%s)", strings.Join(want.Key, ", "))
	}
	if len(want.Key) > 0 && !l.hasKey(want.Key) {
		return fmt.Sprintf("its primary key is (%s), not (%s)", strings.Join(l.Key, ", "), strings.Join(want.Key, ", "))
	}
	for i := range want.Columns {
		col := &want.Columns[i]
		have := l.Find(col.Name)
		if have == nil {
			return "it has no column " + col.Name
		}
		if have.NeededCollation != "" {
			return fmt.Sprintf("its key column %s is declared %s, which can treat distinct keys as equal; it needs the collation %s",
				col.Name, have.Declared, have.NeededCollation)
		}
		if !l.db.IsLossless(have.Declared, col.Source) {
			return fmt.Sprintf("its column %s is declared %s, not %s", col.Name, have.Declared, col.Declared)
		}
	}
	return ""
}

// key returns the key columns with their recorded source types.
func (l *Layout) key() []KeyColumn {
	key := make([]KeyColumn, len(l.Key))
	for i, k := range l.Key {
		key[i].Name = k
		if col := l.Find(k); col != nil {
			key[i].Name, key[i].Type = col.Name, col.Source
		}
	}
	return key
}
