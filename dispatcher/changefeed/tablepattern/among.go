package tablepattern

import "slices"

// Named is a table, or a pattern in place of one, in a message of the API.
type Named interface {
	GetSchema() string
	GetName() string
}

// Among returns the patterns among a request's tables, given the tables that they were resolved to. A name with a wildcard is
// no pattern if a table has exactly that name.
func Among[T Named](requested, resolved []T) (patterns []string) {
	for _, want := range requested {
		text := want.GetName()
		if want.GetSchema() != "" {
			text = want.GetSchema() + "." + text
		}
		literal := func(t T) bool {
			return text == t.GetSchema()+"."+t.GetName() || (t.GetSchema() == "public" && text == t.GetName())
		}
		if IsPattern(text) && !slices.ContainsFunc(resolved, literal) {
			patterns = append(patterns, text)
		}
	}
	return patterns
}
