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
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// trackedReader delivers one span, or the schema changes of all tables, from pgoutput; see [dispatcher.Reader].
type trackedReader struct {
	follower

	spec   dispatcher.SourceSpec
	access *tableAccess
	copy   *pagedCopy // nil unless gaps remain
	// wantsRows is false for the trigger and for a skipped span.
	wantsRows bool
	// describe is set until queueDefinition has run, if the reader needs it.
	describe bool

	// table is the definition at the reader's position if certain is set. Otherwise it is a later one, or nil.
	table   *table
	certain bool
	shapes  map[*pglogrepl.RelationMessage]*rowShape // under table

	// The open transaction: its schema changes, and the table's rows before and after its barrier.
	migration     migration
	before, after spool
	repair        *rowRepair // nil unless the transaction requests one

	read      fsm.Position // everything up to it is delivered or ready
	delivered fsm.Position
	timeMS    int64 // of the newest commit
	quiet     int   // commits since the last delivery
	ready     []dispatcher.Transaction
	err       error // follows ready

	// Since the last wait: any commit, and a row of the table or any schema change.
	sawCommit, sawOwn bool
}

var (
	_ dispatcher.Releaser      = (*trackedReader)(nil)
	_ dispatcher.CopyRequester = (*trackedReader)(nil)
)

// progressEvery is the number of consecutive transactions without changes for the span after which progress is delivered.
const progressEvery = 1000

func (s *Source) openTracked(
	ctx context.Context, conn *pgconn.PgConn, loc *location, spec dispatcher.SourceSpec, slot *Slot,
) (dispatcher.Reader, error) {
	if err := loc.checkTrigger(ctx, conn, pgoutput); err != nil {
		return nil, err
	}
	installed, err := readTriggers(ctx, conn)
	var now *liveTable
	if err == nil && !spec.Trigger {
		now, err = readLiveTable(ctx, conn, spec.Table.Ref(), slot.Name, installed.catalog)
	}
	if err != nil {
		return nil, err
	}
	u := s.acquireUpstream(*loc, slot.Name, pgoutput)
	r := &trackedReader{
		follower: follower{source: s, upstream: u}, spec: spec,
		access: &tableAccess{upstream: u, name: spec.Table.Ref(), catalog: installed.catalog},
		read:   spec.Start, delivered: spec.Start, before: spool{dir: s.cfg.SpoolDir}, after: spool{dir: s.cfg.SpoolDir},
	}
	var base uint64
	if needsInitialCopy(&spec) {
		// The first position written must lie within the slot, or a restart would find a gap.
		r.read = changelog.RowsAt(max(spec.Start.TS, copyFrom(slot.Confirmed.TS).TS))
		if r.read.TS > spec.Start.TS {
			base = r.read.TS
		}
	}
	if !spec.Trigger {
		r.begin(now, base)
	}
	return r, nil
}

// begin decides from the gaps and the table's current state whether the span is skipped, copied or streamed.
func (r *trackedReader) begin(now *liveTable, base uint64) {
	at := max(r.read.TS, r.spec.Written.TS)
	r.missing.Store(now == nil)
	if now != nil {
		r.table, r.certain = &now.table, now.changedAt <= r.read.TS
	}
	skip := dispatcher.SkipOf(r.spec.Tracked.Gaps)
	r.wantsRows = skip == nil
	switch {
	case skip != nil:
		if skip.Reason == dispatcher.ReasonCopyNeeded && r.spec.Span.Start == "" { // one request serves all spans
			r.err = outdated(r.access.name, "has an earlier replica at the sink")
		}
	case len(r.spec.Tracked.Gaps) > 0:
		r.copy = &pagedCopy{access: r.access, gaps: slices.Clone(r.spec.Tracked.Gaps), at: at, base: base}
	case now == nil || now.changedAt > at: // a barrier is ahead
	case now.checkPublished() != nil:
		r.err = skipAt(now.checkPublished())
	case !now.published:
		r.err = outdated(r.access.name, "is not in the changefeed's publication")
	default:
		r.describe = len(now.Parents) > 0 || now.hasGeneratedColumns()
	}
}

