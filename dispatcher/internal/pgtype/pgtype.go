// Package pgtype names PostgreSQL's user-defined types by what they store.
//
// Rows and definitions carry a column's type as text, and sinks choose from that text how to store its values. The name of
// a user-defined type does not tell them. An enum can be called Boolean, and a domain can have another base type at the
// sink than at the source.
//
// Such a type is therefore written as its name and its structure, for example "cents as numeric(10,2)" or "mood as enum".
// No built-in type is spelled like that, so keys of these types are encoded as text.
package pgtype

import (
	"cmp"
	_ "embed" // the query
	"regexp"
	"strings"
)

//go:embed structure.sql
var structureQuery string

// StructureQuery returns the query for the structure of a type, given SQL expressions for its oid and modifier. The source and
// the sink run the same query, so that their results can be compared.
func StructureQuery(oid, typmod string) string {
	return strings.NewReplacer("type_oid", oid, "type_mod", typmod).Replace(structureQuery)
}

// Structures other than built-in types.
const (
	// Enum is the structure of every enum. Labels are left out, because a sink rejects a label that it lacks.
	Enum = "enum"
	// Unknown is the structure in a definition from the event triggers of release 0.2.0, which do not log one.
	Unknown = "unknown"
)

const separator = " as "

// Describe returns the text for a user-defined type.
func Describe(name, structure string) string { return name + separator + structure }

// structureSyntax keeps Split from splitting a type's own name. That name can contain the separator only inside quotes, so
// the text after the separator then has an unmatched quote, which this pattern rejects.
var structureSyntax = regexp.MustCompile(`^("[a-z]+"|[a-z0-9_ (),-]+)(\[\])?$`)

// Split is the inverse of [Describe]. The structure is empty for a built-in type, and for a type that wal2json has named.
func Split(declared string) (name, structure string) {
	name, structure, found := strings.CutLast(declared, separator)
	if !found || !structureSyntax.MatchString(structure) {
		return declared, ""
	}
	return name, structure
}

// Stored returns what a type stores: its structure if it has one, and otherwise the type itself.
func Stored(declared string) string {
	name, structure := Split(declared)
	return cmp.Or(structure, name)
}

// IsMoney reports whether a type stores money or an array of it, perhaps through a domain.
func IsMoney(declared string) bool { return strings.TrimSuffix(Stored(declared), "[]") == "money" }
