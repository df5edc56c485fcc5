package changelog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

const ddlPrefix = "ddl"

// Change is a schema change decoded from a log line.
type Change struct {
	Parsed    schema.Change
	statement string
	sent      string // see details
	// truncate marks a change built from T lines. wal2json writes one per table of a TRUNCATE statement.
	truncate bool
	// drop marks a change built from the messages of dropped tables. The event trigger writes one per table of a statement.
	drop bool
}

// SchemaChange decodes the schema change in a line. It returns nil if there is none or it does not affect replicas.
func SchemaChange(l *Line) *Change {
	switch {
	case l.Action == "T":
		return &Change{Parsed: schema.Truncate(fsm.TableRef{Schema: l.Schema, Name: l.Table}), truncate: true}
	case l.Action == "M" && l.Prefix == ddlPrefix:
		return announcedChange(l)
	default:
		return nil
	}
}

func announcedChange(l *Line) *Change {
	message := schema.ParseMessage(l.Content)
	message.SQL = cmp.Or(message.SQL, l.query)
	var d details
	_ = json.Unmarshal([]byte(l.Content), &d) // a bare statement has none
	change := message.Change()
	if d.Subject != nil {
		change = d.confine(message.Tag, change)
	}
	if change.Kind == schema.KindNothing {
		return nil
	}
	// All agents must report the same statement for a barrier, also during an upgrade. Releases up to 0.2.0 report the
	// whole query, and their event triggers send no subject. Such a message therefore keeps its whole query, unless that
	// may contain a password. Any other is reduced to its own statement.
	statement := message.Text()
	if d.Subject != nil || MayHoldPassword(statement) {
		statement = message.Statement()
	}
	drop := d.Subject != nil && change.Kind == schema.KindDrop
	return &Change{Parsed: d.withChildren(change), statement: statement, sent: d.Sent, drop: drop}
}

var passwordSyntax = regexp.MustCompile(`(?i)\b(ssl)?password\s*(=|%|--|/\*|(e|u&)?['$])|://[^\s/@]*:[^\s@]*@`)

// MayHoldPassword reports whether a query has one of the forms in which SQL, connection strings or URIs give a password.
func MayHoldPassword(query string) bool { return passwordSyntax.MatchString(query) }

// details are the optional fields that Weir's event trigger adds to a [schema.Message].
type details struct {
	// Sent is the statement timestamp. It distinguishes a statement that ran twice from one that is reported twice.
	Sent string `json:"sent"`
	// Subject is the table that the server reported for the command. The triggers of releases up to 0.2.0 omit it.
	Subject *subject `json:"subject"`
	// Nested means that a function ran the command, so the message has no statement.
	Nested bool `json:"nested"`
	// Children are the table's partitions or inheritance children, at any depth.
	Children []struct {
		Schema    string `json:"schema"`
		Name      string `json:"name"`
		Partition bool   `json:"partition"`
	} `json:"children"`
}

// withChildren adds the partitions or inheritance children to an ALTER TABLE, because PostgreSQL has applied it to those as
// well.
func (d *details) withChildren(c schema.Change) schema.Change {
	if len(d.Children) == 0 || len(c.Tables) == 0 || (c.Kind != schema.KindAlter && c.Kind != schema.KindUnsupported) {
		return c
	}
	for _, child := range d.Children {
		c.Tables = append(c.Tables, fsm.TableRef{Schema: child.Schema, Name: child.Name})
	}
	mayNotRecurse := func(a schema.Action) bool { return a.Kind == schema.ActionDropColumn || a.Kind == schema.ActionSetKey }
	if !d.Children[0].Partition && slices.ContainsFunc(c.Actions, mayNotRecurse) {
		return schema.Change{
			Kind: schema.KindUnsupported, Tables: c.Tables, Why: "the log does not say which of the inheriting tables it changes",
		}
	}
	return c
}

// coalesce merges next into c if both come from one statement, and reports whether it did. No row may lie between them.
func (c *Change) coalesce(next *Change) bool {
	if (c.truncate && next.truncate) || (c.drop && next.drop && c.sent == next.sent) {
		for _, t := range next.Parsed.Tables {
			if !slices.Contains(c.Parsed.Tables, t) {
				c.Parsed.Tables = append(c.Parsed.Tables, t)
			}
		}
		return true
	}
	return !c.truncate && !next.truncate && c.sent == next.sent && c.Parsed.Same(&next.Parsed)
}

// Event returns the DDL event that readers deliver.
func (c *Change) Event() *dispatcher.Event {
	statement := c.statement
	if c.truncate || (c.drop && len(c.Parsed.Tables) > 1) {
		names := make([]string, len(c.Parsed.Tables))
		for i, t := range c.Parsed.Tables {
			names[i] = t.String()
		}
		verb := "DROP TABLE "
		if c.truncate {
			verb = "TRUNCATE "
		}
		statement = verb + strings.Join(names, ", ")
	}
	return &dispatcher.Event{Statement: statement, Change: c.Parsed, Spec: c.Parsed.Spec(statement)}
}

// nonTransactionalDDL returns the problem for a non-transactional DDL message, which is logged even if the change rolls
// back.
func nonTransactionalDDL(c *Change, after uint64) *Problem {
	return &Problem{
		Reason: ReasonDDL, Text: fmt.Sprintf("the schema change %q after position %d was logged outside a transaction, "+
			"so it is unknown whether and when it committed", Clip(c.statement), after),
		NextStep: "make the event trigger emit transactional messages", NeedsResync: true,
	}
}

// ambiguousSchema returns the problem for a SET SCHEMA that may or may not have moved the table.
func ambiguousSchema(c *Change, table fsm.TableRef) *Problem {
	return &Problem{
		Reason: ReasonDDL, Text: fmt.Sprintf("the schema change %q may have moved table %v, but the log does not say which schema the search path chose; "+
			"qualify the table name in SET SCHEMA", Clip(c.statement), table), NeedsResync: true,
	}
}
