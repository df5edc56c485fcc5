package reconcile

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Comparing a table with its replica takes several queries, so it is done only when one of them has changed. The leader keeps a digest of
// both versions for each table that was found in order, and sends it with the next task.

// digest identifies the state of a table and of its replica.
func (c *comparison) digest(t *catalog.Table) uint64 {
	return catalog.Hash(t.Version, t.File, c.replicaOf(refOf(c.known[t].GetTable())))
}

// canCopy reports whether Weir may copy a table again by itself.
func (c *comparison) canCopy() bool {
	return c.source.Pgoutput && !feeduri.AltersSinkByHand(c.task.GetSource())
}

func (c *comparison) compareReplicas(ctx context.Context) error {
	for _, t := range c.source.Tables {
		k := c.known[t]
		if k == nil {
			continue
		}
		check := tableCheck{comparison: c, table: t, known: k, name: refOf(k.GetTable()), stamp: proto.CloneOf(k.GetStamp())}
		if err := check.run(ctx); err != nil {
			return err
		}
	}
	if c.Sink == nil {
		return nil
	}
	leftovers, err := c.Sink.Leftovers(ctx, c.source, c.names)
	for _, l := range leftovers {
		c.add(&weirv1.CatalogDifference{
			Action: weirv1.CatalogAction_CATALOG_ACTION_REPORT, Table: protoOf(l.Table), Reason: inspection.ReasonLeftOver, Detail: l.Detail,
			NextStep: "Run the statement below at the sink, after removing what depends on the table.", Statement: l.Statement,
			Unselected: l.Unselected,
		}, 0)
	}
	return err
}

// tableCheck compares one table with its replica, and with its stamp.
type tableCheck struct {
	*comparison
	table   *catalog.Table
	known   *weirv1.KnownTable
	name    fsm.TableRef // in the changefeed
	replica catalog.Replica
	// stamp becomes the table's next stamp. It is nil if the cluster stores none.
	stamp *weirv1.TableStamp
	// differs is set once a difference has been added, and unfinished if the table has to be checked again for another reason.
	differs, unfinished bool
	// rebuilt is set while a new file at the source is unexplained. The stamp keeps the old one meanwhile.
	rebuilt bool
}

func (t *tableCheck) run(ctx context.Context) error {
	t.replica = t.replicaOf(t.name)
	if t.stamp != nil {
		t.checkSpelling(ctx)
	}
	if t.table.Republished && t.known.GetStamp().GetFile() != 0 {
		t.evidence(ctx, weirv1.CatalogAction_CATALOG_ACTION_COPY, "it was out of the changefeed's publication for a while")
	}
	if t.stamp != nil && t.table.Details != nil {
		t.checkUnlogged(ctx)
	}
	update := &weirv1.KnownTable{Id: t.known.GetId(), Stamp: t.stamp, Checked: t.known.GetChecked()}
	if t.table.Details != nil {
		if err := t.compareDefinition(ctx); err != nil {
			return err
		}
		update.Checked = t.digest(t.table)
	}
	if t.stamp != nil && t.Sink == nil {
		t.checkIncarnation()
	} else if t.stamp != nil {
		t.checkIdentity(ctx)
	}
	update.InOrder = t.table.Details != nil && !t.differs && !t.replica.Incomplete
	t.checkBlindSpots()
	if t.differs || t.unfinished || t.rebuilt {
		update.Checked = 0
	}
	if t.table.Details != nil || update.GetChecked() == 0 || !proto.Equal(t.stamp, t.known.GetStamp()) {
		t.result.Updates = append(t.result.Updates, update)
	}
	return nil
}

// checkBlindSpots reports what the check rejects in a new table, because it lets a replica differ without any evidence. The rows need
// not be wrong, so it degrades health, but fails neither a wait nor a verification.
func (t *tableCheck) checkBlindSpots() {
	report := func(reason, detail, nextStep, command string) {
		d := t.difference(weirv1.CatalogAction_CATALOG_ACTION_REPORT, reason, detail)
		d.NextStep, d.Command, d.Certain, d.Unselected = nextStep, command, true, true
	}
	switch {
	case t.differs, t.replica.Incomplete:
	case t.replica.HidesTriggers:
		report(replica.ReasonDenied, "the sink's account lacks the privilege TRIGGER, so a trigger could change the replica unnoticed",
			"Run the GRANT that the command below prints, and then verify the changefeed.", "weir changefeed check "+shellword.Quote(t.task.GetChangefeed()))
	case t.table.Details != nil && t.table.Details.NamesObjects:
		report(preflight.ReasonUndetected, "it has a column of type regclass or a similar one, whose replica misses the rename of an object",
			"Change the column's type to text, or drop the table from the changefeed with the command below.", t.command("drop", t.name))
	}
}

// difference adds one that a new copy would remove.
func (t *tableCheck) difference(action weirv1.CatalogAction, reason, detail string) *weirv1.CatalogDifference {
	d := &weirv1.CatalogDifference{
		Action: action, TableId: t.known.GetId(), Table: t.known.GetTable(), Reason: reason, Detail: detail,
		NextStep: "Copy the table again with the command below.", Command: t.command("copy", t.name),
	}
	if !t.source.Pgoutput {
		d.NextStep, d.Command = "Drop the table from the changefeed with the command below, drop its replica, and add it again.", t.command("drop", t.name)
	}
	t.differs = true
	var recordedAt uint64
	if t.table.Details != nil { // after another request, the table waits for another barrier
		recordedAt = t.table.Details.RecordedAt
	}
	t.add(d, t.table.ID, t.table.Version, recordedAt)
	return d
}

