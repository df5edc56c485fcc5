package changelog

import (
	"bytes"
	"encoding/json"
)

// Head parses a B or C line, or a row line up to its table's name, much faster than [Decode]. Every span has its own
// reader, so most row lines that a reader sees belong to other tables, and it needs no more of them. Head neither sets nor
// validates Columns, Identity and PK. It returns false for any other kind of line, and for one that is incomplete or
// unusually formatted.
func Head(raw []byte) (*Line, bool) {
	text := bytes.TrimSpace(raw)
	// Count the field name "action". Quotes inside strings are escaped, so no value can match. Two matches mean that the
	// newline between two lines is missing, and skipping the rest of this line would silently lose the second.
	if len(text) < 2 || text[0] != '{' || text[len(text)-1] != '}' || bytes.Count(text, []byte(`"action":`)) != 1 {
		return nil, false
	}
	l := &Line{}
	for text = text[1:]; ; text = text[1:] {
		name, rest, ok := plainString(text)
		if !ok || len(rest) == 0 || rest[0] != ':' {
			return nil, false
		}
		text, ok = l.headField(string(name), rest[1:])
		if !ok {
			return nil, false
		}
		switch {
		case l.Table != "" && l.Schema != "":
			return l, l.Action == "I" || l.Action == "U" || l.Action == "D"
		case string(text) == "}":
			return l, l.Action == "B" || l.Action == "C"
		case len(text) == 0 || text[0] != ',':
			return nil, false
		}
	}
}

// headField parses the value of a field that precedes the columns.
func (l *Line) headField(name string, text []byte) (rest []byte, ok bool) {
	if name == "xid" {
		end := bytes.IndexByte(text, ',')
		if end <= 0 || bytes.ContainsAny(text[:end], `"{[ `) {
			return nil, false
		}
		l.XID = json.RawMessage(bytes.Clone(text[:end]))
		return text[end:], true
	}
	value, rest, ok := plainString(text)
	switch name {
	case "action":
		l.Action = string(value)
	case "timestamp":
		l.Timestamp = string(value)
	case "lsn":
		l.LSN = string(value)
	case "nextlsn":
		l.NextLSN = string(value)
	case "schema":
		l.Schema = string(value)
	case "table":
		l.Table = string(value)
	default:
		return nil, false
	}
	return rest, ok
}

// plainString parses a quoted string of printable ASCII without escapes.
func plainString(text []byte) (value, rest []byte, ok bool) {
	if len(text) == 0 || text[0] != '"' {
		return nil, nil, false
	}
	for i, c := range text[1:] {
		switch {
		case c == '"':
			return text[1 : i+1], text[i+2:], true
		case c == '\\' || c < ' ' || c > '~':
			return nil, nil, false
		}
	}
	return nil, nil, false
}
