package changelog

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strconv"
)

// Type is the type of a column.
type Type string

// The types.
const (
	Integer Type = "integer"
	BigInt  Type = "bigint"
	Text    Type = "text"
	Numeric Type = "numeric(12,2)"
	Boolean Type = "boolean"
	Bytes   Type = "bytea"
)

// Column is a column of a table.
type Column struct {
	Name string
	Type Type
}

// Table is a table of a log. Its last column is always seq, a bigint that numbers the changes of the table.
type Table struct {
	Name string
	// Key lists the primary key's columns. Rest lists the other columns, except seq.
	Key, Rest []Column
	// Keys is the number of distinct keys.
	Keys int
	// Full imitates REPLICA IDENTITY FULL: updates and deletes carry the whole old row. Some updates then change the key.
	Full bool
}

func (t *Table) columns() []Column {
	all := append(append([]Column(nil), t.Key...), t.Rest...)
	return append(all, Column{Name: "seq", Type: BigInt})
}

// MainTables returns three tables that together have integer, text and composite keys, and a column of every [Type].
func MainTables() []Table {
	return []Table{
		{
			Name: "accounts", Keys: 4_000,
			Key:  []Column{{"id", BigInt}},
			Rest: []Column{{"balance", BigInt}, {"note", Text}},
		},
		{
			Name: "orders", Keys: 1_000, Full: true,
			Key:  []Column{{"code", Text}},
			Rest: []Column{{"amount", Numeric}, {"paid", Boolean}},
		},
		{
			Name: "lines", Keys: 1_000,
			Key:  []Column{{"order_no", Integer}, {"part", Text}},
			Rest: []Column{{"quantity", Integer}, {"blob", Bytes}},
		},
	}
}

// SmallTables returns n tables of at most eight rows, named prefix000, prefix001 and so on.
func SmallTables(prefix string, n int) []Table {
	list := make([]Table, n)
	for i := range list {
		list[i] = Table{
			Name: fmt.Sprintf("%s%03d", prefix, i), Keys: 8,
			Key: []Column{{"id", BigInt}}, Rest: []Column{{"value", Text}},
		}
	}
	return list
}

// keyValue returns the value of a key column in the row with key number n.
func keyValue(c Column, n int) any {
	switch c.Type {
	case Integer:
		return int64(n / 7)
	case BigInt:
		return int64(n) * 3
	case Text:
		// Exercise escaping and multi-byte characters in keys.
		odd := []string{"a", "Ä", "x\"y", `b\c`, "日", "'", " "}
		return odd[n%len(odd)] + strconv.Itoa(n)
	case Numeric, Boolean, Bytes:
		return nil
	default:
		return nil
	}
}

func randomValue(c Column, r *rand.Rand) any {
	if r.IntN(20) == 0 {
		return nil
	}
	switch c.Type {
	case Integer:
		return int64(int32(r.Uint32()))
	case BigInt:
		return int64(r.Uint64()) // exceeds 2^53, to catch a reader that parses it as a float
	case Text:
		return []string{"", "plain", "naïve", "quote\"d", "back\\slash", "tab\tnew\nline", "日本"}[r.IntN(7)] + strconv.Itoa(r.IntN(1000))
	case Numeric:
		return number(fmt.Sprintf("%d.%02d", r.IntN(2_000_000)-1_000_000, r.IntN(100)))
	case Boolean:
		return r.IntN(2) == 0
	case Bytes:
		raw := make([]byte, r.IntN(12))
		for i := range raw {
			raw[i] = byte(r.Uint32())
		}
		return hexText(hex.EncodeToString(raw))
	default:
		return nil
	}
}

// IntegerKey encodes an integer as a split key for the API: a type tag, then the number in big-endian order with its sign bit
// flipped, so that the bytes sort as the numbers do.
func IntegerKey(n int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{0x20}, uint64(n)^1<<63)
}

// AccountSplits returns split keys that divide the accounts table into roughly equal spans.
func AccountSplits(spans int) [][]byte {
	var keys [][]byte
	accounts := MainTables()[0]
	for i := 1; i < spans; i++ {
		keys = append(keys, IntegerKey(int64(accounts.Keys*i/spans)*3))
	}
	return keys
}