// evidence adds a sign that the replica's rows are wrong. The next snapshot would no longer show it, and lag cannot explain it. If Weir
// may not copy the table, the user may have made the same change at the sink, so its rows decide.
func (t *tableCheck) evidence(ctx context.Context, action weirv1.CatalogAction, detail string) {
	if t.differs {
		return
	}
	if t.Sink == nil {
		t.markUnverifiable(detail)
		return
	}
	if !t.canCopy() {
		if sample, _ := t.Probe(ctx, t.name); sample.Missing+sample.Changed == 0 {
			return
		}
		action = weirv1.CatalogAction_CATALOG_ACTION_MARK
	}
	t.difference(action, inspection.ReasonDiffers, detail).Certain = true
}

// checkSpelling finds a respelled type whose barrier has not covered the table.
func (t *tableCheck) checkSpelling(ctx context.Context) {
	start, known := t.known.GetStart().GetTs(), t.stamp.GetSpelling()
	for _, r := range t.table.Respellings {
		t.stamp.Spelling = max(t.stamp.GetSpelling(), r.Version)
		covered := (r.LoggedAt > start && t.source.Pgoutput) || (r.SettledAt != 0 && r.SettledAt < start)
		if r.Version > known && !covered {
			t.evidence(ctx, weirv1.CatalogAction_CATALOG_ACTION_RESPELL, "a type of its columns has changed, so its rows may have an old spelling")
		}
	}
}

// checkUnlogged looks for a change that has bypassed the event triggers.
func (t *tableCheck) checkUnlogged(ctx context.Context) {
	d, old := t.table.Details, t.known.GetStamp()
	t.stamp.File, t.stamp.Unlogged, t.stamp.Filled = t.table.File, d.Unlogged, d.Filled
	isFirst := old.GetFile() == 0
	newFile := t.table.File != old.GetFile() && t.table.File != uint32(t.table.ID)
	vacuumed := d.OnlyAfterRebuild && (isFirst || old.GetFilled())
	switch {
	case newFile && d.MayRewrite && !vacuumed:
		t.evidence(ctx, weirv1.CatalogAction_CATALOG_ACTION_COPY, rewrittenCause)
	// A logged change after one that was not is computed from an outdated definition, so the return to zero needs a copy too.
	case d.Unlogged != old.GetUnlogged() && (!isFirst || d.Altered), d.DroppedUnlogged && t.source.HasTriggers:
		t.evidence(ctx, weirv1.CatalogAction_CATALOG_ACTION_COPY, "it was altered at the source without a logged schema change")
	case newFile:
		t.checkRebuild()
	}
}

// checkRebuild examines a new file from a transaction that has logged a change of the table. The event triggers may have been off for
// another of its commands. Unless the barrier of that change has accounted for a rewrite, the rows are in doubt.
func (t *tableCheck) checkRebuild() {
	at := t.table.Details.RebuiltAt
	switch {
	case at <= max(t.task.GetStart().GetTs(), t.known.GetStart().GetTs(), t.replica.RewrittenAt):
	case t.Sink == nil && t.known.GetStamp().GetFile() != 0:
		t.markUnverifiable(rewrittenCause)
	case t.replica.Identified:
		t.stamp.File, t.rebuilt = t.known.GetStamp().GetFile(), true
		if t.replica.AlteredAt >= at {
			t.replica.Doubt = catalog.Hash(t.replica.Doubt, t.table.File)
		}
	}
}

func (t *tableCheck) compareDefinition(ctx context.Context) error {
	repair := weirv1.CatalogAction_CATALOG_ACTION_REPORT
	if t.canCopy() {
		repair = weirv1.CatalogAction_CATALOG_ACTION_COPY
	}
	definition := t.table.Details.Definition
	awaitsBarrier := t.replica.GapReason == dispatcher.ReasonCopyDeferred || t.replica.GapReason == dispatcher.ReasonUnknownTable
	switch {
	case t.differs || t.table.Name != t.name:
		t.unfinished = true
	case awaitsBarrier && definition != nil && t.source.Pgoutput && feeduri.AnnouncesTables(t.task.GetSource()):
		t.difference(repair, t.replica.GapReason, "it waits for a schema change that was not logged")
	case t.replica.Incomplete || definition == nil || !t.replica.Claimed: // its dispatcher reports that
	case !t.replica.Exists && t.replica.Written:
		t.difference(repair, taskreason.Mismatch, "its replica has been dropped at the sink")
	case t.replica.Exists:
		mismatch, err := t.Sink.Compare(ctx, t.name, t.comparable(definition))
		if mismatch != nil && err == nil {
			t.addMismatch(mismatch)
		}
		return err
	}
	return nil
}

// comparable returns what a replica must have of a definition. wal2json names types in another way, and builds no trees.
func (t *tableCheck) comparable(definition *schema.Table) *schema.Table {
	if t.source.Pgoutput {
		return definition
	}
	names := schema.Table{Key: definition.Key, Columns: slices.Clone(definition.Columns)}
	for i := range names.Columns {
		names.Columns[i].Type = ""
	}
	return &names
}

// addMismatch repairs only links by itself. A copy would alter a table that the user may have created, or changed on purpose.
func (t *tableCheck) addMismatch(m *catalog.Mismatch) {
	action := weirv1.CatalogAction_CATALOG_ACTION_REPORT
	switch {
	case !t.canCopy() || m.Statement != "":
	case m.OnlyLinks:
		action = weirv1.CatalogAction_CATALOG_ACTION_LINK
	case !feeduri.AnnouncesTables(t.task.GetSource()): // with ddl=recopy, that is how schema changes are applied
		action = weirv1.CatalogAction_CATALOG_ACTION_COPY
	}
	d := t.difference(action, taskreason.Mismatch, "its replica does not match it: "+m.Detail)
	if m.Statement != "" {
		d.NextStep, d.Command, d.Statement = "Run the statement below at the sink.", "", m.Statement
	}
}