// Next returns the next transaction; see [dispatcher.Reader].
func (r *trackedReader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	if r.copy != nil {
		changes, progress, err := r.copy.next(ctx)
		if len(r.copy.gaps) == 0 {
			r.copy = nil
		}
		return dispatcher.Transaction{Position: r.spec.Start, Changes: changes, Copied: true, Copy: progress}, err
	}
	if r.describe {
		r.describe = false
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
	tx := r.ready[0]
	r.ready, r.delivered, r.quiet = slices.Delete(r.ready, 0, 1), tx.Position, 0
	return tx, nil
}

// step processes one message, or waits for one.
func (r *trackedReader) step(ctx context.Context) (err error) {
	if r.cursor == nil {
		r.cursor, err = r.upstream.join(ctx, r.read, false)
		if err != nil {
			return err
		}
	}
	t, end, notify, err := r.cursor.poll()
	switch {
	case errors.Is(err, errBehind):
		r.switchCursor(nil)
		return nil
	case err != nil:
		return err
	case notify == nil && !r.read.Less(changelog.RowsAt(t.open.TS)):
		return nil
	case notify == nil:
		return r.add(ctx, &t)
	}
	r.releasePoints.add(end)
	r.read = r.read.Max(changelog.RowsAt(end))
	if r.emitProgress() {
		return nil
	}
	if c := r.upstream.find(r.read, r.cursor.stream); c != nil {
		r.switchCursor(c) // caught up with a stream that is further ahead
		return nil
	}
	return r.wait(ctx, notify)
}

// switchCursor continues from c, which repeats the open transaction. If c is nil, the next step joins a stream.
func (r *trackedReader) switchCursor(c *cursor) {
	r.upstream.leave(r.cursor)
	r.cursor = c
}

func (r *trackedReader) emitProgress() bool {
	if !r.delivered.Less(r.read) {
		return false
	}
	r.ready = append(r.ready, dispatcher.Transaction{Position: r.read, CommitTimeMS: r.timeMS})
	return true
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
		r.quiet++
		if r.quiet >= progressEvery && len(r.ready) == 0 {
			r.emitProgress()
		}
	case m.repair != nil:
		r.repair = m.repair
	case m.relation != nil:
		return r.addRow(t.open.TS, m)
	}
	for _, c := range m.changes {
		r.sawOwn = true
		if r.migration.add(c) && cmp.Or(c.Before, c.After).ref() == r.access.name {
			r.after.discard()
		}
	}
	return nil
}

func (r *trackedReader) addRow(ts uint64, m *message) error {
	changed, name := r.migration.row(m.relation.RelationID), relationName(m.relation)
	oldSchema := !changed && r.read.TS < ts-1 && r.hasOldSchemaName(m.relation)
	if oldSchema && r.certain {
		name = r.access.name
	}
	r.sawOwn = r.sawOwn || name == r.access.name
	switch {
	case !r.wantsRows || !r.spec.Written.Less(changelog.RowsAt(ts)):
		return nil
	case name == r.access.name && changed:
		return r.after.add(m)
	case name == r.access.name:
		return r.before.add(m)
	case oldSchema: // the table may instead get the reader's name only later, so a copy is the one safe choice
		return outdated(r.access.name, "has rows in the log under another name of its schema")
	case r.certain && !changed && r.table.OID == m.relation.RelationID && r.read.TS < ts-1:
		return skipAt(&changelog.Problem{Reason: ReasonUnknownTable, Text: fmt.Sprintf(
			"table %v was renamed to %v without an event trigger; replace it with weir table drop and weir table add, or rename it back",
			r.access.name, name)})
	default:
		return nil
	}
}

// hasOldSchemaName reports whether the stream describes the reader's table with a name that its schema had earlier. Renaming a
// schema locks no table, so a transaction can write rows before it and commit after its barrier.
func (r *trackedReader) hasOldSchemaName(relation *pglogrepl.RelationMessage) bool {
	return r.access.catalog && r.table != nil && r.table.OID == relation.RelationID && r.table.Name == relation.RelationName
}

