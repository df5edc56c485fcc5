package cast

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weir-project/weir/dispatcher/keycode"
)

// column is a parsed column type.
type column struct {
	base     string // without modifier and array
	modifier string // the text in parentheses
	array    bool
	class    keycode.Class
}

func typeOf(declared string) column {
	var c column
	c.base = strings.TrimSpace(declared)
	c.base, c.array = strings.CutSuffix(c.base, "[]")
	if head, rest, ok := strings.Cut(c.base, "("); ok {
		if modifier, tail, ok := strings.Cut(rest, ")"); ok {
			c.base = strings.TrimSpace(strings.TrimSpace(head) + tail)
			c.modifier = strings.ReplaceAll(modifier, " ", "")
		}
	}
	if !strings.ContainsAny(c.base, `".`) {
		c.base = strings.ToLower(c.base)
	}
	switch c.base {
	case "varchar":
		c.base = "character varying"
	case "char", "bpchar":
		c.base = "character"
	}
	c.class = keycode.ClassOf(c.base)
	if c.array {
		c.class = keycode.ClassText
	}
	return c
}

// isText reports whether c is a character type.
func (c column) isText() bool {
	return !c.array && slices.Contains([]string{"text", "character varying", "character", "name", "citext"}, c.base)
}

// castsToLoggedText reports whether a cast to text yields the same string that the log contains.
func (c column) castsToLoggedText() bool {
	return slices.Contains([]string{"uuid", "json", "jsonb", "date", "timestamp without time zone"}, c.base)
}

// builtIn reports whether c is a known type with its own text format. Other types are assumed to be enums or domains over
// text.
func (c column) builtIn() bool {
	return c.class != keycode.ClassText || c.isText() || c.castsToLoggedText() || slices.Contains([]string{
		"timestamp with time zone", "time with time zone", "time without time zone", "interval", "inet", "cidr", "macaddr", "macaddr8",
		"money", "xml", "bit", "bit varying", "point", "line", "lseg", "box", "path", "polygon", "circle", "tsvector", "tsquery", "pg_lsn",
		"int4range", "int8range", "numrange", "tsrange", "tstzrange", "daterange", "hstore", "geometry", "geography", "jsonpath", "regclass",
	}, c.base)
}

// scale returns the scale of a numeric type, and whether it has one.
func (c column) scale() (int, bool) {
	_, text, both := strings.Cut(c.modifier, ",")
	scale, err := strconv.Atoi(text)
	switch {
	case c.modifier == "":
		return 0, false
	case !both:
		return 0, true
	default:
		return scale, err == nil
	}
}

// bits returns the size of a floating-point type, or 64 for any other type.
func (c column) bits() int {
	if c.base == "real" || c.base == "float4" {
		return 32
	}
	return 64
}

// length returns the maximum number of characters of a text type, or 0 if it is unbounded.
func (c column) length() int {
	n, err := strconv.Atoi(c.modifier)
	switch {
	case err == nil:
		return n
	case c.base == "character":
		return 1
	default:
		return 0
	}
}

// fit truncates text to the type's length, and pads it for character(n).
func (c column) fit(text string) string {
	n := c.length()
	if n == 0 {
		return text
	}
	have := utf8.RuneCountInString(text)
	switch {
	case have > n:
		return string([]rune(text)[:n])
	case c.base == "character":
		return text + strings.Repeat(" ", n-have)
	default:
		return text
	}
}

// unpad removes the padding of character(n).
func (c column) unpad(text string) string {
	if c.base == "character" {
		return strings.TrimRight(text, " ")
	}
	return text
}
