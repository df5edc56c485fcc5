package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Someone may drop or alter the anchor, the publication or the event triggers while a changefeed exists. Readers would
// notice that late or never. They check these objects only when they start, a running stream uses neither the anchor nor
// the event triggers, and pgoutput silently follows an altered publication. A paused changefeed has no readers at all.
//
// The leader therefore has an agent inspect each source database every few seconds, and derives the changefeeds' health
// from the findings. An inspection also has side effects, which restore.go, withheld.go, idleanchor.go and inspect_failover.go
// explain.

// Inspect checks the anchor, the publication and the event triggers of each requested changefeed, all in one source
// database and over one connection. It also advances idle anchors, and requests new copies of tables whose changes an
// altered publication has withheld. Before each such change it calls confirm, which must not be nil.
//
// Inspect serves the tasks of weir agent, and its types are not a stable API.
func Inspect(ctx context.Context, uri string, requests []inspection.Request, confirm Confirm) (reports []inspection.Report, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	err = loc.withConn(ctx, "inspect the changefeeds' objects", func(conn *pgconn.PgConn) error {
		inspectors := make([]inspector, len(requests))
		for i := range requests {
			own, err := parseURI(requests[i].Source)
			if err != nil {
				return err
			}
			inspectors[i] = inspector{Request: &requests[i], loc: &own, conn: conn, confirm: confirm}
			if err := inspectors[i].inspect(ctx); err != nil {
				return err
			}
			reports = append(reports, inspectors[i].report)
		}
		return advanceIdleAnchors(ctx, conn, inspectors)
	})
	return reports, err
}

// inspector builds the report for one changefeed.
type inspector struct {
	*inspection.Request
	loc     *location
	conn    *pgconn.PgConn
	confirm Confirm

	report inspection.Report
	// note is the publication's comment. It is zero unless the changefeed reads pgoutput and its publication is intact.
	note publicationNote
}

// inspect runs every check, those with the most important findings first.
func (in *inspector) inspect(ctx context.Context) error {
	slot, exists, err := findSlot(ctx, in.conn, in.Slot)
	if err != nil {
		return err
	}
	in.report = inspection.Report{Slot: in.Slot, WALStatus: inspection.SlotMissing}
	if exists {
		in.report.WALStatus, in.report.Anchor, in.report.RetainedBytes = slot.Status, slot.Confirmed.TS, slot.RetainedBytes
	}
	if slot.limited {
		in.report.SafeBytes = new(slot.safeBytes)
	}
	if err := in.recordIncarnation(ctx); err != nil {
		return err
	}
	plugin, err := in.plugin(ctx, &slot)
	if err != nil {
		return err
	}
	if plugin == "" && in.Running && in.Watermark.Stage == fsm.StageNone {
		return nil // a changefeed that begins with a copy gets a missing anchor from its first dispatcher
	}
	if plugin == pgoutput {
		if err := in.checkPublication(ctx); err != nil {
			return err
		}
	}
	in.checkSlot(ctx)
	if plugin != "" {
		if err := in.checkTriggers(ctx, plugin); err != nil {
			return err
		}
	}
	in.checkRetention()
	if in.note.Format == 0 {
		return nil
	}
	if err := in.checkReaders(ctx); err != nil {
		return err
	}
	return in.enableFailover(ctx)
}

func (in *inspector) add(f concern.Concern) { in.report.Findings = append(in.report.Findings, f) }

// plugin returns the plug-in that the changefeed reads, or "" if it has no slot at all. The anchor alone does not tell,
// because a changefeed that has migrated to pgoutput keeps its wal2json anchor. The publication's comment records the
// migration, but the publication may be the damaged object, so the plug-in of the temporary slots counts as evidence too.
func (in *inspector) plugin(ctx context.Context, anchor *Slot) (string, error) {
	if anchor.plugin == pgoutput {
		return pgoutput, nil
	}
	rows, err := queryParams(ctx, in.conn, `SELECT plugin::text FROM pg_replication_slots
			WHERE database = current_database() AND temporary AND left(slot_name, -8) = $1 || '_'
		UNION SELECT 'pgoutput' FROM pg_publication WHERE pubname::text = $1 AND obj_description(oid, 'pg_publication') LIKE '%"from":%'
		ORDER BY 1`, in.Slot)
	if err != nil || len(rows) == 0 {
		return anchor.plugin, err
	}
	return rows[0].at(0), nil // pgoutput sorts before wal2json
}