// commit queues what the reader needs of the open transaction. Its barrier is at ts-1, after the rows that precede it.
func (r *trackedReader) commit(ctx context.Context, ts uint64, m *message) error {
	steps, results := r.migration.steps(r.upstream.loc.scope)
	name := r.access.name
	own := slices.IndexFunc(steps, func(s schema.Step) bool { return s.From == name || s.To == name })
	tx := dispatcher.Transaction{Position: changelog.RowsAt(ts), CommitTimeMS: m.timeMS}
	if len(steps) > 0 {
		tx.FirstTS = ts - 1
	}
	if len(steps) == 0 || (own < 0 && !r.spec.Trigger) {
		return r.queueRows(ctx, tx, &r.before, m.xid, ts)
	}
	early, barrier := tx, tx
	early.Position, barrier.Position, barrier.Event = changelog.RowsAt(ts-1), changelog.EventAt(ts-1), r.migration.event(steps)
	if r.spec.Trigger {
		// No table is reset, and so none is copied, before queries see the change.
		if err := r.upstream.awaitVisible(ctx, m.xid); err != nil {
			return err
		}
		r.queue(barrier)
		r.queue(tx) // the trigger records sync points, so it must see where the transaction ends
		return nil
	}
	// The table changes after these rows, so a lookup for them is never valid.
	if !steps[own].Truncate {
		if err := r.queueRows(ctx, early, &r.before, m.xid, 0); err != nil {
			return err
		}
	}
	return r.cross(ctx, barrier, tx, &steps[own], results[name], m.xid)
}

// cross queues the table's barrier and the rows after it.
func (r *trackedReader) cross(ctx context.Context, barrier, tx dispatcher.Transaction, step *schema.Step, result *table, xid uint32) error {
	r.queue(barrier)
	if result == nil || result.Columns != nil { // a TRUNCATE leaves the definition unknown
		r.table, r.certain, r.shapes = result, result != nil, nil
		r.missing.Store(result == nil)
	}
	if step.Copy != 0 || step.Reason != "" || result == nil {
		return nil // a copy has these rows
	}
	return r.queueRows(ctx, tx, &r.after, xid, tx.Position.TS)
}

// queue drops a transaction that is not after the start.
func (r *trackedReader) queue(tx dispatcher.Transaction) {
	if r.read.Less(tx.Position) {
		r.ready = append(r.ready, tx)
	}
}

// queueRows takes over the spool's rows.
func (r *trackedReader) queueRows(ctx context.Context, tx dispatcher.Transaction, from *spool, xid uint32, lookupAt uint64) error {
	if from.empty() || !r.read.Max(r.spec.Written).Less(tx.Position) {
		return nil
	}
	shapes := make([]*rowShape, len(from.relations))
	for i, relation := range from.relations {
		var err error
		shapes[i], err = r.shapeOf(ctx, relation)
		if err != nil {
			return err
		}
	}
	decoder := rowDecoder{access: r.access, span: r.spec.Span, xid: xid, lookupAt: lookupAt}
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

func (r *trackedReader) shapeOf(ctx context.Context, relation *pglogrepl.RelationMessage) (*rowShape, error) {
	if shape := r.shapes[relation]; shape != nil {
		return shape, nil
	}
	if r.certain && !describes(relation, r.table) && r.upstream.loc.ddl != ddlManual {
		return nil, outdated(r.access.name, "has other columns in the log than its last schema change left")
	}
	shape, err := r.upstream.shapeOfRelation(ctx, relation, r.table)
	if err == nil {
		shape.table = r.access.name // see hasOldSchemaName
		r.shapes = map[*pglogrepl.RelationMessage]*rowShape{relation: shape}
	}
	return shape, err
}

// Copying reports whether the reader begins with a copy; see [dispatcher.Copier].
func (r *trackedReader) Copying() bool { return r.copy != nil }

// RequestCopy implements [dispatcher.CopyRequester]. Only ddl=recopy lets a mismatch alter a table that the user may have made.
func (r *trackedReader) RequestCopy(ctx context.Context, cause *dispatcher.StopError) (bool, error) {
	u := r.upstream
	if cause.Reason != dispatcher.ReasonCopyNeeded && (cause.Reason != "SCHEMA_MISMATCH" || u.loc.ddl != ddlRecopy) {
		return false, nil
	}
	if err := r.access.awaitWriters(ctx); err != nil { // see respell.go
		return false, err
	}
	return true, u.loc.withTurns(ctx, "request a copy", func(conn *pgconn.PgConn) error {
		return requestCopy(ctx, conn, u.anchor, []dispatcher.TableName{r.spec.Table}, schema.CopyOwn)
	})
}

// Close implements [dispatcher.Reader].
func (r *trackedReader) Close() error {
	r.before.discard()
	r.after.discard()
	return r.follower.Close()
}
