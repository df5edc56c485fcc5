package postgres

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// sourceType is a parsed catalog type name.
type sourceType struct {
	base  string // without modifier
	array bool
	plain bool // it has no modifier
	// wellFormed is set if the name has nothing but words, a numeric modifier and an array suffix. Only such a name may
	// become part of a statement. Type names come from log messages, which any role at the source may be able to forge.
	wellFormed bool
}

var (
	typeSyntax     = regexp.MustCompile(`^("char"|[a-z0-9_ ]+(\( *\d+ *(, *-?\d+ *)?\)[a-z ]*)?)(\[\])?$`)
	intervalSyntax = regexp.MustCompile(`^interval( (year|month|day|hour|minute|second|to))*$`)
)

func typeOf(declared string) sourceType {
	base, array := strings.CutSuffix(strings.TrimSpace(declared), "[]")
	head, rest, modified := strings.Cut(base, "(")
	if modified {
		_, tail, _ := strings.Cut(rest, ")")
		base = strings.TrimSpace(strings.TrimSpace(head) + tail)
	}
	return sourceType{base: base, array: array, plain: !modified, wellFormed: typeSyntax.MatchString(declared)}
}

// builtIn reports whether the type exists, with the same meaning, on every server. That excludes object references such as
// regclass.
func (t sourceType) builtIn() bool {
	if !t.wellFormed {
		return false
	}
	return intervalSyntax.MatchString(t.base) || slices.Contains([]string{
		"smallint", "integer", "bigint", "numeric", "real", "double precision", "money", "boolean", "oid",
		"text", "character varying", "character", "bpchar", `"char"`, "name", "bytea", "uuid", "json", "jsonb", "jsonpath", "xml",
		"date", "timestamp without time zone", "timestamp with time zone", "time without time zone", "time with time zone",
		"inet", "cidr", "macaddr", "macaddr8", "bit", "bit varying", "tsvector", "tsquery", "pg_lsn",
		"point", "line", "lseg", "box", "path", "polygon", "circle",
		"int4range", "int8range", "numrange", "tsrange", "tstzrange", "daterange",
		"int4multirange", "int8multirange", "nummultirange", "tsmultirange", "tstzmultirange", "datemultirange",
	}, t.base)
}

// isText reports whether the type stores text of any length.
func (t sourceType) isText() bool {
	return !t.array && (t.base == "text" || (t.base == "character varying" && t.plain))
}

// declaredType returns the sink's column type: the source type if it is built in, the base type of a domain, and otherwise text.
func declaredType(source string) string {
	name, _ := pgtype.Split(source)
	switch {
	case typeOf(pgtype.Stored(source)).builtIn():
		return pgtype.Stored(source)
	case typeOf(name).array:
		return "text[]"
	default:
		return "text"
	}
}

// isLossless reports whether a declared type stores values of a source type unchanged. It must store the same type, its
// unbounded form, a wider numeric type, or text.
func isLossless(declared, source string) bool {
	if pgtype.Stored(declared) == pgtype.Stored(source) || pgtype.Stored(declared) == declaredType(source) {
		return true
	}
	have, want := typeOf(pgtype.Stored(declared)), typeOf(pgtype.Stored(source))
	name, structure := pgtype.Split(source)
	switch {
	case source == "bytea": // its values arrive as bytes, and not as text
		return false
	// in the second case, the check is repeated for the rows, which have the structure
	case have.isText(), structure == pgtype.Unknown:
		return true
	case have.base == "text" && have.array && structure != "": // releases up to 0.2.0 stored arrays of domains like this
		return want.array
	case structure == "" && !want.builtIn(): // wal2json gives only the name
		declaredName, _ := pgtype.Split(declared)
		return bareName(declaredName) == bareName(name) || (have.base == pgtype.Enum && have.array == want.array)
	case have.array != want.array || !have.plain:
		return false
	}
	numbers := []string{"smallint", "integer", "bigint", "numeric"}
	from, to := slices.Index(numbers, want.base), slices.Index(numbers, have.base)
	return have.base == want.base || (from >= 0 && to >= from) || (want.base == "real" && have.base == "double precision")
}

// bareName returns a type's name without its schema and without quotes.
func bareName(name string) string {
	return strings.ReplaceAll(name[strings.LastIndexByte(name, '.')+1:], `"`, "")
}

// hasExactKeys implements [replica.Database.HasExactKeys]. A primary key always uses the default equality of its type, so
// the type and collation decide. Extension types, composite types and custom ranges can define equality in any way, and so
// never count as exact.
func hasExactKeys(have *replica.Column, source string) bool {
	if keycode.ClassOf(source) != keycode.ClassText {
		return true // numbers are encoded by their value
	}
	t := typeOf(pgtype.Stored(have.Declared))
	switch {
	case have.Nondeterministic, strings.HasPrefix(t.base, "interval"):
		return false
	case t.base == "numeric":
		return !t.plain // a fixed scale leaves one spelling
	case slices.Contains([]string{"real", "double precision", "bpchar", "jsonb", "numrange", "nummultirange"}, t.base):
		return false
	default:
		return t.builtIn() || t.base == pgtype.Enum
	}
}
