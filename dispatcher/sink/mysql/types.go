package mysql

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// kind is the storage class of a source type.
type kind uint8

const (
	kindText kind = iota + 1
	kindBytes
	kindInteger
	kindDecimal
	kindFloat
	kindBool
	kindDate
	kindTime
	kindTimestamp
	kindInstant // timestamp with time zone
)

// parseType splits a type into its lower-case name and its precision and scale, which are 0 if absent.
func parseType(source string) (name string, precision, scale int) {
	name = strings.ToLower(strings.TrimSpace(source))
	head, rest, modified := strings.Cut(name, "(")
	if !modified {
		return name, 0, 0
	}
	modifier, tail, _ := strings.Cut(rest, ")")
	first, second, _ := strings.Cut(modifier, ",")
	precision, _ = strconv.Atoi(strings.TrimSpace(first)) // a non-numeric modifier yields 0
	scale, _ = strconv.Atoi(strings.TrimSpace(second))
	return strings.TrimSpace(strings.TrimSpace(head) + tail), precision, scale
}

func kindOf(source string) kind {
	switch keycode.ClassOf(source) {
	case keycode.ClassInteger:
		return kindInteger
	case keycode.ClassDecimal:
		return kindDecimal
	case keycode.ClassFloat:
		return kindFloat
	case keycode.ClassBool:
		return kindBool
	case keycode.ClassBytes:
		return kindBytes
	case keycode.ClassText:
	}
	switch name, _, _ := parseType(source); name {
	case "date":
		return kindDate
	case "time without time zone":
		return kindTime
	case "timestamp without time zone":
		return kindTimestamp
	case "timestamp with time zone":
		return kindInstant
	default:
		return kindText
	}
}

// The widest DECIMAL that both MySQL and MariaDB have.
const (
	maxDigits = 65
	maxScale  = 30
)

const longText = "longtext"

// declaredType returns a type for a non-key column, spelled as the server reports it. columnType may choose a narrower one.
func declaredType(source string) string {
	source = pgtype.Stored(source)
	name, precision, scale := parseType(source)
	switch kindOf(source) {
	case kindInteger:
		switch name {
		case "smallint", "int2":
			return "smallint"
		case "integer", "int", "int4":
			return "int"
		default:
			return "bigint"
		}
	case kindDecimal:
		if precision == 0 || precision > maxDigits || scale < 0 || scale > maxScale || scale > precision {
			precision, scale = maxDigits, maxScale
		}
		return fmt.Sprintf("decimal(%d,%d)", precision, scale)
	case kindFloat:
		return "double"
	case kindBool:
		return "tinyint(1)"
	case kindDate:
		return "date"
	case kindTime:
		return "time(6)"
	case kindTimestamp, kindInstant:
		return "datetime(6)"
	case kindBytes:
		return "longblob"
	case kindText:
		return longText
	default:
		return longText
	}
}

// maxKey is the maximum length of a primary key in bytes.
const maxKey = 3072

// keyTypes returns the types of the primary key columns. Text and binary key columns need a length, so they share the bytes
// that the fixed-width columns leave.
func keyTypes(sources []string) []string {
	const wide = 32 // the most bytes of a fixed-width column
	variable := 0
	for _, s := range sources {
		if k := kindOf(s); k == kindText || k == kindBytes {
			variable++
		}
	}
	declared := make([]string, len(sources))
	for i, s := range sources {
		each := (maxKey - wide*(len(sources)-variable)) / max(variable, 1)
		switch kindOf(s) {
		case kindText:
			declared[i] = fmt.Sprintf("varchar(%d)", min(each/charBytes, cmp.Or(maxLength(s), maxKey)))
		case kindBytes:
			declared[i] = fmt.Sprintf("varbinary(%d)", each)
		case kindInteger, kindDecimal, kindFloat, kindBool, kindDate, kindTime, kindTimestamp, kindInstant:
			declared[i] = declaredType(s)
		}
	}
	return declared
}

// displayWidth matches the meaningless width that older servers append to integer types. It excludes tinyint(1), a boolean.
var displayWidth = regexp.MustCompile(`^(smallint|mediumint|int|bigint)\(\d+\)`)

// normalizeType removes the display width, so that types compare equal across servers.
func normalizeType(declared string) string { return displayWidth.ReplaceAllString(declared, "$1") }

// isLossless reports whether a declared type never silently changes a value of a source type; it may reject one. declared
// includes a collation only if that would treat distinct keys as equal.
func isLossless(declared, source string) bool {
	if _, structure := pgtype.Split(source); structure != "" { // an unknown one is checked again with the rows, which have it
		return isText(declared) || structure == pgtype.Unknown || isLossless(declared, structure)
	}
	want := declaredType(source)
	if declared == want {
		return true
	}
	name, precision, scale := parseType(declared)
	oneOf := func(names ...string) bool { return slices.Contains(names, name) }
	switch kindOf(source) {
	case kindText:
		return isText(declared)
	case kindBytes:
		return oneOf("longblob", "mediumblob", "blob", "varbinary")
	case kindInteger:
		sizes := []string{"smallint", "mediumint", "int", "bigint"}
		return slices.Index(sizes, name) >= slices.Index(sizes, want)
	case kindDecimal:
		_, digits, decimals := parseType(want)
		return name == "decimal" && scale >= decimals && precision-scale >= digits-decimals
	case kindBool:
		return oneOf("tinyint", "smallint", "int", "bigint")
	case kindFloat, kindDate, kindTime, kindTimestamp, kindInstant:
		return false
	default:
		return false
	}
}
