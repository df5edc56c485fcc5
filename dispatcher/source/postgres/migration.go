package postgres

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// A migration is one source transaction that changes tables. It may have many statements, with rows in between, but it
// becomes a single barrier, so that the sink never holds a state between two of its statements.
//
// The event triggers log one tableChange for each table and command. A reader processes them in three steps:
//
//  1. migration.add folds the messages into one netChange per table, which keeps the first "before" and the last "after".
//     Tables are identified by oid, which survives a rename.
//  2. At the commit, migration.change turns each netChange into a [schema.Effect]. diff.go supplies the changes of columns. The
//     state machine later decides which of these tables the changefeed has.
//  3. migration.event wraps the change in the barrier's event.
//
// Every reader of a changefeed does this for all tables, and not only for its own, so that all of them report the same
// barrier.
//
// A table's rows from before its first change are written before the barrier, and later rows after it. Rows between two
// changes of the table may fit neither the old definition nor the new one. They are then discarded, and the step requests a
// copy of the table. The same fallback serves whenever the result at the sink might differ from the source's.

// Logical decoding messages that Weir's event triggers and copy requests write.
const (
	messagePrefix = "weir"
	messageFormat = 1
)

// tableChange is a message about one table. The stream's TRUNCATE messages are converted to it too.
type tableChange struct {
	Format int `json:"format"`
	// Before is nil if the table was created or its definition was not recorded. After is nil if it was dropped.
	Before *table `json:"before,omitempty"`
	After  *table `json:"after,omitempty"`
	// BeforeOmitted means that the trigger could not read the earlier definition. [messageProof] then supplies it.
	BeforeOmitted bool `json:"before_omitted,omitempty"`
	// Fill has the values of added columns in existing rows, by column number.
	Fill map[int]string `json:"fill,omitempty"`
	// SQL describes the change for people. If Summary is set, it was generated from the definitions. Otherwise it is the
	// application's query, as the triggers of release 0.2.0 log it.
	Summary bool   `json:"summary,omitempty"`
	SQL     string `json:"sql"`
	Created bool   `json:"created,omitempty"`
	// Copy means that the rows now have values that the WAL lacks, as after a rewrite. Unpublished names a publication from
	// which the table was removed, so that only that changefeed needs a copy.
	Copy        bool   `json:"copy,omitempty"`
	Unpublished string `json:"unpublished,omitempty"`
	// OnlyCasts means that the cause of Copy is a rewrite that has only cast columns to other types; see widen.go.
	OnlyCasts bool `json:"only_casts,omitempty"`
	// Relabeled means that the cause of Copy is a renamed enum label.
	Relabeled bool `json:"relabeled,omitempty"`
	// Sibling means that another partition of the table's tree was attached or detached. That changes which rows a default
	// partition may hold, so its dispatchers must wait at the same barrier.
	Sibling bool `json:"sibling,omitempty"`
	// Slot addresses a copy request to one changefeed.
	Slot string          `json:"slot,omitempty"`
	Mode schema.CopyMode `json:"mode,omitempty"`

	truncate bool // Before and After are equal, and have only an oid and a name
}

// parseTableChange decodes a message, and returns nil if it is invalid or does not concern the slot's changefeed. Invalid
// content is not an error, because any role may have written a message whose proof is not recorded, and must not be able to
// stop replication with it.
func parseTableChange(content []byte, slot string, proof *messageProof) (*tableChange, error) {
	var c tableChange
	if json.Unmarshal(content, &c) != nil || (c.Slot != "" && c.Slot != slot) || c.Mode > schema.CopyMerge {
		return nil, nil //nolint:nilerr // see above
	}
	if c.Format > messageFormat && proof.recorded && !proof.onlyRequests {
		return nil, advice.Errorf("the event triggers write messages of format %d", c.Format).Next("upgrade this agent")
	}
	named := func(t *table) bool {
		return t == nil || (t.Name != "" && len(t.Name) <= maxName && len(t.Schema) <= maxName)
	}
	if c.Format != messageFormat || cmp.Or(c.After, c.Before) == nil || !named(c.Before) || !named(c.After) {
		return nil, nil
	}
	if proof.onlyRequests { // a replication role may ask for a copy, but not announce any other change
		if c.Slot == "" || c.After == nil {
			return nil, nil
		}
		c = tableChange{Slot: c.Slot, Mode: c.Mode, After: c.After, SQL: c.SQL, Relabeled: c.Relabeled}
	}
	c.complete(slot, proof.before)
	return &c, nil
}

