package schema

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// constant parses the default of a column as a literal with optional parentheses and casts. A sink converts the literal
// straight to the column's type, so a default is not a constant if a cast to another type may shorten it, as in 1.7::integer.
func constant(tokens []token, columnType string) (Literal, bool) {
	tokens, casts := unwrap(tokens)
	value, ok := signedLiteral(tokens)
	shortens := func(cast string) bool { return cast != columnType && mayShorten(cast, value) }
	return value, ok && !slices.ContainsFunc(casts, shortens)
}

// mayShorten reports whether a cast may round or truncate a literal.
func mayShorten(cast string, value Literal) bool {
	name, modifier, bounded := strings.Cut(cast, "(")
	switch {
	case value.Kind == LiteralNull:
		return false
	case name == "smallint", name == "integer", name == "bigint":
		return strings.Contains(value.Text, ".")
	case name == "date":
		return len(value.Text) > len(time.DateOnly)
	case bounded && (name == "character varying" || name == "character"):
		length, err := strconv.Atoi(strings.TrimSuffix(modifier, ")"))
		return err != nil || utf8.RuneCountInString(value.Text) > length
	default:
		return bounded || name == "real"
	}
}

// signedLiteral parses a literal with an optional sign.
func signedLiteral(tokens []token) (Literal, bool) {
	sign := ""
	if len(tokens) == 2 && (tokens[0].punct("-") || tokens[0].punct("+")) && tokens[1].kind == tokenNumber {
		if tokens[0].punct("-") {
			sign = "-"
		}
		tokens = tokens[1:]
	}
	if len(tokens) == 2 && tokens[0].is("date", "text", "uuid", "json", "jsonb", "numeric", "integer", "bigint") {
		tokens = tokens[1:] // date '2020-01-01'
	}
	if len(tokens) != 1 {
		return Literal{}, false
	}
	switch t := tokens[0]; {
	case t.kind == tokenNumber:
		return Literal{LiteralNumber, sign + t.text}, isDecimal(t.text)
	case t.kind == tokenString:
		return Literal{LiteralString, t.text}, utf8.ValidString(t.text)
	case t.is("true", "false"):
		return Literal{LiteralBool, t.text}, true
	case t.is("null"):
		return Literal{Kind: LiteralNull}, true
	default:
		return Literal{}, false
	}
}

// unwrap strips the parentheses and casts around an expression, up to a fixed depth. It also returns the types of the casts.
func unwrap(tokens []token) (inner []token, casts []string) {
	inner, casts = withoutCasts(tokens, nil)
	for depth := 0; depth < 8 && len(inner) > 2 && inner[0].punct("(") && isParenthesized(inner); depth++ {
		inner, casts = withoutCasts(inner[1:len(inner)-1], casts)
	}
	return inner, casts
}

// withoutCasts strips trailing ::type casts, and appends their types to casts.
func withoutCasts(tokens []token, casts []string) ([]token, []string) {
	for at := len(tokens) - 1; at > 0; at-- {
		if !tokens[at].punct("::") {
			continue
		}
		c := cursor{tokens: tokens, at: at + 1}
		if name, serial, err := c.dataType(); err == nil && !serial && c.done() {
			return withoutCasts(tokens[:at], append(casts, name))
		}
		return tokens, casts
	}
	return tokens, casts
}

// isParenthesized reports whether the last token closes the opening parenthesis.
func isParenthesized(tokens []token) bool {
	c := cursor{tokens: tokens}
	c.skipItem()
	return c.done() && tokens[len(tokens)-1].punct(")")
}

// isDecimal reports whether text consists of digits and at most one point. Other number formats are not treated as
// constants.
func isDecimal(text string) bool {
	points, digits := 0, 0
	for _, c := range []byte(text) {
		switch {
		case c == '.':
			points++
		case isDigit(c):
			digits++
		default:
			return false
		}
	}
	return points <= 1 && digits > 0
}
