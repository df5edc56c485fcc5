package postgres

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pglogrepl"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

// The sizes of a [dispatcher.Column] without its text, and of a [dispatcher.Change] with its key.
const columnOverhead, changeOverhead = 56, 128

// rowShape converts the rows of a query or a relation to changes. It is immutable.
type rowShape struct {
	table   fsm.TableRef
	columns []shapeColumn
	key     []int // indexes into columns
	// sent is the number of columns that the stream has. The rest are generated, and are looked up.
	sent int
	// definition is the table's as of a relation's rows, or nil if that is unknown.
	definition *table
}

type shapeColumn struct {
	name, declared string
	class          keycode.Class
}

func (s *rowShape) add(name, declared string, inKey bool) {
	if inKey {
		s.key = append(s.key, len(s.columns))
	}
	s.columns = append(s.columns, shapeColumn{name, declared, keycode.ClassOf(declared)})
}

func shapeOfTable(t *table) *rowShape {
	s := &rowShape{table: t.ref(), sent: len(t.Columns)}
	for i := range t.Columns {
		s.add(t.Columns[i].Name, t.Columns[i].declared(), t.inKey(&t.Columns[i]))
	}
	return s
}

// shapeOfRelation returns the shape of the rows that follow a Relation message. known is the reader's definition of the
// table, or nil. It supplies what the message lacks: the generated columns, and the primary key under REPLICA IDENTITY
// FULL, where the message marks every column as part of the key.
func (u *upstream) shapeOfRelation(ctx context.Context, r *pglogrepl.RelationMessage, known *table) (*rowShape, error) {
	if known == nil || known.OID != r.RelationID {
		known = &table{}
	}
	s, key := &rowShape{table: relationName(r), sent: len(r.Columns)}, known.key()
	for _, c := range r.Columns {
		declared, err := u.typeName(ctx, c, known)
		if err != nil {
			return nil, err
		}
		inKey := c.Flags&1 != 0
		if r.ReplicaIdentity == 'f' {
			inKey = slices.ContainsFunc(key, func(k column) bool { return k.Name == c.Name })
		}
		s.add(c.Name, declared, inKey)
	}
	if len(s.key) == 0 || (r.ReplicaIdentity == 'f' && len(s.key) != len(key)) {
		return nil, copyNeeded(s.table, "has rows in the log that cannot be identified by its primary key")
	}
	for i := range known.Columns {
		c := &known.Columns[i]
		if c.Generated != "" && !slices.ContainsFunc(s.columns, func(have shapeColumn) bool { return have.name == c.Name }) {
			s.add(c.Name, c.declared(), false)
		}
	}
	return s, nil
}

// describes reports whether a Relation message agrees with a definition.
func describes(r *pglogrepl.RelationMessage, t *table) bool {
	sent := r.Columns
	for i := range t.Columns {
		c := &t.Columns[i]
		if len(sent) > 0 && sent[0].Name == c.Name && sent[0].DataType == c.TypeOID && sent[0].TypeModifier == c.Typmod {
			sent = sent[1:]
		} else if c.Generated == "" {
			return false
		}
	}
	return len(sent) == 0 && r.RelationID == t.OID
}

// textArena makes many small strings share one allocation. A nil arena allocates each.
type textArena struct{ block strings.Builder }

const arenaBlock = 32 << 10

func (a *textArena) string(text []byte) string {
	if a == nil || len(text) > arenaBlock/16 {
		return string(text)
	}
	if a.block.Cap()-a.block.Len() < len(text) {
		a.block.Reset()
		a.block.Grow(arenaBlock)
	}
	a.block.Write(text)
	return a.block.String()[a.block.Len()-len(text):]
}

// value converts column i from the server's text format. A nil text is NULL.
func (s *rowShape) value(i int, text []byte, arena *textArena) (dispatcher.Column, *changelog.Problem) {
	c := &s.columns[i]
	out := dispatcher.Column{Name: c.name, Type: c.declared}
	switch v := &out.Value; {
	case text == nil:
		v.Kind = dispatcher.KindNull
	case c.class == keycode.ClassBool:
		v.Kind, v.Text = dispatcher.KindBool, strconv.FormatBool(string(text) == "t")
	case c.class == keycode.ClassBytes:
		raw, err := hex.AppendDecode(nil, text[min(len(text), len(`\x`)):])
		if err != nil {
			return out, &changelog.Problem{
				Reason:   ReasonTable,
				Text:     fmt.Sprintf("column %s of table %v has a bytea value that is not in the hex format", c.name, s.table),
				NextStep: "check the server's bytea_output",
			}
		}
		v.Kind, v.Text = dispatcher.KindBytes, string(raw)
	case c.class != keycode.ClassText:
		v.Kind, v.Text = dispatcher.KindNumber, arena.string(text)
	case utf8.Valid(text):
		v.Kind, v.Text = dispatcher.KindText, arena.string(text)
	default:
		return out, &changelog.Problem{
			Reason:   ReasonEncoding,
			Text:     fmt.Sprintf("column %s of table %v has the value %q, which is not UTF-8", c.name, s.table, text[:min(len(text), 40)]),
			NextStep: "correct it",
		}
	}
	return out, nil
}

// printValue is the inverse of value, for a value that is not NULL.
func printValue(v dispatcher.Value) string {
	if v.Kind == dispatcher.KindBytes {
		return `\x` + hex.EncodeToString([]byte(v.Text))
	}
	return v.Text
}

// keyOf returns the key of a row that has all of the shape's columns.
func (s *rowShape) keyOf(row []dispatcher.Column) (changelog.Key, *changelog.Problem) {
	key := make([]dispatcher.Column, len(s.key))
	for i, at := range s.key {
		key[i] = row[at]
	}
	return changelog.KeyOf(s.table, key)
}

// sharedKeyOf is like keyOf, but saves an allocation if the key's columns are adjacent, by returning a slice of the row.
// The row must not be modified afterwards.
func (s *rowShape) sharedKeyOf(row []dispatcher.Column) (changelog.Key, *changelog.Problem) {
	if n := len(s.key); n > 0 && s.key[n-1]-s.key[0] == n-1 {
		return changelog.KeyOf(s.table, slices.Clip(row[s.key[0]:s.key[0]+n]))
	}
	return s.keyOf(row)
}

func (s *rowShape) upsert(key changelog.Key, columns []dispatcher.Column) dispatcher.Change {
	return dispatcher.Change{Op: dispatcher.OpUpsert, Table: dispatcher.TableName(s.table), Key: key.Bytes, PK: key.Columns, Columns: columns}
}