// complete fills in what a valid message leaves implicit: an omitted earlier definition, and whether the table needs a
// copy. It also replaces a query that may contain a password. recorded is the table's preceding definition, or nil.
func (c *tableChange) complete(slot string, recorded *table) {
	if c.BeforeOmitted && !c.Created && recorded != nil {
		before := *recorded
		if c.After == nil { // the name under which the table was dropped counts
			before.Schema, before.Name = c.Before.Schema, c.Before.Name
		}
		c.Before = &before
	}
	if !c.Summary && changelog.MayHoldPassword(c.SQL) {
		c.SQL = "-- a change of table " + cmp.Or(c.After, c.Before).ref().String()
	}
	c.Copy = c.hasUnloggedValues() || c.Unpublished == slot || (c.Before == nil && c.Slot == "")
}

// maxName is the longest name that a barrier can carry, in bytes.
const maxName = 128

// migration accumulates the net effect of the open transaction on all tables.
type migration struct {
	tables     map[uint32]*netChange // by oid
	order      []*netChange
	statements []string
}

// netChange is the net effect of a transaction on one table.
type netChange struct {
	before, after *table             // nil if the table does not exist; they may lack columns if the transaction only truncates
	unchanged     *table             // the definition of a table that is only reloaded, if it is known; see describeReloads
	refusal       *changelog.Problem // see money.go
	fill          map[int]string
	mode          schema.CopyMode
	truncated     bool
	altered       bool
	logged        bool // an event trigger has written one of the changes
	hasRows       bool // since the first change
	respelled     bool // see respell.go
}

// add records a change. It reports whether the rows that the transaction has written to the table since its first change
// can no longer be applied after the barrier, so that the caller must discard them.
func (m *migration) add(c *tableChange) (outdates bool) {
	oid := cmp.Or(c.After, c.Before).OID
	net := m.tables[oid]
	if net == nil {
		net = &netChange{fill: map[int]string{}}
		if !c.Created {
			net.before = cmp.Or(c.Before, c.After)
		}
		if m.tables == nil {
			m.tables = make(map[uint32]*netChange)
		}
		m.order = append(m.order, net)
		if oid != 0 { // requests for missing tables have none
			m.tables[oid] = net
		}
	}
	if n := len(m.statements); c.SQL != "" && n < maxStatements && (n == 0 || m.statements[n-1] != c.SQL) {
		m.statements = append(m.statements, c.SQL)
	}
	return net.add(c)
}

// maxStatements bounds the text that describes a barrier.
const maxStatements = 20

func (n *netChange) add(c *tableChange) (outdates bool) {
	if c.truncate {
		n.after = cmp.Or(n.after, c.After)
		n.truncated = true
		n.hasRows = false
		return true
	}
	if !n.altered && n.before != nil { // a TRUNCATE has left only the table's oid and name here
		n.before = cmp.Or(c.Before, c.After)
	}
	if c.Created { // a rewrite within CREATE TABLE is logged first
		n.before = nil
	}
	n.after = c.After
	n.altered, n.logged = true, n.logged || c.Slot == ""
	n.mode = max(n.mode, c.Mode)
	maps.Copy(n.fill, c.Fill)
	outdates = c.Copy || c.Sibling || c.Before == nil || c.After == nil || !sameRows(c.Before, c.After)
	// Test each message, and not the net change. If the transaction has added the column earlier, with a value in the old
	// spelling, the first and last definitions do not show that the type has changed.
	n.respelled = n.respelled || c.respells()
	if c.Copy || n.respelled || (outdates && n.hasRows) {
		n.mode = max(n.mode, schema.CopyOwn)
	}
	return outdates
}

// row records that the transaction has written a row of a table. It reports whether the table has changed earlier in the
// transaction, in which case the row belongs after the barrier.
func (m *migration) row(oid uint32) (changed bool) {
	net := m.tables[oid]
	if net != nil {
		net.hasRows = true
	}
	return net != nil
}

