package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// When a verification finds rows that differ, a repair writes them again without copying the whole table. The verifying
// agent cannot write them itself, because only a span's dispatcher holds its fencing token, and a direct write could
// overwrite a newer change from the stream.
//
// A repair therefore travels through the WAL, as a message that lists the keys. It needs no barrier. Each span's dispatcher
// reads those of the rows that are in its span from the source, and writes them as the changes of the message's
// transaction. As in a copy, rows that are newer than that position do no harm, because the stream goes on to deliver the
// changes in between.
//
// A dispatcher that cannot apply a repair drops it, and continues streaming. The comparison that follows each repair then
// reports that the rows still differ.

// repairMessage is the JSON form of a repair. It has no key "before" or "after", so agents of release 0.2.0 ignore it.
type repairMessage struct {
	Format int        `json:"format"`
	Slot   string     `json:"slot"`
	Repair *rowRepair `json:"repair"`
}

// rowRepair names rows by the text of their key's columns.
type rowRepair struct {
	Schema string   `json:"schema"`
	Name   string   `json:"name"`
	Key    []string `json:"key"` // in index order
	// Each row in either list is written if the source has it. The rows in Delete are first deleted at the sink. Those in
	// Write are not, so that they keep their values in columns that only the sink has.
	Write  [][]string `json:"write,omitempty"`
	Delete [][]string `json:"delete,omitempty"`
}

// maxRepairRows and chunkBytes bound the rows of one request, which its dispatchers hold in memory.
const maxRepairRows = 1000

