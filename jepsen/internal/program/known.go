package program

import (
	_ "embed" // for the list
	"slices"
	"strings"
)

//go:embed known-failures.txt
var knownFailures string

// Combination is a list of choices such as "poll|loop". A program has the combination if it has a word of each. A choice that begins with
// "!" is met by a program that has none of its words.
type Combination []string

// KnownFailures returns the combinations with which Weir is known to break a rule.
func KnownFailures() (list []Combination) {
	for line := range strings.Lines(knownFailures) {
		text, _, _ := strings.Cut(line, "#")
		if choices := strings.Fields(text); len(choices) > 0 {
			list = append(list, choices)
		}
	}
	return list
}

// Matches reports whether the program has the combination.
func (c Combination) Matches(p Program) bool { return c.in(p) != nil }

// in returns the program's words that form the combination, or nil.
func (c Combination) in(p Program) (names []string) {
	for _, choice := range c {
		choice, isNegated := strings.CutPrefix(choice, "!")
		present := slices.DeleteFunc(strings.Split(choice, "|"), func(name string) bool { return !p.Has(name) })
		if isNegated == (len(present) > 0) {
			return nil
		}
		names = append(names, present...)
	}
	return names
}
