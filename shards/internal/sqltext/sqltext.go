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
// transaction, so the result is complete there. MySQL has further ways; see [MayEndMySQL].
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

// MayEndMySQL returns the first word of a statement that could end a MySQL transaction without an error, or the empty string if a text
// has none. several says whether the session accepts more than one statement in a text. Where those begin depends on its sql_mode, so
// the text must then be safe under every mode. The Python package has the same filter, and both are tested with testdata/mysql.json.
func MayEndMySQL(text string, several bool) string {
	for _, quoting := range []lexer{
		{MySQL: true, Backslashes: true},
		{MySQL: true, Backslashes: true, ansiQuotes: true},
		{MySQL: true},
	} {
		l := quoting
		for l.rest = text; l.rest != ""; l.skipStatement() {
			if first, start := l, l; !start.keepsTransaction() {
				return first.next()
			}
			if !several || !strings.Contains(l.rest, ";") {
				break
			}
		}
		if !strings.Contains(text, `\`) {
			break
		}
	}
	return ""
}

// keepsTransaction knows the statements that end a transaction only by failing. The functions and triggers that they call may not
// commit. DO is not among them, because MariaDB turns its errors into warnings, even after a rollback.
func (l *lexer) keepsTransaction() bool {
	switch {
	case l.accept("select", "update", "insert", "delete", "replace", "with", "(", "table", "values", "savepoint", "release",
		"show", "get", "explain", "describe", "desc", "kill", ";", ""):
		return true
	case l.accept("rollback"):
		return l.toSavepoint()
	case l.accept("load"):
		return l.accept("data", "xml")
	case l.accept("create", "drop"):
		return (!l.accept("or") || l.accept("replace")) && l.accept("temporary") && l.accept("table")
	case l.accept("set"):
		return l.onlyAssigns()
	default:
		return false
	}
}

// onlyAssigns follows SET. It looks for the fence's variables in the text, since their names can be quoted. Without unique_checks, MariaDB
// can undo a transaction's earlier statements and still commit it.
func (l *lexer) onlyAssigns() bool {
	text := l.rest
	for !l.accept(";", "") {
		if l.accept("password", "role", "resource", "statement") {
			return false
		}
		l.next()
	}
	text = strings.ToLower(text[:len(text)-len(l.rest)])
	return !strings.Contains(text, "autocommit") && !strings.Contains(text, "unique_checks")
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
		return l.accept("start", "lock", "xa")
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
