package sqltext

import "strings"

const space = " \t\n\r\f\v"

// lexer splits SQL into words, quoted text and single characters. A copy looks ahead.
type lexer struct {
	Syntax

	ansiQuotes bool // MySQL's double quotes enclose names
	rest       string
}

// next returns the empty string at the end, and only the opening character of quoted text.
func (l *lexer) next() string {
	l.skipSpace()
	if l.rest == "" {
		return ""
	}
	length := 1
	for isLetter(l.rest[0]) && length < len(l.rest) && (isLetterOrDigit(l.rest[length]) || l.rest[length] == '$') {
		length++
	}
	token := l.rest[:length]
	l.rest = l.rest[length:]
	switch {
	case token == "'", token == `"` && l.MySQL && !l.ansiQuotes:
		l.skipQuoted(token[0], l.Backslashes)
	case token == `"`, token == "`" && l.MySQL:
		l.skipQuoted(token[0], false)
	case token == "$" && !l.MySQL:
		l.skipDollarQuoted()
	case (token == "E" || token == "e") && !l.MySQL:
		for strings.HasPrefix(l.rest, "'") { // a doubled quote or a continuation keeps the escapes
			l.rest = l.rest[1:]
			l.skipQuoted('\'', true)
			l.skipSpace()
		}
	}
	return token
}

func isLetter(c byte) bool {
	return c == '_' || c >= 0x80 || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
}

func isLetterOrDigit(c byte) bool { return isLetter(c) || ('0' <= c && c <= '9') }

func (l *lexer) has(prefix string) bool { return strings.HasPrefix(l.rest, prefix) }

// skipSpace also skips comments, except those whose text MySQL runs.
func (l *lexer) skipSpace() {
	for l.rest != "" {
		switch {
		case strings.IndexByte(space, l.rest[0]) >= 0:
			l.rest = l.rest[1:]
		case l.MySQL && (l.has("#") || (l.has("--") && len(l.rest) > 2 && l.rest[2] <= ' ')):
			_, l.rest, _ = strings.Cut(l.rest, "\n")
		case l.MySQL && l.has("/*") && !l.has("/*!") && !l.has("/*M!"):
			_, l.rest, _ = strings.Cut(l.rest[2:], "*/")
		case !l.MySQL && l.has("--"):
			l.rest = strings.TrimLeftFunc(l.rest, func(r rune) bool { return r != '\n' && r != '\r' })
		case !l.MySQL && l.has("/*"):
			l.skipNestedComment()
		default:
			return
		}
	}
}

func (l *lexer) skipNestedComment() {
	l.rest = l.rest[2:]
	for depth := 1; depth > 0 && l.rest != ""; {
		length := 2
		switch {
		case l.has("/*"):
			depth++
		case l.has("*/"):
			depth--
		default:
			length = 1
		}
		l.rest = l.rest[length:]
	}
}

// skipQuoted takes a doubled quote for the end, since the next token then has the remainder.
func (l *lexer) skipQuoted(quote byte, backslashes bool) {
	end := 0
	for ; end < len(l.rest) && l.rest[end] != quote; end++ {
		if backslashes && l.rest[end] == '\\' {
			end++
		}
	}
	l.rest = l.rest[min(end+1, len(l.rest)):]
}

// skipDollarQuoted follows a dollar sign, and skips nothing if that begins a parameter.
func (l *lexer) skipDollarQuoted() {
	end := 0
	for end < len(l.rest) && isLetter(l.rest[0]) && isLetterOrDigit(l.rest[end]) {
		end++
	}
	if strings.HasPrefix(l.rest[end:], "$") {
		_, l.rest, _ = strings.Cut(l.rest[end+1:], "$"+l.rest[:end+1])
	}
}
