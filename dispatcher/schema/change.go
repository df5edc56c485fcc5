package schema

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Kind is the type of a Change.
type Kind uint8

// The kinds of changes.
const (
	// KindNothing does not affect a replica. Examples are changes to indexes, comments and defaults.
	KindNothing Kind = iota + 1
	KindCreate
	KindDrop
	// KindRename changes a table's name, schema, or both.
	KindRename
	KindAlter
	KindTruncate
	// KindUnsupported cannot be replicated; see Change.Why.
	KindUnsupported
	// KindMigration is the net effect of one source transaction on tables, derived from the catalog; see Change.Steps. Only
	// a sink that tracks copies receives it; see [Change.Plain].
	KindMigration
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case KindNothing:
		return "nothing"
	case KindCreate:
		return "create table"
	case KindDrop:
		return "drop table"
	case KindRename:
		return "rename table"
	case KindAlter:
		return "alter table"
	case KindTruncate:
		return "truncate"
	case KindUnsupported:
		return "unsupported"
	case KindMigration:
		return "migration"
	default:
		return "unset"
	}
}

// Change describes the effect of one schema change on tables.
type Change struct {
	Kind Kind
	// Tables lists the affected tables. KindCreate has exactly one, and so has KindRename, under its old name. KindDrop and
	// KindTruncate have at least one. KindAlter has the table, followed by its partitions or children. KindUnsupported has
	// those that are known to be affected, and concerns all tables if it has none. KindMigration has the old and new names
	// of all steps.
	Tables []fsm.TableRef
	// To is the new name, for rename.
	To fsm.TableRef
	// Columns and Key define a created table. Key lists the primary key columns in order, if there are any. With IfNotExists
	// an existing table is left unchanged.
	Columns     []Column
	Key         []string
	IfNotExists bool
	// Actions are the steps of an alter, in order. There is at least one.
	Actions []Action
	// Why explains an unsupported change.
	Why string
	// Creates marks an unsupported statement that creates tables. A changefeed that replicates new tables must stop at it.
	Creates bool
	// SchemaAssumed marks a SET SCHEMA whose table name was unqualified. The old schema is assumed to be public.
	SchemaAssumed bool
	// Steps has one entry for each table of a migration. A [KindUnsupported] from [Change.Plain] has them too, for a sink that
	// can apply them all at once.
	Steps []Step
	// Effects describes the same migration by the tables' ids, if the source has those.
	Effects []Effect
	// Selected is set if the changefeed replicates the table of every step, before or after it.
	Selected bool
}

// Column is a column of a created or altered table.
type Column struct {
	Name string
	// Type is spelt as the catalog spells it, for example "bigint", "numeric(12,2)" or "timestamp with time zone"; a type
	// that is not built in keeps its own name.
	Type    string
	NotNull bool
	// Default is the constant default, or nil. Computed is set if only the source can compute the values, from a function, a
	// sequence or a generation expression.
	Default  *Literal
	Computed bool
	// Generated marks a generated column of a [Table]. Expression is its generation expression, with every name outside
	// pg_catalog qualified. Only the definition that accompanies a copy has it.
	Generated  bool
	Expression string
	// Nondeterministic marks a column of a [Table] whose collation treats different strings as equal.
	Nondeterministic bool
}

// LiteralKind is the syntactic type of a Literal.
type LiteralKind uint8

// The kinds of literals.
const (
	LiteralNull LiteralKind = iota + 1
	LiteralBool
	LiteralNumber
	LiteralString
	// LiteralPrinted is a value of the column's type, exactly as PostgreSQL prints it.
	LiteralPrinted
)

// Literal is a SQL constant. Text is "true" or "false", the digits of a number, or the decoded string.
type Literal struct {
	Kind LiteralKind
	Text string
}

// ActionKind is the type of an Action.
type ActionKind uint8