// holder returns the change of the table that has a name after the transaction, or nil.
func (m *migration) holder(name fsm.TableRef) *netChange {
	for _, n := range slices.Backward(m.order) {
		if n.after != nil && n.after.ref() == name {
			return n
		}
	}
	return nil
}

// sameRows reports whether rows that were logged under one definition can be written under the other.
func sameRows(a, b *table) bool {
	actions, exact := diff(a, b, nil)
	return exact && a.ref() == b.ref() && sameBounds(a, b) &&
		!slices.ContainsFunc(actions, func(a schema.Action) bool { return a.Kind != schema.ActionDropNotNull })
}

// scope says which new tables join a changefeed.
type scope struct {
	ignoreNew bool
	exclude   []string
}

func (s scope) joins(name fsm.TableRef) bool {
	return !s.ignoreNew && !strings.HasPrefix(name.Name, "weir_") && !tablepattern.MatchAny(s.exclude, name)
}

// change returns the migration's effects on all tables.
func (m *migration) change(s scope) schema.Change {
	var effects []schema.Effect
	reloads := m.reloads()
	for _, n := range m.order {
		if n.before != nil || n.after != nil { // otherwise the transaction has created the table and dropped it again
			effect := n.effect()
			if reloads {
				effect.Reload = n.reload()
			}
			effects = append(effects, effect)
		}
	}
	return schema.MigrationOf(effects, s.joins)
}

func (n *netChange) effect() schema.Effect {
	e := schema.Effect{ID: fsm.SourceID(cmp.Or(n.after, n.before).OID), Observed: !n.logged}
	switch {
	case n.before == nil:
		e.Step = newStep(fsm.TableRef{}, n.after, schema.CopyOwn)
		n.refuse(&e.Step)
		return e
	case n.after == nil:
		e.Step = schema.Step{From: n.before.ref(), Before: n.before.partitioning()}
	default:
		e.Step = n.step()
	}
	for i := range n.before.Columns {
		e.FormerColumns = append(e.FormerColumns, n.before.Columns[i].Name)
	}
	return e
}

func newStep(from fsm.TableRef, t *table, mode schema.CopyMode) schema.Step {
	step := schema.Step{From: from, To: t.ref(), Table: t.forSink(), Copy: mode}
	if t.OID == 0 {
		step.Reason, step.Detail = ReasonUnknownTable, fmt.Sprintf("the source has no table %v", t.ref())
	} else if p := t.checkPublished(); p != nil {
		step.Reason, step.Detail = p.Reason, advice.With(p.Text, p.NextStep).String() // the sink stores it
	}
	return step
}

// step describes a table that exists before and after the transaction.
func (n *netChange) step() schema.Step {
	step := newStep(n.before.ref(), n.after, n.mode)
	step.Truncate, step.Before = n.truncated, n.before.partitioning()
	// A TRUNCATE carries no definition, so newStep has rejected the table. But pgoutput sent it, so it can be replicated.
	if !n.altered {
		step.Reason, step.Detail = "", ""
		return step
	}
	var exact bool
	step.Actions, exact = diff(n.before, n.after, n.fill)
	if !exact {
		step.Copy = max(step.Copy, schema.CopyOwn)
	}
	n.refuse(&step)
	n.postponeCopy(&step)
	return step
}

// event returns the barrier of the migration's change.
func (m *migration) event(change *schema.Change) *dispatcher.Event {
	statement := strings.Join(m.statements, "; ")
	if !slices.ContainsFunc(m.order, func(n *netChange) bool { return n.altered }) {
		names := make([]string, len(change.Tables))
		for i, t := range change.Tables {
			names[i] = t.String()
		}
		statement = "TRUNCATE " + strings.Join(names, ", ")
		// The state machine allows a rewind across a barrier whose statement begins with TRUNCATE, and this one does more.
	} else if strings.HasPrefix(statement, "TRUNCATE ") {
		statement = "BEGIN; " + statement
	}
	return &dispatcher.Event{Statement: statement, Change: *change, Spec: change.Spec(statement)}
}
