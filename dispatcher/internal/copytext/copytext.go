// Package copytext encodes and decodes the tab-separated text format that PostgreSQL's COPY and MySQL's LOAD DATA share.
package copytext

import "bytes"

// Null is the field for a NULL value.
const Null = `\N`

// special has the bytes that must be escaped, and letters has the byte that follows the backslash for each.
const special, letters = "\\\t\n\r", `\tnr`

// AppendField appends a value, without a separator.
func AppendField(b, value []byte) []byte {
	if len(value) > 16 && isPlain(value) {
		return append(b, value...)
	}
	done := 0
	for i, c := range value {
		if c > '\r' && c != '\\' {
			continue
		}
		if at := bytes.IndexByte([]byte(special), c); at >= 0 {
			b = append(b, value[done:i]...)
			b = append(b, '\\', letters[at])
			done = i + 1
		}
	}
	return append(b, value[done:]...)
}

// isPlain searches once for each special byte. For all but short values, vector instructions make that faster than one loop.
func isPlain(value []byte) bool {
	for i := range len(special) {
		if bytes.IndexByte(value, special[i]) >= 0 {
			return false
		}
	}
	return true
}

// Fields returns the values of a line whose fields come from AppendField. NULL is nil. The values may share the line's memory.
func Fields(line []byte) [][]byte {
	values := bytes.Split(bytes.TrimSuffix(line, []byte("\n")), []byte("\t"))
	for i, field := range values {
		switch {
		case string(field) == Null:
			values[i] = nil
		case bytes.IndexByte(field, '\\') >= 0:
			values[i] = unescape(field)
		}
	}
	return values
}

func unescape(field []byte) []byte {
	value := make([]byte, 0, len(field))
	for i := 0; i < len(field); i++ {
		c := field[i]
		if c == '\\' {
			i++
			c = special[bytes.IndexByte([]byte(letters), field[i])]
		}
		value = append(value, c)
	}
	return value
}
