package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// pgoutput sends one sequence of messages for all tables of a changefeed. A dispatcher needs the transactions of just one
// span, with each schema change of its table as a barrier between the right rows. trackedReader does this conversion. It is
// called tracked because its sink records which key ranges are incomplete (see [dispatcher.ReplicaWriter]), so it can copy a
// span in pages, and can skip a table without stopping the changefeed.
//
// When it opens, the span's gaps select one of three modes:
//
//   - A gap has a reason: the span is skipped. The reader delivers barriers and progress, but no rows.
//   - There are other gaps: the reader copies them (pages.go), and then streams.
//   - There is no gap: the reader streams.
//
// For each transaction in the stream:
//
//  1. Schema changes of all tables are folded into one migration (migration.go).
//  2. Rows of the reader's table are spooled without being decoded: in r.before until the table's first schema change, and
//     in r.after from then on. Nothing is delivered yet, because a later statement may truncate the table or force a copy.
//  3. At the commit, a transaction that has not altered the table becomes one delivery at its ts.
//  4. A transaction that has altered it becomes up to three: the rows of r.before at ts-1, the barrier at ts-1, and the
//     rows of r.after at ts. The last is left out if the barrier starts a copy, which will contain those rows.
//
// The invariants are:
//
//   - Every change of the span up to r.read has been delivered, is in r.ready or r.lookups, or is covered by the sink or a
//     gap. r.read advances only between transactions, so the reader can switch to another stream at any message, and read
//     the open transaction again.
//   - Schema changes are delivered from spec.Start on, but rows only after spec.Written, which the sink has already.
//   - Rows are never written under a definition that they may not fit. If the stream contradicts the known definition, the
//     reader returns a [dispatcher.TableError], and the table is skipped or copied again. With ddl=false the user has taken
//     over that duty.
//
// Taking the definition from the catalog whenever rows arrive would be simpler, but wrong: the catalog is at the end of the
// WAL, and the reader may be several schema changes behind.

// trackedReader delivers one span from pgoutput, or for the trigger the schema changes of all tables; see
// [dispatcher.Reader].
type trackedReader struct {
	readerBase

	spec   dispatcher.SourceSpec
	access *tableAccess
	copy   *pagedCopy // nil unless gaps remain
	// wantsRows is false for the trigger and for a skipped span.
	wantsRows bool
	// mustSendDefinition is set if the first delivery must be the table's definition; see queueDefinition.
	mustSendDefinition bool

	// oid is that of the reader's table, whatever names it has in the stream. It is zero until a table has had the reader's name.
	oid uint32
	// table is the table's definition, or nil if it is unknown. If tableIsExact is set, it is the definition at the
	// reader's position. Otherwise it comes from the catalog, and a schema change between the reader's position and the
	// catalog is still ahead.
	table        *table
	tableIsExact bool
	shapes       map[*pglogrepl.RelationMessage]*rowShape // a cache, valid until table changes

	// The open transaction: its schema changes, and the table's rows before and after its barrier.
	migration     migration
	before, after spool
	repair        *rowRepair // nil unless the transaction requests one

	read               fsm.Position // everything up to it is delivered or ready
	delivered          fsm.Position
	timeMS             int64 // of the newest commit
	undeliveredCommits int   // commits since the last delivery
	ready              []dispatcher.Transaction
	next               int         // index of the first undelivered transaction in ready
	lookups            lookupBatch // transactions that come after those in ready
	err                error       // returned once ready is empty

	// unreplicated is a delivery whose wait for the standbys was interrupted.
	unreplicated *dispatcher.Transaction

	// sawCommit is set if the reader has passed a commit since it last waited, and sawOwn if it has passed a row of its
	// table or any schema change. They decide whether it may sleep; see idle.go.
	sawCommit, sawOwn bool
}

var (
	_ dispatcher.Releaser    = (*trackedReader)(nil)
	_ dispatcher.TableReader = (*trackedReader)(nil)
)

// progressEvery is the number of consecutive transactions without changes for the span after which progress is delivered.
const progressEvery = 1000

