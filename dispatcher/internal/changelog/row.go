package changelog

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

// Row is a decoded I, U or D line with its keys.
type Row struct {
	Columns []dispatcher.Column // of I and U
	// Old is the key before a U or D, Now the key after an I or U.
	Old, Now Key
	// fullIdentity is set if identity has all columns of the old row (REPLICA IDENTITY FULL).
	fullIdentity bool
	identity     []dispatcher.Column
}

// Key is a primary key value: its columns, in the order of the line's pk field, and their encoding.
type Key struct {
	Columns []dispatcher.Column
	Bytes   string
}

// DecodeRow decodes the columns and keys of a line.
func DecodeRow(l *Line) (Row, *Problem) {
	names, p := keyNames(l)
	if p != nil {
		return Row{}, p
	}
	columns, err := DecodeColumns(l.Columns)
	if err != nil {
		return Row{}, &Problem{Reason: ReasonMalformed, Text: err.Error()}
	}
	identity, err := DecodeColumns(l.Identity)
	if err != nil {
		return Row{}, &Problem{Reason: ReasonMalformed, Text: fmt.Sprintf("identity: %s", err.Error())}
	}
	if p := l.restoreSpecial(columns, identity); p != nil {
		return Row{}, p
	}
	r := Row{Columns: columns, identity: identity, fullIdentity: len(identity) > len(names) && len(identity) >= len(columns)}
	if l.Action != "I" {
		r.Old, p = makeKey(l, names, identity, nil)
		if p != nil {
			return Row{}, p
		}
	}
	if l.Action != "D" {
		// A key column that an update omits is unchanged.
		r.Now, p = makeKey(l, names, columns, identity)
		if p != nil {
			return Row{}, p
		}
	}
	return r, nil
}

func keyNames(l *Line) ([]string, *Problem) {
	var pk []jsonColumn
	if len(l.PK) > 0 {
		if err := json.Unmarshal(l.PK, &pk); err != nil {
			return nil, &Problem{Reason: ReasonMalformed, Text: fmt.Sprintf("its pk cannot be read: %s", err.Error())}
		}
	}
	names := make([]string, len(pk))
	for i, c := range pk {
		if c.Name == "" {
			return nil, &Problem{Reason: ReasonMalformed, Text: "a pk column has no name"}
		}
		names[i] = c.Name
	}
	if len(names) == 0 {
		return nil, &Problem{
			Reason: ReasonNoPrimaryKey, Text: fmt.Sprintf("table %s.%s has no primary key in the log", l.Schema, l.Table),
			NextStep: "exclude the table, or add a primary key upstream (or include-pk to the plug-in)", NeedsResync: true,
		}
	}
	return names, nil
}

func makeKey(l *Line, names []string, first, second []dispatcher.Column) (Key, *Problem) {
	k := Key{Columns: make([]dispatcher.Column, len(names))}
	for i, name := range names {
		c, ok := find(first, name)
		if !ok {
			c, ok = find(second, name)
		}
		if !ok {
			return Key{}, &Problem{
				Reason: ReasonNoPrimaryKey, Text: fmt.Sprintf("the %s line of %s.%s does not carry key column %s", l.Action, l.Schema, l.Table, name),
				NextStep: "set REPLICA IDENTITY DEFAULT or FULL upstream", NeedsResync: true,
			}
		}
		k.Columns[i] = c
	}
	return KeyOf(fsm.TableRef{Schema: l.Schema, Name: l.Table}, k.Columns)
}

// KeyOf encodes the primary key columns, given in the order of the log's pk field.
func KeyOf(table fsm.TableRef, cols []dispatcher.Column) (Key, *Problem) {
	for _, c := range cols {
		if c.Value.Kind == dispatcher.KindNull {
			return Key{}, &Problem{
				Reason: ReasonBadKey, Text: fmt.Sprintf("key column %s of %v is null: the plug-in logs NaN and infinities as null", c.Name, table),
				NextStep: "delete or change that row upstream", NeedsResync: true,
			}
		}
	}
	bytes, err := keycode.Encode(cols)
	if err != nil {
		return Key{}, &Problem{Reason: ReasonBadKey, Text: fmt.Sprintf("%v: %v", table, err)}
	}
	return Key{Columns: cols, Bytes: bytes}, nil
}

func find(cols []dispatcher.Column, name string) (dispatcher.Column, bool) {
	i := slices.IndexFunc(cols, func(c dispatcher.Column) bool { return c.Name == name })
	if i < 0 {
		return dispatcher.Column{}, false
	}
	return cols[i], true
}

// same reports whether two keys identify the same row at every sink. Equal encodings are not enough: 1.0 and 1.00 encode
// alike, but a sink may store them as different strings.
func (k Key) same(o Key) bool {
	return k.Bytes == o.Bytes && slices.EqualFunc(k.Columns, o.Columns, func(a, b dispatcher.Column) bool { return a.Value == b.Value })
}

// upsertColumns returns the line's columns plus any key columns that it omits.
func (r *Row) upsertColumns() []dispatcher.Column {
	cols := r.Columns
	for _, c := range r.Now.Columns {
		if _, ok := find(cols, c.Name); !ok {
			cols = append(slices.Clip(cols), c)
		}
	}
	return cols
}

// fullRow returns all columns of the new row of an update that changes the primary key. The sink inserts that row anew, so
// an omitted TOAST value would be lost, and fullRow fails unless it can show that the line omits nothing. known lists the
// table's columns, or is nil if they are unknown.
func (r *Row) fullRow(l *Line, known []string) ([]dispatcher.Column, *Problem) {
	cols := r.upsertColumns()
	if r.fullIdentity {
		for _, c := range r.identity {
			if _, ok := find(cols, c.Name); !ok {
				cols = append(slices.Clip(cols), c)
			}
		}
		return cols, nil
	}
	const remedy = "set REPLICA IDENTITY FULL on the table upstream"
	if known == nil {
		return nil, &Problem{
			Reason: ReasonKeyChange, Text: fmt.Sprintf("an update of %s.%s changes the key, and no earlier insert lists the table's columns",
				l.Schema, l.Table),
			NextStep: remedy, NeedsResync: true,
		}
	}
	var missing []string
	for _, name := range known {
		if _, ok := find(cols, name); !ok {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return nil, &Problem{
			Reason: ReasonKeyChange, Text: fmt.Sprintf("an update of %s.%s changes the key but does not carry %s, which would be lost",
				l.Schema, l.Table, strings.Join(missing, ", ")),
			NextStep: remedy, NeedsResync: true,
		}
	}
	return cols, nil
}
