package changelog

import (
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// The event trigger logs the client's whole query, which may have several statements. Some of those may never run, or be
// rejected, for example after a COMMIT in the same query. A role could therefore alter its own table, and append a
// statement on any other table for Weir to apply.
//
// Each message also has a subject: the table that the server reported for the command. The role has really changed that
// table, and so owns it. A statement from the query is trusted only for that table.

// subject is the table of a command. It has no name if the command changed a schema.
type subject struct {
	Schema      string `json:"schema"`
	Name        string `json:"name"`
	Partitioned bool   `json:"partitioned"`
	// OldSchema and OldName are the table's name before the command, if the query may rename it and the name was recorded.
	OldSchema string `json:"old_schema"`
	OldName   string `json:"old_name"`
}

// confine limits the change that was parsed from a message's query to the message's subject.
func (d *details) confine(tag string, c schema.Change) schema.Change {
	table := fsm.TableRef{Schema: d.Subject.Schema, Name: d.Subject.Name}
	switch {
	case tag == "DROP TABLE":
		return schema.Change{Kind: schema.KindDrop, Tables: []fsm.TableRef{table}}
	case d.Nested:
		return schema.Change{
			Kind: schema.KindUnsupported, Why: "the command ran inside another statement; run it as a separate statement",
		}
	case c.Kind == schema.KindNothing, c.Kind == schema.KindUnsupported: // neither changes the sink
		return c
	// The command changed a schema. If the query also changed tables, those commands have messages of their own.
	case table.Name == "":
		return schema.Change{Kind: schema.KindNothing}
	case c.Kind == schema.KindRename:
		return d.Subject.confineRename(c, table)
	case (c.Kind == schema.KindCreate || c.Kind == schema.KindAlter) && len(c.Tables) == 1 && c.Tables[0] == table:
		return c
	default:
		return mismatch(table)
	}
}

// confineRename returns the rename of the subject. It takes the old name from the event trigger's record, because the
// statement could name any table.
func (s *subject) confineRename(c schema.Change, table fsm.TableRef) schema.Change {
	old := fsm.TableRef{Schema: s.OldSchema, Name: s.OldName}
	switch {
	case s.Partitioned, old == table: // a partitioned table has no rows to replicate
		return schema.Change{Kind: schema.KindNothing}
	case old.Name == "":
		return schema.Change{Kind: schema.KindUnsupported, Tables: c.Influenced(), Why: "the event trigger has not recorded the table's old name"}
	default:
		return schema.Change{Kind: schema.KindRename, Tables: []fsm.TableRef{old}, To: table}
	}
}

func mismatch(table fsm.TableRef) schema.Change {
	return schema.Change{
		Kind: schema.KindUnsupported, Tables: []fsm.TableRef{table},
		Why: "the statement that changed the table cannot be identified in its query; send it separately",
	}
}
