package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Layout is a table as it stands at the sink. It is read anew in every transaction, so that a change made by another
// writer, in this process or not, is never missed.
type Layout struct {
	Name    string
	Columns []Column
	Key     []string // names of the primary-key columns, in key order
	// Problem says why no rows can be written; empty: they can.
	Problem string

	db *Database
}

// Column is a column of a table at the sink.
type Column struct {
	Name, Declared string
	// Source is its type at the source, as far as that is noted; Guess is what it may have been if not.
	Source, Guess string
	// Cast names the declared type where values are converted to it, if the database needs that.
	Cast string
}

// From is the source's type as far as it is known.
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

// InKey says whether a column belongs to the primary key.
func (l *Layout) InKey(name string) bool {
	return slices.ContainsFunc(l.Key, func(k string) bool { return l.db.SameName(k, name) })
}

func (l *Layout) hasKey(key []string) bool { return slices.EqualFunc(l.Key, key, l.db.SameName) }

// Without is the layout without a column.
func (l *Layout) Without(column string) Layout {
	next := *l
	next.Columns = slices.DeleteFunc(slices.Clone(l.Columns), func(c Column) bool { return c.Name == column })
	return next
}

// CreateSQL is the statement that makes a table of this layout under a name; each says what follows on a column's name.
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
	if len(l.Key) > 0 {
		b.WriteString(",\n\tPRIMARY KEY (" + l.db.List(l.Key) + ")")
	}
	b.WriteString("\n)")
	return b.String()
}

// List quotes names of columns and puts commas between them.
func (d *Database) List(names []string) string {
	quoted := make([]string, len(names))
	for i, n := range names {
		quoted[i] = d.Quote(n)
	}
	return strings.Join(quoted, ", ")
}

// Names are the names of columns.
func Names(cols []dispatcher.Column) []string {
	names := make([]string, len(cols))
	for i := range cols {
		names[i] = cols[i].Name
	}
	return names
}

// createFor creates the table that holds the rows of a batch.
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
	return d.Tables.Create(ctx, tx, l)
}

// add adds a column for values of a source's type, unless it is there.
func (l *Layout) add(name, source string) {
	if l.Find(name) == nil {
		l.Columns = append(l.Columns, Column{Name: name, Declared: l.db.Declare(source), Source: source})
	}
}

// accept refuses a change that does not fit the table.
func (l *Layout) accept(c *dispatcher.Change) error {
	if l.Problem != "" {
		return l.mismatch("%s", l.Problem)
	}
	// Names that the table has in exactly this spelling are valid and distinct.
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
		return l.mismatch("its primary key is (%s), the source's is (%s); create it with the source's key, or drop it so that it is created anew",
			strings.Join(l.Key, ", "), strings.Join(Names(c.PK), ", "))
	}
	for i := range c.Columns {
		col := &c.Columns[i]
		have, want := l.Find(col.Name), l.db.Declare(col.Type)
		if have == nil {
			return l.mismatch("it has no column %s, which the source sends as %s; add it at the sink: ALTER TABLE %s ADD COLUMN %s %s",
				col.Name, col.Type, l.db.QuoteTable(l.Name), l.db.Quote(col.Name), want)
		}
		if !l.db.Keeps(have.Declared, col.Type) {
			return l.mismatch("column %s is declared %s, which would change values of the source's type %s; declare it %s",
				col.Name, have.Declared, col.Type, want)
		}
	}
	return nil
}

func (l *Layout) mismatch(format string, args ...any) error {
	return &dispatcher.StopError{Reason: ReasonMismatch, Text: "table " + l.Name + " at the sink: " + fmt.Sprintf(format, args...)}
}

// holds says what keeps a table from holding the rows of another layout; empty: nothing does. More columns do no harm.
func (l *Layout) holds(want *Layout) string {
	if len(want.Key) > 0 && !l.hasKey(want.Key) {
		return fmt.Sprintf("its primary key is (%s), not (%s)", strings.Join(l.Key, ", "), strings.Join(want.Key, ", "))
	}
	for i := range want.Columns {
		col := &want.Columns[i]
		have := l.Find(col.Name)
		if have == nil {
			return "it has no column " + col.Name
		}
		if !l.db.Keeps(have.Declared, col.Source) {
			return fmt.Sprintf("its column %s is declared %s, not %s", col.Name, have.Declared, col.Declared)
		}
	}
	return ""
}

// key are the key columns with their types at the source, as they are recorded.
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
