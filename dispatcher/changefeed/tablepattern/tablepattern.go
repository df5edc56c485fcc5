// Package tablepattern matches table names against patterns such as public.* and *.tmp_*.
package tablepattern

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// IsPattern reports whether text has a wildcard.
func IsPattern(text string) bool { return strings.Contains(text, "*") }

// Match reports whether a table matches [SCHEMA.]NAME, where * stands for any text. The default schema is public.
func Match(pattern string, table fsm.TableRef) bool { return table.Matches(pattern) }

// MatchAny reports whether a table matches one of the patterns.
func MatchAny(patterns []string, table fsm.TableRef) bool {
	return slices.ContainsFunc(patterns, table.Matches)
}

// Overlap reports whether some table could match both patterns. It does not consider tables whose names contain a dot. A
// table in public can be named east.x, so every pattern would otherwise overlap public.*.
func Overlap(a, b string) bool {
	schemaA, nameA := split(a)
	schemaB, nameB := split(b)
	return globsOverlap(schemaA, schemaB) && globsOverlap(nameA, nameB)
}

func split(pattern string) (schema, name string) {
	if schema, name, qualified := strings.Cut(pattern, "."); qualified {
		return schema, name
	}
	return "public", pattern
}

// globsOverlap reports whether some text matches both globs. If both have wildcards, only their prefixes and suffixes
// matter, because the wildcards of each can match the middle of the other.
func globsOverlap(a, b string) bool {
	if !IsPattern(a) {
		a, b = b, a
	}
	if !IsPattern(b) {
		return fsm.TableRef{Name: b}.Matches("*." + a)
	}
	partsA, partsB := strings.Split(a, "*"), strings.Split(b, "*")
	firstA, lastA := partsA[0], partsA[len(partsA)-1]
	firstB, lastB := partsB[0], partsB[len(partsB)-1]
	return (strings.HasPrefix(firstA, firstB) || strings.HasPrefix(firstB, firstA)) &&
		(strings.HasSuffix(lastA, lastB) || strings.HasSuffix(lastB, lastA))
}
