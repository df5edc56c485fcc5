package changelog

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/internal/base/clip"
)

// Line is one JSON object of the log. Columns, Identity and PK are decoded lazily, because most lines belong to other
// tables.
type Line struct {
	Action        string          `json:"action"`
	XID           json.RawMessage `json:"xid"`
	Timestamp     string          `json:"timestamp"`
	LSN           string          `json:"lsn"`
	NextLSN       string          `json:"nextlsn"`
	Schema        string          `json:"schema"`
	Table         string          `json:"table"`
	Columns       json.RawMessage `json:"columns"`
	Identity      json.RawMessage `json:"identity"`
	PK            json.RawMessage `json:"pk"`
	Transactional *bool           `json:"transactional"`
	Prefix        string          `json:"prefix"`
	Content       string          `json:"content"`

	// Special has the values that the plug-in has written as null in this line; see special.go.
	Special []string `json:"-"`

	query string // see [QueryMemory]
}

// Decode parses one line. It does not retain raw.
func Decode(raw []byte) (*Line, error) {
	if len(bytes.TrimSpace(raw)) == 0 {
		return nil, errors.New("the line is empty")
	}
	if !utf8.Valid(raw) {
		return nil, errors.New("it is not valid UTF-8")
	}
	var l Line
	if err := json.Unmarshal(raw, &l); err != nil {
		return nil, fmt.Errorf("it is not a JSON object in wal2json format: %w", err)
	}
	return &l, nil
}

// IsOf reports whether the line belongs to table. An empty schema means public.
func (l *Line) IsOf(table dispatcher.TableName) bool {
	return l.Table == table.Name && l.Schema == schemaOf(table)
}

func schemaOf(table dispatcher.TableName) string {
	if table.Schema == "" {
		return "public"
	}
	return table.Schema
}

// InTransaction reports whether a message is transactional, which is the default.
func (l *Line) InTransaction() bool { return l.Transactional == nil || *l.Transactional }

// CommitTimeMS returns the line's timestamp in Unix milliseconds, or 0 if it is missing or invalid.
func (l *Line) CommitTimeMS() int64 {
	for _, layout := range [...]string{"2006-01-02 15:04:05.999999-07", "2006-01-02 15:04:05.999999-07:00"} {
		if t, err := time.Parse(layout, l.Timestamp); err == nil {
			return t.UnixMilli()
		}
	}
	return 0
}

// ParseLSN parses an LSN such as 0/4EEE6C0.
func ParseLSN(text string) (uint64, error) {
	high, low, ok := strings.Cut(text, "/")
	h, herr := strconv.ParseUint(high, 16, 32)
	l, lerr := strconv.ParseUint(low, 16, 32)
	if !ok || herr != nil || lerr != nil {
		return 0, fmt.Errorf("%q is not an LSN of the form X/Y", text)
	}
	return h<<32 | l, nil
}

// KeyColumn is a column of a primary key as the log declares it.
type KeyColumn struct{ Name, Type string }

// Key returns the primary key columns. ok is false if the line has no valid pk field.
func (l *Line) Key() (key []KeyColumn, ok bool) {
	var pk []jsonColumn
	if json.Unmarshal(l.PK, &pk) != nil {
		return nil, false
	}
	for _, c := range pk {
		key = append(key, KeyColumn{Name: c.Name, Type: c.Type})
	}
	return key, true
}

// jsonColumn is an element of columns, identity or pk; elements of pk have no value.
type jsonColumn struct {
	Name  string          `json:"name"`
	Type  string          `json:"type"`
	Value json.RawMessage `json:"value"`
}

