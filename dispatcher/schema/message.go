package schema

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// An event trigger cannot get the text of its own command, only the client's whole query, the command's tag and the name of
// the object that it changed. One query can have several statements, and one statement can run several commands, each with
// its own message. Message.Change therefore works in three steps:
//
//  1. Parse all statements of the query.
//  2. Choose the one that matches the message's tag and object.
//  3. Give its unqualified table names a schema. The session's search path is not logged, so the object's schema is the
//     only evidence.
//
// Whenever a step is ambiguous, the result is KindUnsupported, which stops the changefeed. A guess could alter the wrong
// replica.

const defaultSchema = "public"

// Message is the logical decoding message that announces a schema change.
type Message struct {
	// Tag is the command tag, such as CREATE TABLE. It is optional.
	Tag string `json:"tag"`
	// Object is the qualified name of the object after the change: a table, or a column as SCHEMA.TABLE.COLUMN. It is
	// optional.
	Object string `json:"object"`
	// SQL is the text that the client sent.
	SQL string `json:"sql"`
}

// ParseMessage parses a message's content, which is either a JSON object or a bare statement.
func ParseMessage(content string) Message {
	var m Message
	if json.Unmarshal([]byte(content), &m) != nil || (m.SQL == "" && m.Object == "") {
		return Message{SQL: content}
	}
	return m
}

// Text returns the statement, or a substitute for display. It is never empty.
func (m Message) Text() string {
	for _, text := range []string{m.SQL, m.Tag + " " + m.Object} {
		text = strings.TrimSpace(text)
		if text != "" {
			return text
		}
	}
	return "(a message without a statement)"
}

// Statement returns the text of the one statement that produced the message. It leaves out the query's other statements,
// which may contain passwords. If that statement is not found or is not about a table, the result is the command tag and
// the object.
func (m Message) Statement() string {
	list, _ := parse(m.SQL) // an error leaves no statement to choose
	switch s, _ := m.choose(list); {
	case s.tag == "":
		m.SQL = ""
	case len(list) > 1:
		m.SQL = s.text
	}
	return m.Text()
}

// Change interprets the message. It never fails: an unparsable statement yields [KindUnsupported].
func (m Message) Change() Change {
	if harmlessTag(m.Tag) {
		return Change{Kind: KindNothing}
	}
	list, err := parse(m.SQL)
	if err != nil {
		return m.orDropped(unsupported("parse error: " + err.Error()))
	}
	s, why := m.choose(list)
	if why != "" {
		return m.orDropped(unsupported(why))
	}
	if m.aboutAnother(s, list) {
		return Change{Kind: KindNothing}
	}
	return m.resolve(s.change)
}

// harmlessTag reports whether a command tag never affects a replica, whatever its statement is. One statement can run
// several commands, such as CREATE TABLE with a serial column, and each command's message carries the whole statement.
func harmlessTag(tag string) bool {
	verb, object, _ := strings.Cut(strings.ToUpper(strings.TrimSpace(tag)), " ")
	harmless := []string{
		"INDEX", "SEQUENCE", "VIEW", "MATERIALIZED VIEW", "FUNCTION", "PROCEDURE", "ROUTINE", "AGGREGATE", "TRIGGER", "RULE",
		"POLICY", "OPERATOR", "OPERATOR CLASS", "OPERATOR FAMILY", "CAST", "STATISTICS", "PUBLICATION", "SUBSCRIPTION", "CONVERSION",
		"TRANSFORM", "TEXT SEARCH CONFIGURATION", "TEXT SEARCH DICTIONARY", "TEXT SEARCH PARSER", "TEXT SEARCH TEMPLATE",
	}
	switch verb {
	case "COMMENT", "GRANT", "REVOKE", "SECURITY", "REFRESH", "REINDEX":
		return true
	case "CREATE":
		return slices.Contains(append(harmless, "TYPE", "DOMAIN", "EXTENSION", "SERVER", "USER MAPPING",
			"COLLATION", "LANGUAGE", "FOREIGN DATA WRAPPER"), object)
	case "ALTER", "DROP":
		return slices.Contains(harmless, object)
	default:
		return false
	}
}

// choose returns the statement that produced the message, or why it cannot be identified.
func (m Message) choose(list []statement) (s statement, why string) {
	tag := strings.ToUpper(strings.TrimSpace(m.Tag))
	isTableTag := slices.Contains([]string{tagCreate, tagAlter, tagDrop, tagTruncate}, tag)
	if len(list) > 1 {
		var candidates []statement
		for _, one := range list {
			if one.change.Kind != KindNothing && (!isTableTag || one.tag == tag) {
				candidates = append(candidates, one)
			}
		}
		if len(candidates) > 1 {
			candidates = slices.DeleteFunc(candidates, func(one statement) bool { return !m.matchesObject(one.change) })
		}
		switch {
		case len(candidates) == 1:
			return candidates[0], ""
		case len(candidates) > 1:
			return statement{}, "several statements in the query match it; send them separately"
		case !isTableTag || slices.ContainsFunc(list, func(one statement) bool { return one.tag == tag }):
			return nothing(), ""
		}
		list = list[:1]
	}
	switch {
	case len(list) == 0:
		return statement{}, "the message contains no statement"
	case isTableTag && list[0].tag != tag:
		return statement{}, fmt.Sprintf("the command tag is %s, but the command ran inside another statement; run it as a separate statement",
			tag)
	default:
		return list[0], ""
	}
}