// RequestRepair makes a changefeed write the rows again that a comparison has found to differ.
func RequestRepair(ctx context.Context, uri, slot string, name fsm.TableRef, found *verify.Result) error {
	return withSlot(ctx, uri, slot, "request a repair", func(loc *location, conn *pgconn.PgConn, plugin string) error {
		switch plugin {
		case "":
			return loc.slotLost(slot, "no longer exists")
		case wal2json:
			return loc.needsMigration("repairing rows needs")
		}
		for rest := found.Differences; len(rest) > 0; {
			repair := &rowRepair{Schema: name.Schema, Name: name.Name, Key: found.KeyColumns}
			rest = repair.take(rest)
			if err := retryLocks(ctx, conn, func() error { return logRepair(ctx, conn, slot, repair) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// take adds as many differences as fit, and returns the others.
func (p *rowRepair) take(differences []verify.Difference) (rest []verify.Difference) {
	size := 0
	for i, d := range differences {
		if i == maxRepairRows || size >= chunkBytes {
			return differences[i:]
		}
		size += d.Bytes
		switch d.Kind {
		case verify.Extra:
			p.Delete = append(p.Delete, d.Key)
		case verify.Missing, verify.Changed:
			p.Write = append(p.Write, d.Key)
		case verify.Undecided:
		}
	}
	return nil
}

func logRepair(ctx context.Context, conn *pgconn.PgConn, slot string, repair *rowRepair) error {
	installed, err := readInstallation(ctx, conn)
	if err != nil {
		return err
	}
	if _, err := querySimple(ctx, conn, "BEGIN; "+shortLockWait); err != nil {
		return err
	}
	lsn, err := logRequest(ctx, conn, &installed, slot, 0, repairMessage{Format: messageFormat, Slot: slot, Repair: repair})
	if err == nil && !installed.recordsMessages {
		err = noteRequests(ctx, conn, slot, []uint64{lsn})
	}
	if err == nil {
		_, err = querySimple(ctx, conn, "COMMIT")
	}
	return err
}

// parseRepair returns nil unless the content is a well-formed repair for the slot's changefeed.
func parseRepair(content []byte, slot string) *rowRepair {
	var m repairMessage
	if json.Unmarshal(content, &m) != nil || m.Format != messageFormat || m.Slot != slot || m.Repair == nil {
		return nil
	}
	keys := slices.Concat(m.Repair.Write, m.Repair.Delete)
	if len(keys) > maxRepairRows || slices.ContainsFunc(keys, func(key []string) bool { return len(key) != len(m.Repair.Key) }) {
		return nil
	}
	return m.Repair
}

// queueRepair is called at each commit. If the transaction is a repair for the reader's table, it queues the rows that lie
// in the span. Weir writes a repair in a transaction of its own, so one that comes with rows or schema changes is ignored.
func (r *trackedReader) queueRepair(ctx context.Context, ts uint64, m *message) error {
	repair, at := r.repair, changelog.RowsAt(ts)
	if repair == nil || r.access.name != (fsm.TableRef{Schema: repair.Schema, Name: repair.Name}) || !r.wantsRows ||
		!r.read.Max(r.spec.Written).Less(at) || !r.before.empty() || len(r.migration.order) > 0 {
		return nil
	}
	// The sink has all earlier commits, but queries at the source may not see the latest ones yet. A lookup that missed one
	// would overwrite it with older values.
	visible, err := r.upstream.loc.awaitCommits(ctx, r.access.name)
	if err != nil || !visible {
		return err
	}
	var changes []dispatcher.Change
	err = r.access.query(ctx, "repair", ts, func(conn *pgconn.PgConn, now *liveTable) error {
		lookUp := &repairLookUp{conn: conn, table: &now.table, shape: shapeOfTable(&now.table), span: r.spec.Span}
		err := lookUp.run(ctx, r.access, repair)
		changes = lookUp.changes
		for i := range changes {
			changes[i].ReadUpTo = now.readAt
		}
		return err
	})
	if _, ofTable := errors.AsType[*dispatcher.TableError](err); ofTable {
		return nil
	}
	if err == nil && len(changes) > 0 {
		r.queue(dispatcher.Transaction{Position: at, CommitTimeMS: m.timeMS, Changes: changes})
	}
	return err
}

// repairLookUp turns a repair into the changes of one span.
type repairLookUp struct {
	conn    *pgconn.PgConn
	table   *table
	shape   *rowShape
	span    fsm.Span
	order   keyOrder
	changes []dispatcher.Change
}

func (l *repairLookUp) run(ctx context.Context, access *tableAccess, repair *rowRepair) (err error) {
	if !slices.Equal(l.table.forSink().Key, repair.Key) {
		return nil
	}
	l.order, err = access.keyOrder(ctx, l.conn, l.table)
	if err != nil {
		return err
	}
	for _, key := range repair.Delete {
		l.addDelete(repair.Key, key)
	}
	// A key from the sink may contain a zero byte. No row at the source has such a key, and a query cannot contain one.
	keys := slices.DeleteFunc(slices.Concat(repair.Write, repair.Delete), func(key []string) bool {
		return strings.ContainsRune(strings.Join(key, ""), 0)
	})
	if _, err := querySimple(ctx, l.conn, "SET LOCAL "+printPath+"; SAVEPOINT lookup"); err != nil || len(keys) == 0 {
		return err
	}
	return l.addRows(ctx, keys)
}

// addDelete appends the deletion of a key if it lies in the span. It ignores a key that cannot be encoded, because no span
// contains it.
func (l *repairLookUp) addDelete(names, values []string) {
	row := make([]dispatcher.Column, len(l.shape.columns))
	for _, i := range l.shape.key {
		var p *changelog.Problem
		row[i], p = l.shape.value(i, []byte(values[slices.Index(names, l.shape.columns[i].name)]), nil)
		if p != nil {
			return
		}
	}
	if key, p := l.shape.keyOf(row); p == nil && l.span.Contains(key.Bytes) {
		l.changes = append(l.changes, dispatcher.Change{
			Op: dispatcher.OpDelete, Table: dispatcher.TableName(l.shape.table), Key: key.Bytes, PK: key.Columns,
		})
	}
}

// addRows reads the rows with the given keys from the source, and appends them as upserts. A key that comes from the sink
// may be invalid for the source's type, which makes the server reject the whole query. addRows then bisects the keys until
// the invalid one is alone, and leaves it out.
func (l *repairLookUp) addRows(ctx context.Context, keys [][]string) error {
	query := "SELECT " + selectList(l.table.Columns) + " FROM ONLY " + quoteTable(l.table.ref()) + " AS t WHERE " + l.order.oneOf(keys)
	var p *changelog.Problem
	result := l.conn.ExecParams(ctx, query, nil, nil, nil, nil)
	for p == nil && result.NextRow() {
		p = l.addRow(result.Values())
	}
	_, err := result.Close()
	if err == nil && p != nil {
		return skipAt(p)
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || !strings.HasPrefix(e.Code, "22") { // data_exception
		return err
	}
	if _, err := querySimple(ctx, l.conn, "ROLLBACK TO lookup"); err != nil || len(keys) == 1 {
		return err
	}
	if err := l.addRows(ctx, keys[:len(keys)/2]); err != nil {
		return err
	}
	return l.addRows(ctx, keys[len(keys)/2:])
}

func (l *repairLookUp) addRow(values [][]byte) (p *changelog.Problem) {
	if len(values) == 0 {
		return l.table.reject(advice.Sayf("has a row that is too large"))
	}
	row := make([]dispatcher.Column, len(values))
	for i, raw := range values {
		row[i], p = l.shape.value(i, raw, nil)
		if p != nil {
			return p
		}
	}
	key, p := l.shape.keyOf(row)
	if p == nil && l.span.Contains(key.Bytes) {
		l.changes = append(l.changes, l.shape.upsert(key, row))
	}
	return p
}
