package fsm

import "strings"

// Matches reports whether the table matches [SCHEMA.]NAME, where * stands for any text. The default schema is public.
func (t TableRef) Matches(pattern string) bool {
	schema, name, qualified := strings.Cut(pattern, ".")
	return (qualified && glob(schema, t.Schema) && glob(name, t.Name)) ||
		(t.Schema == "public" && glob(pattern, t.Name)) // a name may contain a dot
}

func glob(pattern, text string) bool {
	parts := strings.Split(pattern, "*")
	text, ok := strings.CutPrefix(text, parts[0])
	if len(parts) == 1 {
		return ok && text == ""
	}
	for _, part := range parts[1 : len(parts)-1] {
		if ok {
			_, text, ok = strings.Cut(text, part)
		}
	}
	return ok && strings.HasSuffix(text, parts[len(parts)-1])
}

// PatternList is a list of table patterns, separated by NUL bytes. A slice would make Changefeed incomparable.
type PatternList string

// All returns the patterns in the order in which they were added.
func (l PatternList) All() []string {
	if l == "" {
		return nil
	}
	return strings.Split(string(l), "\x00")
}

// With appends the patterns that the list lacks.
func (l PatternList) With(patterns ...string) PatternList {
	all := l.All()
	listed := setOf(all)
	for _, pattern := range patterns {
		if pattern != "" && !listed[pattern] {
			all = append(all, pattern)
			listed[pattern] = true
		}
	}
	return PatternList(strings.Join(all, "\x00"))
}
