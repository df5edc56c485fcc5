// Package sqltext finds the statements that end a transaction, before they are sent. A check of the session's state would be too late
// for "ROLLBACK; UPDATE ...", which the server runs to its end.
package sqltext

import (
	"slices"
	"strings"
)

// Syntax selects the lexical rules of a session.
type Syntax struct {
	// MySQL includes MariaDB. Without it, the rules are those of PostgreSQL.
	MySQL bool
	// Backslashes is set if a backslash is an escape in an ordinary string.
	Backslashes bool
}

// Ends reports whether one of the statements in a text commits or rolls back. In PostgreSQL no procedure or trigger can end its caller's
// transaction, so the result is complete there. MySQL has further ways; see [Syntax.CannotCommit].
func (s Syntax) Ends(text string) bool {
	l := lexer{Syntax: s, rest: text}
	inBody := false // of a function, whose END is no commit
	for {
		start := l
		switch {
		case inBody && start.accept("end"):
			inBody = false
		case start.ends():
			return true
		case !strings.Contains(l.rest, ";"):
			return false
		}
		inBody = l.skipStatement() || inBody
	}
}

// CannotCommit reports whether a text is a single statement that ends a MySQL transaction only by failing. The functions and triggers that
// such a statement calls may not commit. Any semicolon counts as a separator, so the result does not depend on the session's quoting.
func (s Syntax) CannotCommit(text string) bool {
	if strings.Contains(strings.TrimRight(text, ";"+space), ";") {
		return false
	}
	l := lexer{Syntax: s, rest: text}
	if l.accept("rollback") {
		return l.toSavepoint()
	}
	return l.accept("select", "update", "insert", "delete", "replace", "with", "(", "do", "show", "savepoint", "release")
}

// accept consumes the next token if it is one of the words.
func (l *lexer) accept(words ...string) bool {
	ahead := *l
	token := ahead.next()
	found := slices.ContainsFunc(words, func(word string) bool { return strings.EqualFold(word, token) })
	if found {
		*l = ahead
	}
	return found
}

func (l *lexer) ends() bool {
	switch {
	case l.accept("commit"):
		return true
	case l.accept("rollback"):
		return !l.toSavepoint()
	case l.MySQL && l.accept("begin"):
		return !l.accept("not") // BEGIN NOT ATOMIC is a compound statement
	case l.MySQL:
		return l.accept("start", "lock")
	case l.accept("prepare"):
		return l.accept("transaction") && !l.accept("as", "(")
	default:
		return l.accept("end", "abort")
	}
}

func (l *lexer) toSavepoint() bool {
	l.accept("work", "transaction")
	return l.accept("to")
}

// skipStatement consumes the next semicolon, and reports whether a function's body has begun before it.
func (l *lexer) skipStatement() (opensBody bool) {
	routine := l.accept("create") && (!l.accept("or") || l.accept("replace")) && l.accept("function", "procedure")
	for token := l.next(); token != ";" && token != ""; token = l.next() {
		if routine && strings.EqualFold(token, "begin") && l.accept("atomic") {
			opensBody = !l.accept("end")
		}
	}
	return opensBody
}
