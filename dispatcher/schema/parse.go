package schema

import (
	"github.com/weir-project/weir/fsm"
)

// Command tags of the statements that change tables.
const (
	tagCreate   = "CREATE TABLE"
	tagAlter    = "ALTER TABLE"
	tagDrop     = "DROP TABLE"
	tagTruncate = "TRUNCATE TABLE"
)

// statement is one parsed statement. Its table names are not resolved and may lack a schema.
type statement struct {
	change Change
	// tag is the command tag of a table statement, and empty for any other.
	tag string
	// harmlessTo is the table of an ALTER TABLE that does not affect a replica.
	harmlessTo string
	// text is the statement without the others of its query.
	text string
}

// parse parses semicolon-separated statements.
func parse(text string) ([]statement, error) {
	tokens, err := tokenize(text)
	if err != nil {
		return nil, err
	}
	var list []statement
	from := 0
	for i := 0; i <= len(tokens); i++ {
		if i < len(tokens) && !tokens[i].punct(";") {
			continue
		}
		if i > from {
			// An error quotes the text after a token, which must not include the next statement: that may set a password.
			upToEnd := text[:tokens[i-1].end]
			s, err := parseOne(&cursor{text: upToEnd, tokens: tokens[from:i]})
			if err != nil {
				return nil, err
			}
			s.text = upToEnd[tokens[from].start:]
			list = append(list, s)
		}
		from = i + 1
	}
	return list, nil
}

func parseOne(c *cursor) (statement, error) {
	switch {
	case c.accept("create"):
		return parseCreate(c)
	case c.accept("alter"):
		return parseAlter(c)
	case c.accept("drop"):
		return parseDrop(c)
	case c.accept("truncate"):
		change, err := parseTruncate(c)
		return statement{change: change, tag: tagTruncate}, err
	case c.accept("import", "foreign", "schema"):
		return nothing(), nil
	case c.peek(0).is(harmlessVerbs()...):
		return nothing(), nil
	default:
		return statement{change: unsupported("its effect on tables cannot be determined from its text")}, nil
	}
}

func nothing() statement { return statement{change: Change{Kind: KindNothing}} }

// harmlessVerbs returns the first keywords of statements that change neither rows nor table layouts.
func harmlessVerbs() []string {
	return []string{
		"comment", "grant", "revoke", "security", "reassign", "analyze", "analyse", "vacuum", "reindex", "cluster", "refresh",
		"set", "reset", "show", "explain", "lock", "begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release",
		"discard", "checkpoint", "load", "listen", "notify", "unlisten", "deallocate", "declare", "fetch", "close", "move",
	}
}

func parseCreate(c *cursor) (statement, error) {
	c.accept("or", "replace")
	c.acceptAny("global", "local")
	temporary := c.acceptAny("temp", "temporary")
	unlogged := c.accept("unlogged")
	switch {
	case c.accept("table"):
		change, err := parseCreateTable(c)
		if temporary || unlogged { // their rows are not in the WAL
			change = Change{Kind: KindNothing}
		}
		return statement{change: change, tag: tagCreate}, err
	case c.accept("schema"):
		if c.hasWord("create") {
			return statement{change: unsupported("it creates tables inside a CREATE SCHEMA; create them in separate statements")}, nil
		}
		return nothing(), nil
	default:
		return nothing(), nil
	}
}

func parseDrop(c *cursor) (statement, error) {
	switch {
	case c.accept("table"):
		change, err := parseDropTable(c)
		return statement{change: change, tag: tagDrop}, err
	case c.peek(0).is("schema", "type", "domain", "extension", "owned", "collation", "access", "server", "language"):
		if c.hasWord("cascade") || c.peek(0).is("owned") {
			return statement{change: unsupported("it drops dependent objects, and the affected tables and columns are unknown; " +
				"drop those in separate statements")}, nil
		}
		return nothing(), nil
	default:
		return nothing(), nil
	}
}

func parseDropTable(c *cursor) (Change, error) {
	c.accept("if", "exists")
	tables, err := c.tableList()
	if err != nil {
		return Change{}, err
	}
	c.acceptAny("cascade", "restrict")
	return Change{Kind: KindDrop, Tables: tables}, c.end()
}

func parseTruncate(c *cursor) (Change, error) {
	c.accept("table")
	tables, err := c.tableList()
	if err != nil {
		return Change{}, err
	}
	if c.acceptAny("restart", "continue") {
		c.accept("identity")
	}
	c.acceptAny("cascade", "restrict")
	return Change{Kind: KindTruncate, Tables: tables}, c.end()
}

// tableList parses a comma-separated list of relations.
func (c *cursor) tableList() ([]fsm.TableRef, error) {
	var tables []fsm.TableRef
	for {
		ref, err := c.relation()
		if err != nil {
			return nil, err
		}
		tables = append(tables, ref)
		if !c.acceptPunct(",") {
			return tables, nil
		}
	}
}

// relation parses [ONLY] name [*], or ONLY (name).
func (c *cursor) relation() (fsm.TableRef, error) {
	bracketed := c.accept("only") && c.acceptPunct("(")
	ref, err := c.qualified()
	if err != nil {
		return fsm.TableRef{}, err
	}
	if bracketed && !c.acceptPunct(")") {
		return fsm.TableRef{}, c.syntaxError("a closing parenthesis")
	}
	c.acceptPunct("*")
	return ref, nil
}

func (c *cursor) end() error {
	if !c.done() {
		return c.syntaxError("the end of the statement")
	}
	return nil
}
