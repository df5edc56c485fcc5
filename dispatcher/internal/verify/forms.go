package verify

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
)

// form says how a column's values are spelled at the two ends, and therefore how to reduce them to one canonical text that
// can be compared. The canonical text is also valid input for PostgreSQL, so a key that was read from the sink can be
// looked up at the source.
type form uint8

const (
	formVerbatim form = iota + 1
	formInteger       // verbatim, but a key must be bound as a number
	formBool
	formFloat
	formDecimal // the sink pads the fraction with zeros; also for the seconds of a time
	formInstant // the same, and the sink omits the time zone
	formBytes   // the source prints hexadecimal digits, and the sink returns the bytes
)

// utc ends a timestamp with time zone in the source's sessions.
const utc = "+00"

// The oids of built-in types are the same on every server.
const (
	oidBool        = 16
	oidBytea       = 17
	oidBigint      = 20
	oidSmallint    = 21
	oidInteger     = 23
	oidOID         = 26
	oidReal        = 700
	oidDouble      = 701
	oidTime        = 1083
	oidTimestamp   = 1114
	oidTimestampTZ = 1184
	oidNumeric     = 1700
)

// formOf returns the form of a column. It depends on the sink's column too, because a replica may store any type as the
// source's text, as releases up to 0.2.0 did for all domains.
func formOf(source, sink *Column, product Product) form {
	declared := strings.ToLower(sink.Type)
	switch {
	case product == PostgreSQL && source.oid == oidBool && sink.oid != oidBool:
		return formBool
	case product == PostgreSQL && source.oid == oidReal && sink.oid == oidDouble:
		return formFloat
	case product == PostgreSQL, strings.Contains(declared, "text"), strings.Contains(declared, "char"):
		return formVerbatim
	}
	switch source.oid {
	case oidSmallint, oidInteger, oidBigint, oidOID:
		return formInteger
	case oidBool:
		return formBool
	case oidReal, oidDouble:
		return formFloat
	case oidNumeric, oidTime, oidTimestamp:
		return formDecimal
	case oidTimestampTZ:
		return formInstant
	case oidBytea:
		return formBytes
	default:
		return formVerbatim
	}
}

// storageClasses lists the classes in which SQLite stores a column's values, or is empty if that depends on the value. A column
// without a type stores a domain as text, whatever its base type is.
func (f form) storageClasses(stored *Column) string {
	switch {
	case f == formVerbatim || f == formDecimal || f == formInstant:
		return "'text'"
	case stored.Type == "":
		return ""
	case f == formBytes:
		return "'blob'"
	case strings.Contains(strings.ToLower(stored.Type), "blob"):
		return ""
	case f == formFloat:
		return "'real'"
	default:
		return "'integer'"
	}
}

// canonical returns a value's canonical text. The result may use the memory of scratch. A value that does not have the
// expected spelling is returned unchanged, and so compares as different.
func (f form) canonical(value []byte, atSink bool, scratch *[]byte) []byte {
	switch f {
	case formBool:
		switch string(value) {
		case "1", "true":
			return append((*scratch)[:0], 't')
		case "0", "false":
			return append((*scratch)[:0], 'f')
		}
	case formFloat:
		if number, err := strconv.ParseFloat(string(value), 64); err == nil {
			*scratch = strconv.AppendFloat((*scratch)[:0], number+0, 'g', -1, 64) // adding 0 turns -0 into 0, as MySQL and SQLite do
			return *scratch
		}
	case formDecimal:
		return trimFraction(value)
	case formInstant:
		if atSink {
			*scratch = append(append((*scratch)[:0], trimFraction(value)...), utc...)
			return *scratch
		}
	case formBytes:
		if atSink {
			*scratch = hex.AppendEncode(append((*scratch)[:0], `\x`...), value)
			return *scratch
		}
	case formVerbatim, formInteger:
	}
	return value
}

func trimFraction(value []byte) []byte {
	if bytes.IndexByte(value, '.') < 0 {
		return value
	}
	return bytes.TrimSuffix(bytes.TrimRight(value, "0"), []byte("."))
}

// argument converts canonical text to the argument that finds the value at MySQL or SQLite.
func (f form) argument(text string) any {
	switch f {
	case formInteger:
		if number, err := strconv.ParseInt(text, 10, 64); err == nil { // MySQL would compare text as a float
			return number
		}
	case formBool:
		switch text {
		case "t":
			return int64(1)
		case "f":
			return int64(0)
		}
	case formFloat:
		if number, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(number) { // SQLite stores NaN as text
			return number
		}
	case formBytes:
		if raw, err := hex.AppendDecode([]byte{}, []byte(strings.TrimPrefix(text, `\x`))); err == nil {
			return raw
		}
	case formInstant:
		return strings.TrimSuffix(text, utc)
	case formVerbatim, formDecimal:
	}
	return text
}
