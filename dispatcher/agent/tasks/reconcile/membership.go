package reconcile

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fsm"
)

// compareMembership compares the changefeed's tables and outsiders with the source's tables.
func (c *comparison) compareMembership() {
	matched := make(map[*weirv1.KnownTable]*catalog.Table, len(c.known))
	for t, k := range c.known {
		matched[k] = t
	}
	for _, k := range c.request.GetKnown() {
		c.checkKnown(k, matched[k])
	}
	if !c.byID() {
		return
	}
	c.missingParts = c.findMissingParts()
	outsiders := c.checkOutsiders()
	for _, t := range c.source.Tables {
		switch {
		case c.known[t] != nil, t.Partitioned, outsiders[t] != 0:
		case c.selection(t.Name).InScope:
			c.checkUnknown(t)
		case c.missingParts[t] != nil:
			c.record(t.ID, t.Name, fsm.Undecided)
		}
	}
}

// findMissingParts returns the partitions and inheritance children whose rows a parent at the sink lacks, each with that parent. The
// scope goes by names, so it can miss one although it has all the others. Only the user can say that the parent may be incomplete, by
// dropping the table from the changefeed or excluding it.
func (c *comparison) findMissingParts() map[*catalog.Table]*catalog.Table {
	if c.Sink == nil {
		return nil
	}
	missing := c.Sink.MissingParts(c.source, c.names)
	unlessExcluded := feeduri.Selector(c.task.GetSource(), &weirv1.TablePatterns{Exclude: c.request.GetPatterns().GetExclude()})
	maps.DeleteFunc(missing, func(t, _ *catalog.Table) bool { return !unlessExcluded(t.Name).InScope })
	return missing
}

// checkKnown checks one of the changefeed's tables. t is its counterpart at the source, or nil.
//
// A table that is missing or has another name is only reported. The source may have been restored to a time before the table's creation,
// and may have given its oid to another table since. The replica is then the only copy.
func (c *comparison) checkKnown(k *weirv1.KnownTable, t *catalog.Table) {
	name, id := refOf(k.GetTable()), fsm.SourceID(k.GetSourceId())
	d := &weirv1.CatalogDifference{
		Action: weirv1.CatalogAction_CATALOG_ACTION_REPORT, TableId: k.GetId(), Table: k.GetTable(), Reason: inspection.ReasonUnknownTable,
		Detail: "the source no longer has the table, and its replica still has its rows", Command: c.command("drop", name),
		NextStep: "Drop the table from the changefeed with the command below, which keeps its replica. Drop that too if you do not need its rows.",
	}
	switch {
	case t != nil && !c.isBound(k) && c.byID():
		c.add(&weirv1.CatalogDifference{Action: weirv1.CatalogAction_CATALOG_ACTION_BIND, TableId: k.GetId(), Table: k.GetTable()}, t.ID)
		return
	case t != nil && t.Name == name:
		return
	case t != nil:
		d.Detail = "the table is named " + t.Name.String() + " at the source, and the change was not logged"
		d.NextStep += " Then add the table under its new name: " + c.command("add", t.Name)
	case !c.isBound(k) && !c.replicaOf(name).Exists, !c.isBound(k) && !c.replicaOf(name).Written:
		return // the table was added before its creation, and its dispatcher reports that
	}
	if c.source.ByName[name] != nil {
		d.NextStep += " Another table has the name now, and replaces those rows if you add or copy it."
	}
	c.add(d, id)
}

func (c *comparison) replicaOf(name fsm.TableRef) catalog.Replica {
	if c.Sink == nil {
		return catalog.Replica{}
	}
	return c.Sink.Replica(name)
}

// outsiderOf returns the source's table that an outsider stands for, or nil.
func (c *comparison) outsiderOf(o *weirv1.Outsider) *catalog.Table {
	if o.GetSourceId() == 0 {
		return c.source.ByName[refOf(o.GetTable())]
	}
	return c.source.ByID[fsm.SourceID(o.GetSourceId())]
}

// checkOutsiders returns the standings of the source's tables that are outsiders.
func (c *comparison) checkOutsiders() map[*catalog.Table]fsm.Standing {
	standings := map[*catalog.Table]fsm.Standing{}
	for _, o := range c.request.GetOutsiders() {
		t, standing := c.outsiderOf(o), fsm.Standing(o.GetStanding())
		switch {
		case t == nil || (c.known[t] != nil && o.GetSourceId() == 0):
			c.record(fsm.SourceID(o.GetSourceId()), refOf(o.GetTable()), 0)
			continue
		case c.known[t] != nil: // the user has added it, and binding it removes the outsider
			continue
		case c.isMoot(o, t):
			c.record(t.ID, t.Name, 0)
			continue
		case o.GetSourceId() == 0, standing.AwaitsUser() && refOf(o.GetTable()) != t.Name:
			c.record(t.ID, t.Name, standing)
		case standing == fsm.Evicted && !c.selection(t.Name).InScope:
			c.record(t.ID, t.Name, 0)
		case standing.IsEvicted():
			c.join(t)
		}
		standings[t] = standing
		if standing.AwaitsUser() {
			c.askUser(t, standing)
		}
	}
	return standings
}

// isMoot reports whether the user need no longer decide about an outsider, which is the source's table t.
func (c *comparison) isMoot(o *weirv1.Outsider, t *catalog.Table) bool {
	standing := fsm.Standing(o.GetStanding())
	if !standing.AwaitsUser() || c.selection(t.Name).InScope || c.missingParts[t] != nil {
		return false
	}
	return standing == fsm.Undecided || refOf(o.GetTable()) != t.Name
}

