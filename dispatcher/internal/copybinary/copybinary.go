// Package copybinary writes the binary format of PostgreSQL's COPY, and decides for which columns it may replace the text format.
//
// A binary value does not name its type, so a column of another type with the same width would accept it as a different value.
// Binary rows are therefore safe only between columns of the same type, and only if every version of PostgreSQL gives the bytes the
// same meaning.
package copybinary

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/pgtype"
)

const (
	header  = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" // the signature, no flags and no extension
	trailer = "\xff\xff"
	null    = math.MaxUint32
)

// AppendRow appends a row whose values a server has sent in the binary format. NULL is nil.
func AppendRow(b []byte, values [][]byte) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(values)))
	for _, value := range values {
		if value == nil {
			b = binary.BigEndian.AppendUint32(b, null)
		} else {
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(value))), value...)
		}
	}
	return b
}

// RowsEnd returns the length of the fewest leading rows that are longer than size, or of all rows. They must come from AppendRow.
func RowsEnd(rows []byte, size int) (end int) {
	if size >= len(rows) {
		return len(rows)
	}
	for end <= size {
		values := binary.BigEndian.Uint16(rows[end:])
		end += 2
		for range values {
			length := binary.BigEndian.Uint32(rows[end:])
			end += 4
			if length != null {
				end += int(length)
			}
		}
	}
	return end
}

// File returns the input of a COPY statement for the rows.
func File(rows []byte) io.Reader {
	return io.MultiReader(strings.NewReader(header), bytes.NewReader(rows), strings.NewReader(trailer))
}

// portable has the types whose binary format is the same in all supported versions. It lacks interval, because a server before
// version 17 reads the infinite intervals of a later one as finite. Other types are left out because they are rare.
//
//nolint:gochecknoglobals // read-only
var portable = []string{
	"smallint", "integer", "bigint", "numeric", "real", "double precision", "boolean",
	"text", "character varying", "character", "bytea", "uuid", "json", "jsonb", "inet", "cidr", "macaddr",
	"date", "timestamp without time zone", "timestamp with time zone", "time without time zone", "time with time zone",
}

var modifier = regexp.MustCompile(`\([-0-9,]+\)`)

// IsSafe reports whether a column of the declared type stores a binary value of the source type as it would store the value's text.
// Both types are written as in package pgtype.
func IsSafe(declared, source string) bool {
	have, want := pgtype.Stored(declared), pgtype.Stored(source)
	if want == pgtype.Enum { // its binary format is the label
		return have == pgtype.Enum || have == "text"
	}
	element, array := strings.CutSuffix(want, "[]")
	// An array contains the oid of its element type, which is the same on two servers only if that type is built in.
	if array && (have != declared || want != source) {
		return false
	}
	return have == want && slices.Contains(portable, modifier.ReplaceAllString(element, ""))
}