func (in *inspector) checkSlot(ctx context.Context) {
	var how string
	switch r := &in.report; {
	case r.WALStatus == inspection.SlotMissing:
		how = "no longer exists"
	case r.WALStatus == slotLost:
		how = invalidation(ctx, in.conn, in.Slot)
	case min(in.KnownAnchor, r.Anchor) > in.Watermark.TS:
		how = fmt.Sprintf("was advanced or replaced, and begins at %d, after the watermark %v", r.Anchor, in.Watermark)
	default:
		return
	}
	in.add(concern.Concern{Reason: ReasonSlotLost, NeedsAction: true, NextStep: inspection.NewCopyStep, Detail: fmt.Sprintf(
		"in the %s, replication slot %s %s, so the changefeed's dispatchers cannot start again", in.loc.describe(), in.Slot, how)})
}

// checkRetention warns before the retained WAL gets the slot invalidated or fills the source's disk.
func (in *inspector) checkRetention() {
	r := &in.report
	retains := fmt.Sprintf("the %s retains %d MiB of WAL for replication slot %s", in.loc.describe(), r.RetainedBytes>>20, in.Slot)
	catchUp := "Resume the changefeed"
	release := "Resume the changefeed, or remove it."
	if in.Running {
		catchUp = "Resolve the changefeed's other concerns and end long transactions at the source"
		release = catchUp + ". By default, the WAL is released one to two minutes after the changefeed has caught up."
	}
	switch {
	case r.WALStatus == "unreserved":
		in.add(concern.Concern{
			Reason: inspection.ReasonSlotAtRisk, NeedsAction: true,
			Detail:   retains + ". That exceeds max_slot_wal_keep_size, so the next checkpoint invalidates the slot",
			NextStep: "Raise max_slot_wal_keep_size at the source at once. " + catchUp + ".",
		})
	case r.SafeBytes != nil && *r.SafeBytes < r.RetainedBytes:
		in.add(concern.Concern{
			Reason:   inspection.ReasonSlotAtRisk,
			Detail:   fmt.Sprintf("%s, and invalidates the slot after another %d MiB", retains, *r.SafeBytes>>20),
			NextStep: catchUp + ", or raise max_slot_wal_keep_size at the source.",
		})
	case r.SafeBytes == nil && r.WALStatus == "extended":
		in.add(concern.Concern{
			Reason:   inspection.ReasonWALRetained,
			Detail:   retains + ". That exceeds max_wal_size, and no limit keeps the WAL from filling the disk",
			NextStep: release + " Set max_slot_wal_keep_size to protect the source.",
		})
	}
}

func (in *inspector) checkTriggers(ctx context.Context, plugin string) error {
	err := in.loc.checkTrigger(ctx, in.conn, plugin)
	if err == nil {
		return in.checkRelease(ctx)
	}
	stop, rejected := errors.AsType[*dispatcher.StopError](err)
	if !rejected {
		return err
	}
	in.add(concern.Concern{
		Reason: stop.Reason, NeedsAction: true, Detail: preflight.FromStop(stop).Detail,
		NextStep: "Install the event triggers again as an administrator.",
		Command:  "weir source install " + shellword.Quote(in.Source),
	})
	return nil
}

// checkRelease warns if the event triggers are those of release 0.2.0 or 0.1.0. The changefeed streams rows with them, and
// stops at their first message.
func (in *inspector) checkRelease(ctx context.Context) error {
	installed, err := readInstallation(ctx, in.conn)
	if err != nil {
		return err
	}
	if !installed.isOutdated() {
		// Starting a stream does this too, but a paused changefeed starts none.
		return recoverChanges(ctx, in.conn)
	}
	in.add(concern.Concern{
		Reason: ReasonInstallOutdated,
		Detail: in.loc.describe() + " has the event triggers of an earlier release, so the next schema change will stop the " +
			"changefeed. They can also make the application's DDL fail",
		NextStep: "Upgrade all agents. Then install the event triggers again as an administrator; the changefeed can keep running.",
		Command:  "weir source install " + shellword.Quote(in.Source),
	})
	return nil
}

func (in *inspector) checkPublication(ctx context.Context) error {
	note, err := in.loc.checkPublication(ctx, in.conn, in.Slot)
	stop, rejected := errors.AsType[*dispatcher.StopError](err)
	if rejected {
		in.add(concern.Concern{Reason: stop.Reason, NeedsAction: true, Detail: preflight.FromStop(stop).Detail, NextStep: inspection.NewCopyStep})
	}
	switch {
	case rejected && stop.Reason == ReasonPublicationLost:
		return in.recordAllWithheld(ctx)
	case rejected:
		return nil
	case err != nil:
		return err
	default:
		in.note = note
		return in.checkMembers(ctx)
	}
}