// The actions of ALTER TABLE that change a layout.
const (
	ActionAddColumn ActionKind = iota + 1
	ActionDropColumn
	ActionRenameColumn
	ActionAlterType
	// ActionSetKey makes Key the primary key.
	ActionSetKey
	// ActionDropNotNull allows NULL in the column Name. Only migrations have it.
	ActionDropNotNull
)

// Action is one subcommand of ALTER TABLE.
type Action struct {
	Kind ActionKind
	// Column is the column added, or the one whose type changes, with its new type.
	Column Column
	// Name is the column dropped or renamed, To its new name.
	Name, To string
	// Key holds the columns of the new primary key, in key order.
	Key []string
	// Using is set if a USING clause does more than cast the column. Expression is its text.
	Using      bool
	Expression string
}

// maxStatement bounds the statement in a spec, in bytes: specs are kept in the replicated state.
const maxStatement = 1024

// Spec returns the barrier spec of the change, whose SQL text is statement. It does not apply to [KindNothing].
func (c *Change) Spec(statement string) fsm.BarrierSpec {
	spec := fsm.BarrierSpec{
		Influence: fsm.InfluenceTables, Tables: c.Influenced(), Trigger: true, Statement: clip(statement, maxStatement),
	}
	switch c.Kind {
	case KindCreate:
		spec.Add = []fsm.TableSpec{{Schema: c.Tables[0].Schema, Name: c.Tables[0].Name}}
	case KindDrop:
		spec.Drop = slices.Clone(c.Tables)
	case KindRename:
		spec.Rename = []fsm.TableRename{{From: c.Tables[0], To: c.To}}
	case KindUnsupported:
		if len(c.Tables) == 0 {
			spec.Influence = fsm.InfluenceAll
		}
	case KindMigration:
		addEffects(&spec, c.Steps)
		spec.Traces = c.traces()
	case KindNothing, KindAlter, KindTruncate:
	}
	return spec
}

// Influenced returns the affected tables, including both names of a renamed one. An empty result means all tables, except
// for [KindNothing].
func (c *Change) Influenced() []fsm.TableRef {
	tables := slices.Clone(c.Tables)
	if c.Kind == KindRename {
		tables = append(tables, c.To)
	}
	return tables
}

// Concerns reports whether the change is a barrier for the table's dispatchers.
func (c *Change) Concerns(table fsm.TableRef) bool {
	if c.Kind == KindUnsupported && len(c.Tables) == 0 {
		return true
	}
	return c.Kind != KindNothing && slices.Contains(c.Influenced(), table)
}

// ColumnsAfter returns a table's column names after the change, given those before it. Nil means unknown.
func (c *Change) ColumnsAfter(before []string) []string {
	switch c.Kind {
	case KindCreate:
		if c.IfNotExists && before != nil {
			return before
		}
		after := make([]string, len(c.Columns))
		for i := range c.Columns {
			after[i] = c.Columns[i].Name
		}
		return after
	case KindAlter:
		return columnsAfter(before, c.Actions)
	case KindNothing, KindTruncate:
		return before
	case KindDrop, KindRename, KindUnsupported, KindMigration:
		return nil
	default:
		return nil
	}
}

func columnsAfter(before []string, actions []Action) []string {
	if before == nil {
		return nil
	}
	after := slices.Clone(before)
	for i := range actions {
		a := &actions[i]
		switch a.Kind {
		case ActionAddColumn:
			if !slices.Contains(after, a.Column.Name) {
				after = append(after, a.Column.Name)
			}
		case ActionDropColumn:
			after = slices.DeleteFunc(after, func(name string) bool { return name == a.Name })
		case ActionRenameColumn:
			if at := slices.Index(after, a.Name); at >= 0 {
				after[at] = a.To
			}
		case ActionAlterType, ActionSetKey, ActionDropNotNull:
		}
	}
	return after
}

// Truncate returns the change that truncates the tables.
func Truncate(tables ...fsm.TableRef) Change { return Change{Kind: KindTruncate, Tables: tables} }

func unsupported(why string, tables ...fsm.TableRef) Change {
	return Change{Kind: KindUnsupported, Why: why, Tables: tables}
}