// record has the changefeed store a table's standing.
func (c *comparison) record(id fsm.SourceID, name fsm.TableRef, standing fsm.Standing) {
	c.add(&weirv1.CatalogDifference{
		Action: weirv1.CatalogAction_CATALOG_ACTION_RECORD, Table: protoOf(name), Standing: uint32(standing),
	}, id, standing)
}

func (c *comparison) join(t *catalog.Table) {
	c.add(&weirv1.CatalogDifference{
		Action: weirv1.CatalogAction_CATALOG_ACTION_JOIN, Table: protoOf(t.Name), Reason: inspection.ReasonNotReplicated,
		Detail:   "the table is selected, but the changefeed has missed its creation or its new name",
		NextStep: "Add it with the command below.", Command: c.command("add", t.Name),
	}, t.ID)
}

func (c *comparison) askUser(t *catalog.Table, standing fsm.Standing) {
	d := &weirv1.CatalogDifference{
		Action: weirv1.CatalogAction_CATALOG_ACTION_REPORT, Table: protoOf(t.Name), Reason: inspection.ReasonNotReplicated,
		Detail:   "the table is within the changefeed's scope, and nothing shows whether it was missed or left out",
		NextStep: "Add it with the command below, or leave it out with: " + c.command("drop", t.Name), Command: c.command("add", t.Name),
	}
	if parent := c.missingParts[t]; parent != nil {
		d.Detail = "it is a part of " + parent.Name.String() + ", which therefore lacks its rows at the sink"
	} else if standing == fsm.Successor {
		d.Detail, d.Unselected = "a table that was not selected has taken this name from a replicated one", true
	}
	c.add(d, t.ID)
}

// cause says why a table within the scope is not replicated.
type cause uint8

const (
	missed     cause = iota + 1
	ignored          // new tables do not join
	dropped          // by the user, from the changefeed
	unselected       // when the changefeed was created
	unexplained
)

// explain judges a table that is within the scope, and is neither replicated nor an outsider. Until the changefeed has been surveyed, the
// cluster does not know which tables the user has left out, so the databases must show it. A table that the user has dropped is still
// registered at the sink. One that the user did not name at the start is older than the changefeed.
func (c *comparison) explain(t *catalog.Table) cause {
	selection, include := c.selection(t.Name), c.request.GetPatterns().GetInclude()
	// A changefeed that has only names accepts every new table. It has no pattern, or *.* if it also excludes tables.
	onlyNames := len(include) == 0 || (slices.Contains(include, "*.*") && feeduri.ExcludesTables(c.task.GetSource()))
	switch surveyed := c.request.GetSurveyed() && c.byID(); {
	case !selection.Joins || !feeduri.AnnouncesTables(c.task.GetSource()):
		return ignored
	case surveyed && selection.ByPattern:
		return missed
	case surveyed: // it has a name that the user gave, and may be an old table that was renamed
		return unexplained
	case c.replicaOf(t.Name).Claimed && !c.names[t.Name]:
		return dropped
	case onlyNames && t.ID <= c.source.LastOld:
		return unselected
	default:
		return unexplained
	}
}

func (c *comparison) checkUnknown(t *catalog.Table) {
	switch c.explain(t) {
	case missed:
		c.join(t)
	case unexplained:
		c.record(t.ID, t.Name, fsm.Undecided)
	case ignored, dropped, unselected:
		c.record(t.ID, t.Name, fsm.LeftOut)
	}
}

// Missed is what a changefeed finds at its source after it has lost WAL.
type Missed struct {
	Origin string
	// Tables would have joined. Dropped and Unselected are within the scope too, but the user has left them out.
	Tables, Dropped, Unselected []fsm.TableRef
}

// FindMissed compares only the first two lists, for a changefeed that is stopped. A table that is bound under another name is
// not missed, because a later reconciliation reports it. followed has the new names of the renamed tables that are not bound.
func FindMissed(ctx context.Context, task *weirv1.Task, databases Databases, followed map[fsm.TableRef]bool) (*Missed, error) {
	c, err := read(ctx, task, databases, false)
	if err != nil {
		return nil, err
	}
	found, outsiders := &Missed{Origin: c.source.Origin}, map[*catalog.Table]bool{}
	for _, o := range c.request.GetOutsiders() {
		outsiders[c.outsiderOf(o)] = c.byID() && fsm.Standing(o.GetStanding()) != fsm.Undecided
	}
	byName := func(a, b *catalog.Table) int { return strings.Compare(a.Name.String(), b.Name.String()) }
	for _, t := range slices.SortedFunc(slices.Values(c.source.Tables), byName) {
		if c.known[t] != nil || t.Partitioned || c.names[t.Name] || (!c.selection(t.Name).Joins && !followed[t.Name]) {
			continue
		}
		switch why := c.explain(t); {
		case followed[t.Name] && !c.replicaOf(t.Name).Claimed:
			found.Tables = append(found.Tables, t.Name)
		case why == dropped || (outsiders[t] && c.replicaOf(t.Name).Claimed):
			found.Dropped = append(found.Dropped, t.Name)
		case why == unselected || outsiders[t]:
			found.Unselected = append(found.Unselected, t.Name)
		case why == unexplained && c.request.GetSurveyed() && c.byID(): // a reconciliation will ask the user
		default:
			found.Tables = append(found.Tables, t.Name)
		}
	}
	return found, nil
}
