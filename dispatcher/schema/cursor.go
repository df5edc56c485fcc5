package schema

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// cursor is a position in the tokens of one statement.
type cursor struct {
	text   string
	tokens []token
	at     int
}

func (c *cursor) done() bool { return c.at >= len(c.tokens) }

// peek returns the token at the given lookahead, or the zero token past the end.
func (c *cursor) peek(by int) token {
	if c.at+by >= len(c.tokens) {
		return token{}
	}
	return c.tokens[c.at+by]
}

func (t token) is(words ...string) bool {
	return t.kind == tokenWord && !t.quoted && slices.Contains(words, t.text)
}

func (t token) punct(text string) bool { return t.kind == tokenPunct && t.text == text }

// accept consumes a sequence of keywords, and reports whether it was present.
func (c *cursor) accept(words ...string) bool {
	for i, w := range words {
		if !c.peek(i).is(w) {
			return false
		}
	}
	c.at += len(words)
	return true
}

// acceptAny consumes one of the keywords, and reports whether one was present.
func (c *cursor) acceptAny(words ...string) bool {
	if !c.peek(0).is(words...) {
		return false
	}
	c.at++
	return true
}

func (c *cursor) acceptPunct(text string) bool {
	if !c.peek(0).punct(text) {
		return false
	}
	c.at++
	return true
}

// syntaxError returns an error for the current token.
func (c *cursor) syntaxError(want string) error {
	if c.done() {
		return fmt.Errorf("%s is expected at end of input", want)
	}
	t := c.peek(0)
	return fmt.Errorf("%s is expected at %q", want, clip(c.text[min(t.start, len(c.text)):], 40)) // a sub-cursor may have no text
}

// name parses one identifier.
func (c *cursor) name(what string) (string, error) {
	t := c.peek(0)
	if t.kind != tokenWord {
		return "", c.syntaxError(what)
	}
	c.at++
	return t.text, nil
}

// names parses a parenthesized list and returns the leading identifier of each element.
func (c *cursor) names() ([]string, error) {
	inner, err := c.parenthesized()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, part := range inner.split() {
		name, err := part.name("a column name")
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

// qualified parses a table name. The schema is empty if it is omitted, and a database name is discarded.
func (c *cursor) qualified() (fsm.TableRef, error) {
	parts := make([]string, 0, 3)
	for {
		part, err := c.name("a table name")
		if err != nil {
			return fsm.TableRef{}, err
		}
		parts = append(parts, part)
		if len(parts) == 3 || !c.acceptPunct(".") {
			break
		}
	}
	ref := fsm.TableRef{Name: parts[len(parts)-1]}
	if len(parts) > 1 {
		ref.Schema = parts[len(parts)-2]
	}
	return ref, nil
}

// parenthesized consumes ( ... ) and returns a cursor over the contents.
func (c *cursor) parenthesized() (*cursor, error) {
	if !c.peek(0).punct("(") {
		return nil, c.syntaxError("an opening parenthesis")
	}
	start := c.at + 1
	c.skipItem()
	if !c.tokens[c.at-1].punct(")") || c.at == start {
		return nil, c.syntaxError("a closing parenthesis")
	}
	return &cursor{text: c.text, tokens: c.tokens[start : c.at-1]}, nil
}

// skipItem skips one token, or one balanced group in parentheses or brackets.
func (c *cursor) skipItem() {
	depth := 0
	for !c.done() {
		t := c.peek(0)
		c.at++
		switch {
		case t.punct("("), t.punct("["):
			depth++
		case t.punct(")"), t.punct("]"):
			depth--
		}
		if depth <= 0 {
			return
		}
	}
}

// split splits the remaining tokens at top-level commas.
func (c *cursor) split() []*cursor {
	var parts []*cursor
	from := c.at
	for !c.done() {
		if c.peek(0).punct(",") {
			parts = append(parts, &cursor{text: c.text, tokens: c.tokens[from:c.at]})
			c.at++
			from = c.at
			continue
		}
		c.skipItem()
	}
	return append(parts, &cursor{text: c.text, tokens: c.tokens[from:c.at]})
}

// hasWord reports whether the remaining top-level tokens include one of the keywords.
func (c *cursor) hasWord(words ...string) bool {
	probe := *c
	for !probe.done() {
		if probe.peek(0).is(words...) {
			return true
		}
		probe.skipItem()
	}
	return false
}