// membersQuery lists a publication's tables, and whether it withholds some of their changes: by a row filter, by a column list,
// or by publishing them under the name of a partitioned table. Row filters and column lists exist from version 15 on.
func membersQuery(version int) string {
	filtered := "false"
	if version >= 15 {
		filtered = "prqual IS NOT NULL OR prattrs IS NOT NULL"
	}
	return `SELECT nspname, relname, ` + filtered + ` OR (pubviaroot AND relispartition)
		FROM pg_publication p JOIN pg_publication_rel r ON prpubid = p.oid JOIN pg_class c ON c.oid = prrelid
		JOIN pg_namespace n ON n.oid = relnamespace WHERE pubname::text = $1 ORDER BY 1, 2`
}

func (in *inspector) checkMembers(ctx context.Context) error {
	rows, err := queryParams(ctx, in.conn, membersQuery(serverVersion(in.conn)), in.Slot)
	if err != nil {
		return err
	}
	var restricted, delivered, unpublished []fsm.TableRef
	members := make(map[fsm.TableRef]bool, len(rows))
	for _, row := range rows {
		name := fsm.TableRef{Schema: row.at(0), Name: row.at(1)}
		members[name] = true
		if row.at(2) == "t" {
			restricted = append(restricted, name)
		} else {
			delivered = append(delivered, name)
		}
	}
	for _, table := range in.Streaming {
		if name := dispatcher.TableName(table).Ref(); !members[name] {
			unpublished = append(unpublished, name)
		}
	}
	installed, err := readTriggers(ctx, in.conn)
	if err != nil {
		return err
	}
	removed, err := in.removedTables(ctx, unpublished, installed.catalog)
	if err != nil {
		return err
	}
	in.reportMembers(restricted, removed)
	// Restricted tables need no record if the event triggers are installed. ALTER PUBLICATION lifts a restriction by
	// dropping the table from the publication, and the triggers then cause a new copy.
	if installed.catalog {
		restricted = nil
	}
	return in.repairWithheld(ctx, slices.Concat(restricted, removed), delivered)
}

func (in *inspector) reportMembers(restricted, removed []fsm.TableRef) {
	publication := "in the " + in.loc.describe() + ", publication " + in.Slot
	if len(restricted) > 0 {
		in.add(concern.Concern{
			Reason: inspection.ReasonPublicationAltered, NeedsAction: true,
			Detail: publication + " has a row filter, a column list or publish_via_partition_root for " + someTables(restricted) +
				", so changes are missing at the sink",
			NextStep: fmt.Sprintf("Turn publish_via_partition_root off if it is on. For each table, run ALTER PUBLICATION %s DROP TABLE "+
				"and then ADD TABLE ONLY. Weir then copies the table again.", in.Slot),
		})
	}
	if len(removed) > 0 {
		in.add(concern.Concern{
			Reason: inspection.ReasonPublicationAltered, NeedsAction: true,
			Detail:   publication + " no longer has " + someTables(removed) + ", so changes are missing at the sink",
			NextStep: fmt.Sprintf("For each table, run ALTER PUBLICATION %s ADD TABLE ONLY. Weir then copies the table again.", in.Slot),
		})
	}
}

// maxNamedTables bounds the tables that a finding names.
const maxNamedTables = 10

// removedTables is given the replicated tables that the publication lacks, and returns those that were removed from it
// without a trace in the stream. The others need no finding, because a barrier is on its way to their dispatchers: they
// were dropped, renamed or replaced, or the event triggers have logged their removal.
func (in *inspector) removedTables(ctx context.Context, unpublished []fsm.TableRef, catalog bool) (removed []fsm.TableRef, err error) {
	for i, name := range unpublished {
		// Checking thousands of tables would outlast the task. Assume that the rest were removed, which at worst causes a
		// needless copy.
		if len(removed) > maxNamedTables {
			return append(removed, unpublished[i:]...), nil
		}
		t, err := readLiveTable(ctx, in.conn, name, in.Slot, catalog)
		if err != nil {
			return nil, err
		}
		if t != nil && !t.published && t.changedAt <= in.Watermark.TS {
			removed = append(removed, name)
		}
	}
	return removed, nil
}

func someTables(tables []fsm.TableRef) string {
	names := make([]string, 0, maxNamedTables)
	for _, name := range tables[:min(len(tables), maxNamedTables)] {
		names = append(names, name.String())
	}
	text := strings.Join(names, ", ")
	if len(tables) > maxNamedTables {
		text += " and other tables"
	}
	return text
}