func (s *Source) openTracked(
	ctx context.Context, conn *pgconn.PgConn, loc *location, spec dispatcher.SourceSpec, slot *Slot,
) (dispatcher.Reader, error) {
	u := s.acquireUpstream(*loc, slot.Name, pgoutput)
	timeline, _ := spec.Timeline.(*placementTimeline)
	installed, err := s.checkTriggersSince(ctx, conn, u, s.startOf(timeline))
	if !installed.catalog { // nothing would tell the cluster that another table has taken the name
		spec.SourceID = 0
	}
	var now *liveTable
	var oid uint32
	if err == nil && !spec.Trigger {
		now, oid, err = identifyTable(ctx, conn, &spec, slot.Name, installed.catalog)
	}
	if err != nil {
		s.releaseUpstream(u)
		return nil, err
	}
	r := &trackedReader{
		source: s, upstream: u, timeline: timeline, spec: spec, oid: oid,
		access: &tableAccess{upstream: u, name: spec.Table.Ref(), oid: uint32(spec.SourceID), catalog: installed.catalog},
		read:   spec.Start, delivered: spec.Start, before: spool{dir: s.cfg.SpoolDir}, after: spool{dir: s.cfg.SpoolDir},
	}
	r.access.timeline = r.timeline
	u.standbys.unsupported.Store(serverVersion(conn) < failoverVersion)
	var base uint64
	if needsInitialCopy(&spec) {
		// The anchor may be newer than the start of the copy. The first position that the sink stores must not be before
		// the anchor, or a restart from that position would find its WAL missing.
		r.read = changelog.RowsAt(max(spec.Start.TS, copyFrom(slot.Confirmed.TS).TS))
		if r.read.TS > spec.Start.TS {
			base = r.read.TS
		}
	}
	if !spec.Trigger {
		r.begin(now, base)
	}
	if err := r.refuseMoney(ctx, conn); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// identifyTable returns the oid of a reader's table, and its current state unless it has lost the reader's name. If the cluster does not
// know the oid, the table is the one that had the name at the reader's start.
func identifyTable(
	ctx context.Context, conn *pgconn.PgConn, spec *dispatcher.SourceSpec, publication string, catalog bool,
) (now *liveTable, oid uint32, err error) {
	now, err = readLiveTable(ctx, conn, spec.Table.Ref(), publication, catalog)
	oid = uint32(spec.SourceID)
	if err == nil && oid == 0 && catalog && (now == nil || now.changedAt > spec.Start.TS) {
		oid, err = recordedHolder(ctx, conn, spec.Table.Ref(), spec.Start.TS)
	}
	switch {
	case err != nil || now == nil || (oid != 0 && oid != now.OID):
		return nil, oid, err
	default:
		return now, now.OID, nil
	}
}

// begin decides whether the span is skipped, copied or streamed. now is the table's current state, or nil if it does not
// exist. base is for [pageCursor].
func (r *trackedReader) begin(now *liveTable, base uint64) {
	at := max(r.read.TS, r.spec.Written.TS)
	r.missing.Store(now == nil && r.spec.SourceID == 0) // one that has existed is renamed or dropped by a barrier
	if now != nil {
		r.table, r.tableIsExact = &now.table, now.changedAt <= r.read.TS
	}
	skip := dispatcher.SkipOf(r.spec.Tracked.Gaps)
	r.wantsRows = skip == nil
	switch {
	case skip != nil:
		// the first span requests the copy for the whole table
		if skip.Reason == dispatcher.ReasonCopyNeeded && r.spec.Span.Start == "" {
			r.err = copyNeeded(r.access.name, "has an earlier replica at the sink")
		}
	case len(r.spec.Tracked.Gaps) > 0:
		r.copy = &pagedCopy{access: r.access, gaps: slices.Clone(r.spec.Tracked.Gaps), at: at, base: base}
	case now == nil || now.changedAt > at: // the table was dropped or altered, so the barrier of that change decides
	case now.checkPublished() != nil:
		r.err = skipAt(now.checkPublished())
	case !now.published:
		r.err = copyNeeded(r.access.name, "is not in the changefeed's publication")
	default:
		r.mustSendDefinition = len(now.Parents) > 0 || now.hasGeneratedColumns()
	}
}

// nextAtPrimary is Next without the wait for the standbys.
func (r *trackedReader) nextAtPrimary(ctx context.Context) (dispatcher.Transaction, error) {
	if r.copy != nil {
		tx, err := r.copy.next(ctx)
		tx.Position = r.spec.Start
		if len(r.copy.gaps) == 0 {
			r.copy = nil
		}
		return tx, err
	}
	if r.mustSendDefinition {
		r.mustSendDefinition = false
		r.err = r.queueDefinition(ctx)
	}
	for n := 0; len(r.ready) == 0; n++ {
		if n%linesPerContextCheck == 0 && ctx.Err() != nil {
			return dispatcher.Transaction{}, context.Cause(ctx)
		}
		if r.err != nil {
			return dispatcher.Transaction{}, r.err
		}
		r.err = r.step(ctx)
	}
	tx := r.ready[r.next]
	r.next++
	if r.next == len(r.ready) {
		clear(r.ready)
		r.ready, r.next = r.ready[:0], 0
	}
	r.delivered, r.undeliveredCommits = tx.Position, 0
	return tx, nil
}

// step processes one message, or waits for one.
func (r *trackedReader) step(ctx context.Context) (err error) {
	if r.cursor == nil {
		r.cursor, err = r.upstream.join(ctx, r.read, r.neededTable(), false)
		if err != nil {
			return err
		}
	}
	t, end, notify, err := r.cursor.poll()
	switch {
	case errors.Is(err, errBehind):
		r.read = r.read.Max(changelog.RowsAt(end)) // the stream's successor may begin only there
		r.switchCursor(nil)
		return r.releaseHeld(ctx)
	case err != nil:
		return err
	case notify == nil && !r.read.Less(changelog.RowsAt(t.open.TS)): // the reader has passed this transaction
		return nil
	case notify == nil:
		return r.add(ctx, &t)
	}
	// The reader has consumed the whole buffer, so it has seen every transaction up to end.
	r.releasePoints.add(end)
	if r.read.TS < end { // the commits of other databases and of unpublished tables arrive only as progress
		r.sawCommit = true
	}
	r.read = r.read.Max(changelog.RowsAt(end))
	if err := r.emitProgress(ctx); err != nil || len(r.ready) > 0 {
		return err
	}
	if c := r.upstream.find(r.read, r.neededTable(), r.cursor.stream); c != nil {
		r.switchCursor(c) // caught up with a stream that is further ahead
		return nil
	}
	return r.wait(ctx, notify)
}

// neededTable returns the oid of the table whose rows the reader needs; see [upstream.find].
func (r *trackedReader) neededTable() uint32 {
	switch {
	case !r.wantsRows:
		return noTable
	case r.oid == 0:
		return unknownTable
	default:
		return r.oid
	}
}

// switchCursor leaves the current stream and continues from c, which delivers the open transaction again from its
// beginning. If c is nil, the next step joins a stream.
func (r *trackedReader) switchCursor(c *cursor) {
	r.upstream.leave(r.cursor)
	r.cursor = c
}

// emitProgress queues the held transactions. If there are none, it queues an empty transaction at r.read, unless that position
// has been delivered already.
func (r *trackedReader) emitProgress(ctx context.Context) error {
	if len(r.lookups.held) > 0 {
		return r.releaseHeld(ctx)
	}
	if r.delivered.Less(r.read) {
		r.ready = append(r.ready, dispatcher.Transaction{Position: r.read, CommitTimeMS: r.timeMS})
	}
	return nil
}

func (r *trackedReader) add(ctx context.Context, t *bufferedLine) error {
	m := t.message
	switch {
	case t.begin:
		r.migration, r.repair = migration{}, nil
		r.before.discard()
		r.after.discard()
	case t.commit:
		r.sawCommit = true
		r.releasePoints.add(m.end)
		if err := r.queueRepair(ctx, t.open.TS, m); err != nil {
			return err
		}
		if err := r.commit(ctx, t.open.TS, m); err != nil {
			return err
		}
		r.read, r.timeMS = changelog.RowsAt(m.end), m.timeMS
		r.undeliveredCommits++
		if r.undeliveredCommits-len(r.lookups.held) >= progressEvery && len(r.ready) == 0 {
			return r.emitProgress(ctx)
		}
	case m.stop != nil:
		return m.stop
	case m.repair != nil:
		r.repair = m.repair
		return r.releaseHeld(ctx)
	case m.relation != nil:
		return r.addRow(t.open.TS, m)
	}
	for _, c := range m.changes {
		r.sawOwn = true
		if t := cmp.Or(c.Before, c.After); r.migration.add(c) && r.isOwn(t.OID, t.ref()) {
			r.after.discard()
		}
	}
	return nil
}

// isOwn reports whether a table in the stream is the reader's.
func (r *trackedReader) isOwn(oid uint32, name fsm.TableRef) bool {
	return oid == r.oid || (r.oid == 0 && name == r.access.name)
}

// addRow spools a row of the transaction at ts if it belongs to the reader's table.
func (r *trackedReader) addRow(ts uint64, m *message) error {
	changed, name := r.migration.row(m.relation.RelationID), relationName(m.relation)
	own := r.isOwn(m.relation.RelationID, name)
	r.sawOwn = r.sawOwn || own
	switch {
	case !own || !r.wantsRows || !r.spec.Written.Less(changelog.RowsAt(ts)):
		return nil
	case !r.access.catalog && name != r.access.name:
		return skipAt(&changelog.Problem{
			Reason:   ReasonUnknownTable,
			Text:     fmt.Sprintf("table %v was renamed to %v without an event trigger", r.access.name, name),
			NextStep: "replace it with weir table drop and weir table add, or rename it back",
		})
	case changed:
		return r.after.add(m)
	default:
		return r.before.add(m)
	}
}

// commit queues the deliveries for the open transaction. If it has schema changes, its barrier is at ts-1.
func (r *trackedReader) commit(ctx context.Context, ts uint64, m *message) error {
	tx := dispatcher.Transaction{Position: changelog.RowsAt(ts), CommitTimeMS: m.timeMS}
	if len(r.migration.order) == 0 {
		return r.queueRows(ctx, tx, &r.before, m.xid, ts)
	}
	if r.spec.Trigger {
		if err := r.describeReloads(ctx, ts); err != nil {
			return err
		}
		if err := r.refuseMoneyAtBarrier(ctx, m.xid); err != nil {
			return err
		}
	}
	change, own := r.migration.change(r.upstream.loc.scope), r.ownChange()
	if len(change.Steps) > 0 {
		tx.FirstTS = ts - 1
	}
	// The state machine knows the participants by their names.
	if len(change.Steps) == 0 || (!r.spec.Trigger && !slices.Contains(change.Tables, r.access.name)) {
		if own != nil {
			return r.lostName(tx.Position)
		}
		return r.queueRows(ctx, tx, &r.before, m.xid, ts)
	}
	if err := r.releaseHeld(ctx); err != nil {
		return err
	}
	early, barrier := tx, tx
	early.Position = changelog.RowsAt(ts - 1)
	barrier.Position = changelog.EventAt(ts - 1)
	barrier.Event = r.migration.event(&change)
	if r.spec.Trigger {
		// The trigger's barrier resets tables and so starts their copies, which query the source. Wait until queries see
		// the change.
		if err := r.upstream.loc.awaitVisible(ctx, m.xid); err != nil {
			return err
		}
		r.queue(barrier)
		r.queue(tx) // the trigger records sync points, so it must see where the transaction ends
		return nil
	}
	// These rows precede the table's schema change, so the source's table may no longer have their definition. With 0 as
	// lookupAt, any logged change makes a lookup late. If the transaction truncates the table, the rows need not be written
	// at all.
	if own == nil || !own.truncated {
		if err := r.queueRows(ctx, early, &r.before, m.xid, 0); err != nil {
			return err
		}
	}
	r.queue(barrier)
	return r.queueAfterBarrier(ctx, tx, own, m.xid)
}

// ownChange returns what the open transaction has done to the reader's table, or nil.
func (r *trackedReader) ownChange() *netChange {
	if r.oid != 0 || r.spec.Trigger {
		return r.migration.tables[r.oid]
	}
	return r.migration.holder(r.access.name)
}

// queueAfterBarrier adopts the table's definition after its barrier, and queues the transaction's later rows.
func (r *trackedReader) queueAfterBarrier(ctx context.Context, tx dispatcher.Transaction, own *netChange, xid uint32) error {
	if r.migration.holder(r.access.name) != own {
		return r.lostName(tx.Position)
	}
	if own == nil {
		return nil
	}
	if own.after.Columns != nil { // a mere TRUNCATE carries no definition, so the old one stays
		r.oid, r.table, r.tableIsExact, r.shapes = own.after.OID, own.after, true, nil
		r.missing.Store(false)
	}
	if effect := own.effect(); effect.Copy != 0 || effect.Reason != "" {
		return nil // the table is copied or skipped, so its rows are not needed
	}
	return r.queueRows(ctx, tx, &r.after, xid, tx.Position.TS)
}

// lostName is called if the reader's table does not have the reader's name after a transaction. Normally the barrier then ends the
// dispatcher, or starts a copy with a new reader. Otherwise a rename was not logged, and the replica cannot follow the stream.
func (r *trackedReader) lostName(at fsm.Position) error {
	if !r.wantsRows || !r.read.Max(r.spec.Written).Less(at) {
		return nil
	}
	return copyNeeded(r.access.name, "has another name at the source")
}

// queue appends a delivery, unless the reader's position is already at or after it. That happens when the reader starts
// inside a transaction, for example just after its barrier.
func (r *trackedReader) queue(tx dispatcher.Transaction) {
	if r.read.Less(tx.Position) {
		r.ready = append(r.ready, tx)
	}
}

// queueRows queues tx with the spool's rows that lie in the span. Rows in memory are decoded now. Rows in a file are
// decoded while the sink writes them, so the file passes to tx.
func (r *trackedReader) queueRows(ctx context.Context, tx dispatcher.Transaction, from *spool, xid uint32, lookupAt uint64) error {
	if from.empty() || !r.read.Max(r.spec.Written).Less(tx.Position) {
		return nil
	}
	shapes := make([]*rowShape, len(from.relations))
	for i, relation := range from.relations {
		var err error
		shapes[i], err = r.shapeOf(ctx, relation, lookupAt)
		if err != nil {
			return err
		}
	}
	if len(r.migration.order) == 0 && canHold(from, shapes) {
		return r.hold(ctx, tx, from, shapes[0], xid)
	}
	if err := r.releaseHeld(ctx); err != nil {
		return err
	}
	decoder := rowDecoder{access: r.access, span: r.spec.Span, xids: []uint32{xid}, lookupAt: lookupAt}
	if from.file != nil {
		tx.More = decodeLater(decoder, *from, slices.Clone(shapes))
		*from = spool{dir: from.dir}
	} else {
		var err error
		tx.Changes, err = decodeNow(ctx, decoder, from, shapes)
		if err != nil || len(tx.Changes) == 0 {
			return err
		}
	}
	r.missing.Store(false)
	r.queue(tx)
	return nil
}

func (r *trackedReader) shapeOf(ctx context.Context, relation *pglogrepl.RelationMessage, lookupAt uint64) (*rowShape, error) {
	if shape := r.shapes[relation]; shape != nil {
		return shape, nil
	}
	if r.tableIsExact && !describes(relation, r.table) && r.upstream.loc.ddl != ddlManual {
		return nil, copyNeeded(r.access.name, "has other columns in the log than its last schema change left")
	}
	definition, err := r.definitionOf(ctx, relation, lookupAt)
	if err != nil {
		return nil, err
	}
	shape, err := r.upstream.shapeOfRelation(ctx, relation, cmp.Or(definition, r.table))
	if err == nil {
		shape.definition = definition
		shape.table = r.access.name // the row may be from before a rename of the schema, which locks no table
		r.shapes = map[*pglogrepl.RelationMessage]*rowShape{relation: shape}
	}
	return shape, err
}

// Copying reports whether the reader begins with a copy; see [dispatcher.Copier].
func (r *trackedReader) Copying() bool { return r.copy != nil }

// AllowRawPages implements [dispatcher.RawPageReader].
func (r *trackedReader) AllowRawPages() {
	if r.copy != nil {
		r.copy.raw = true
	}
}

// AllowBinaryPages implements [dispatcher.RawPageReader].
func (r *trackedReader) AllowBinaryPages(wanted func() bool) {
	if r.copy != nil {
		r.copy.wantsBinary = wanted
	}
}

// RequestCopy implements [dispatcher.TableReader]. It requests a copy for [dispatcher.ReasonCopyNeeded]. For
// SCHEMA_MISMATCH it does so only with ddl=recopy, because the copy would alter a sink table that the user may have
// created.
func (r *trackedReader) RequestCopy(ctx context.Context, cause *dispatcher.StopError) (bool, error) {
	u := r.upstream
	if cause.Reason != dispatcher.ReasonCopyNeeded && (cause.Reason != "SCHEMA_MISMATCH" || u.loc.ddl != ddlRecopy) {
		return false, r.access.dependOnAll(ctx) // the cause may be a schema change that a lookup has seen
	}
	if err := r.access.awaitWriters(ctx); err != nil { // see respell.go
		return false, err
	}
	err := u.loc.withLockRetry(ctx, "request a copy", func(conn *pgconn.PgConn) error {
		return requestCopy(ctx, conn, u.anchor, []dispatcher.TableName{r.spec.Table}, schema.CopyOwn)
	})
	if err != nil {
		return true, err
	}
	return true, r.access.dependOnAll(ctx) // the span would wait forever for a request that a failover has lost
}

// Close implements [dispatcher.Reader].
func (r *trackedReader) Close() error {
	r.before.discard()
	r.after.discard()
	return r.readerBase.Close()
}