// aboutAnother detects a query with two ALTER TABLE statements, of which only chosen affects a replica. choose returns
// chosen for the messages of both. aboutAnother reports true for the message of the harmless one, so that chosen is not
// applied twice.
func (m Message) aboutAnother(chosen statement, list []statement) bool {
	object, known := m.object(chosen.change)
	return known && object.Schema != "" && chosen.tag == tagAlter && !m.matchesObject(chosen.change) &&
		slices.ContainsFunc(list, func(s statement) bool { return s.harmlessTo == object.Name })
}

// matchesObject reports whether the message's object is a table of c, under its name after the change.
func (m Message) matchesObject(c Change) bool {
	object, ok := m.object(c)
	if !ok {
		return false
	}
	for _, t := range c.Influenced() {
		if t.Name == object.Name && (t.Schema == "" || t.Schema == object.Schema) {
			return c.Kind != KindRename || t.Name == c.To.Name
		}
	}
	return false
}

// object parses the message's object, which must be a table or a column of the table that change alters.
func (m Message) object(change Change) (fsm.TableRef, bool) {
	tokens, err := tokenize(m.Object)
	if err != nil {
		return fsm.TableRef{}, false
	}
	// Three parts are SCHEMA.TABLE.COLUMN here, where in a statement they are DATABASE.SCHEMA.TABLE.
	alters := change.Kind == KindAlter || change.Kind == KindUnsupported
	if alters && len(change.Tables) == 1 && len(tokens) == 5 && tokens[3].punct(".") && tokens[2].text == change.Tables[0].Name {
		tokens = tokens[:3]
	}
	c := cursor{text: m.Object, tokens: tokens}
	ref, err := c.qualified()
	return ref, err == nil && c.done()
}

// orDropped returns a drop of the message's object if the tag is DROP TABLE, which needs no statement. Otherwise it returns
// c.
func (m Message) orDropped(c Change) Change {
	object, ok := m.object(c)
	if !ok || !strings.EqualFold(strings.TrimSpace(m.Tag), tagDrop) {
		return c
	}
	if object.Schema == "" {
		object.Schema = defaultSchema
	}
	return Change{Kind: KindDrop, Tables: []fsm.TableRef{object}}
}

// resolve qualifies every table name. The search path is not logged, so an unqualified table is assumed to be in the same
// schema as the message's object. For a table other than the object itself, that is only a guess. It is rejected if the
// object is outside the schema public, and the statement is an ALTER TABLE or qualifies some of its names.
func (m Message) resolve(c Change) Change {
	object, known := m.object(c)
	if known && object.Schema == "" {
		object.Schema = defaultSchema
	}
	onePath := !slices.ContainsFunc(c.Tables, func(t fsm.TableRef) bool { return t.Schema != "" }) || object.Schema == defaultSchema
	if c.Kind == KindAlter && object.Schema != defaultSchema {
		// The object's schema says nothing about a table of another name, and a wrong guess would silently skip the change.
		onePath = false
	}
	moved := c.Kind == KindRename && c.To.Schema != "" && c.Tables[0].Schema != c.To.Schema
	for i := range c.Tables {
		t := &c.Tables[i]
		switch {
		case t.Schema != "":
		case !known || moved: // the object has only the destination schema
			t.Schema, c.SchemaAssumed = defaultSchema, moved
		case t.Name == object.Name || onePath:
			t.Schema = object.Schema
		default:
			return unsupported(fmt.Sprintf("the schema of table %s is ambiguous; qualify all table names", t.Name))
		}
	}
	if c.Kind == KindRename && c.To.Schema == "" {
		c.To.Schema = c.Tables[0].Schema
	}
	if c.Kind == KindDrop && known && !slices.Contains(c.Tables, object) && strings.EqualFold(strings.TrimSpace(m.Tag), tagDrop) {
		c.Tables = append(c.Tables, object) // a partition, dropped with its parent
	}
	c.Tables = distinct(c.Tables)
	return c
}

func distinct(tables []fsm.TableRef) []fsm.TableRef {
	var once []fsm.TableRef
	seen := make(map[fsm.TableRef]bool, len(tables))
	for _, t := range tables {
		if !seen[t] {
			once = append(once, t)
		}
		seen[t] = true
	}
	return once
}

// Same reports whether two changes are equal.
func (c *Change) Same(o *Change) bool { return reflect.DeepEqual(c, o) }