// DecodeColumns decodes a line's columns or identity field.
func DecodeColumns(raw json.RawMessage) ([]dispatcher.Column, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var list []jsonColumn
	if err := json.Unmarshal(raw, &list); err != nil {
		return nil, fmt.Errorf("its columns cannot be read: %w", err)
	}
	cols := make([]dispatcher.Column, len(list))
	for i, c := range list {
		if c.Name == "" {
			return nil, errors.New("a column has no name")
		}
		if c.Type == "" {
			return nil, fmt.Errorf("column %s has no type (the plug-in needs include-types)", c.Name)
		}
		value, err := decodeValue(c.Type, c.Value)
		if err != nil {
			return nil, fmt.Errorf("column %s of type %s: %w", c.Name, c.Type, err)
		}
		cols[i] = dispatcher.Column{Name: c.Name, Type: c.Type, Value: value}
	}
	return cols, nil
}

func decodeValue(declared string, raw json.RawMessage) (dispatcher.Value, error) {
	if len(raw) == 0 {
		return dispatcher.Value{}, errors.New("it has no value")
	}
	class := keycode.ClassOf(declared)
	switch raw[0] {
	case 'n':
		return dispatcher.Value{Kind: dispatcher.KindNull}, nil
	case 't', 'f':
		return dispatcher.Value{Kind: dispatcher.KindBool, Text: string(raw)}, nil
	case '"':
		text, err := unquote(raw)
		if err != nil {
			return dispatcher.Value{}, err
		}
		return stringValue(class, text)
	case '{', '[':
		return dispatcher.Value{}, errors.New("its value is neither a string, a number, a boolean nor null")
	default:
		if class == keycode.ClassBool || class == keycode.ClassBytes {
			return dispatcher.Value{}, fmt.Errorf("a number (%s) does not fit", raw)
		}
		return dispatcher.Value{Kind: dispatcher.KindNumber, Text: string(raw)}, nil
	}
}

// PrintedValue converts a value in PostgreSQL's text format to the value that the log would carry.
func PrintedValue(declared, text string) (dispatcher.Value, error) {
	return stringValue(keycode.ClassOf(declared), text)
}

func stringValue(class keycode.Class, text string) (dispatcher.Value, error) {
	switch class {
	case keycode.ClassBytes:
		plain, err := hex.DecodeString(strings.TrimPrefix(text, `\x`))
		if err != nil {
			return dispatcher.Value{}, fmt.Errorf("%q is not hex", Clip(text))
		}
		return dispatcher.Value{Kind: dispatcher.KindBytes, Text: string(plain)}, nil
	case keycode.ClassInteger, keycode.ClassDecimal, keycode.ClassFloat:
		return dispatcher.Value{Kind: dispatcher.KindNumber, Text: text}, nil
	case keycode.ClassBool:
		switch text {
		case "t", "true":
			return dispatcher.Value{Kind: dispatcher.KindBool, Text: "true"}, nil
		case "f", "false":
			return dispatcher.Value{Kind: dispatcher.KindBool, Text: "false"}, nil
		}
		return dispatcher.Value{}, fmt.Errorf("%q is not true or false", Clip(text))
	case keycode.ClassText:
		return dispatcher.Value{Kind: dispatcher.KindText, Text: text}, nil
	default:
		return dispatcher.Value{Kind: dispatcher.KindText, Text: text}, nil
	}
}

// unquote decodes a JSON string. It rejects unpaired surrogates, which encoding/json silently replaces with U+FFFD.
func unquote(raw json.RawMessage) (string, error) {
	var text string
	if err := json.Unmarshal(raw, &text); err != nil {
		return "", fmt.Errorf("its string cannot be read: %w", err)
	}
	const replacement = "\uFFFD"
	if !strings.Contains(text, replacement) {
		return text, nil
	}
	genuine := strings.Count(string(raw), replacement) + strings.Count(strings.ToLower(string(raw)), `\ufffd`)
	if strings.Count(text, replacement) > genuine {
		return "", errors.New("its string contains an unpaired surrogate")
	}
	return text, nil
}

// Clip truncates text for use in an error message.
func Clip(text string) string { return clip.Text(text, 43) }
