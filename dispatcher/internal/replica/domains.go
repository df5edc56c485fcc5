package replica

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// The source sends a domain's values as text, and encodes them as text in keys, because stored spans depend on that encoding.
// MySQL and SQLite give a new column the domain's base type, and convert each value just before they write it.
//
// Releases up to 0.2.0 created text columns instead, in which true is "t". One column must not mix the two forms, so a text
// column stays text, and gets the values unconverted.

// baseOf returns the base type to which values of a source type are converted for a column, or "" if they are not.
func (d *Database) baseOf(col *Column, source string) string {
	if _, base := pgtype.Split(source); base != "" && col != nil && d.StoresBase != nil && d.StoresBase(col.Declared, base) {
		return base
	}
	return ""
}

// UnwrapDomains returns the changes with the types and values that the table stores. It does not modify its argument.
func (l *Layout) UnwrapDomains(changes []dispatcher.Change) []dispatcher.Change {
	var ofKey, ofColumns []string
	unwrapped, cloned := changes, false
	for i := range changes {
		c := &changes[i]
		if i == 0 || !sameShape(&changes[i-1], c) {
			ofKey, ofColumns = l.baseTypes(c.PK), l.baseTypes(c.Columns)
		}
		if ofKey == nil && ofColumns == nil {
			continue
		}
		if !cloned {
			unwrapped, cloned = slices.Clone(changes), true
		}
		unwrapped[i].PK, unwrapped[i].Columns = toBaseTypes(c.PK, ofKey), toBaseTypes(c.Columns, ofColumns)
	}
	return unwrapped
}

// UnwrapKey is UnwrapDomains for one key.
func (l *Layout) UnwrapKey(key []dispatcher.Column) []dispatcher.Column {
	return toBaseTypes(key, l.baseTypes(key))
}

// baseTypes returns the result of baseOf for each column of a row, or nil if none is converted.
func (l *Layout) baseTypes(row []dispatcher.Column) (bases []string) {
	for i := range row {
		if pgtype.Stored(row[i].Type) == row[i].Type { // most columns need no search of the layout
			continue
		}
		if base := l.db.baseOf(l.Find(row[i].Name), row[i].Type); base != "" {
			if bases == nil {
				bases = make([]string, len(row))
			}
			bases[i] = base
		}
	}
	return bases
}

func toBaseTypes(row []dispatcher.Column, bases []string) []dispatcher.Column {
	if bases == nil {
		return row
	}
	row = slices.Clone(row)
	for i, base := range bases {
		if base != "" {
			row[i].Type, row[i].Value = base, baseValue(base, row[i].Value)
		}
	}
	return row
}

// baseValue converts a value that PostgreSQL has printed.
func baseValue(base string, v dispatcher.Value) dispatcher.Value {
	if v.Kind != dispatcher.KindText {
		return v
	}
	switch keycode.ClassOf(base) {
	case keycode.ClassBool:
		return dispatcher.Value{Kind: dispatcher.KindBool, Text: strconv.FormatBool(v.Text == "t")}
	case keycode.ClassBytes:
		raw, _ := hex.DecodeString(strings.TrimPrefix(v.Text, `\x`)) // the source's sessions set bytea_output
		return dispatcher.Value{Kind: dispatcher.KindBytes, Text: string(raw)}
	case keycode.ClassInteger, keycode.ClassDecimal, keycode.ClassFloat:
		v.Kind = dispatcher.KindNumber
	case keycode.ClassText:
	}
	return v
}

// losesKeyText reports whether a key column may not return a domain's values as the source has printed them. The sink could then
// not tell to which span a stored row belongs.
func (d *Database) losesKeyText(have *Column, source string) bool {
	base := d.baseOf(have, source)
	return base != "" && base != "date" && keycode.ClassOf(base) != keycode.ClassInteger
}

// stagingColumns returns the wanted columns, with text for each domain that the replica keeps as text. A swap moves values
// without converting them. replica may be nil.
func (d *Database) stagingColumns(replica, want *Layout) []Column {
	if replica == nil {
		return want.Columns
	}
	columns := slices.Clone(want.Columns)
	for i := range columns {
		col := &columns[i]
		if have := replica.Find(col.Name); have != nil && d.baseOf(col, col.Source) != "" && d.baseOf(have, col.Source) == "" {
			col.Declared = d.Declare("text")
		}
	}
	return columns
}

// stagesDomainsFor reports whether a staging table has its domains in the form that the replica needs. It may not if the user has
// altered the replica since, or if it was created from a definition without base types, as release 0.2.0's triggers log them.
func (l *Layout) stagesDomainsFor(replica, want *Layout) bool {
	return !slices.ContainsFunc(l.db.stagingColumns(replica, want), func(col Column) bool {
		return l.db.baseOf(&col, col.Source) != l.db.baseOf(l.Find(col.Name), col.Source)
	})
}
