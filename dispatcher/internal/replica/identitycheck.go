package replica

import (
	"context"
	"database/sql"
	"maps"
	"strconv"

	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fsm"
)

// This file is a reconciliation's view of identities (identity.go).

// doubt is not zero if someone else has changed a replica, or the staging table of its copy.
func (c *sinkCatalog) doubt(name string) uint64 {
	registered, outline := c.registrations[name], c.outlines[name]
	if outline == nil || !registered.identity.isRecorded() {
		return 0
	}
	if registered.identity.Staging != "" { // the swap replaces all rows of the replica
		if staging := c.stagingOutline(name, registered.source); staging != nil {
			return registered.identity.stagingDoubt(&staging.Traits)
		}
	}
	return registered.identity.observe(&outline.Traits).Doubt
}

func (c *sinkCatalog) stagingOutline(name string, source fsm.TableRef) *Outline {
	store := c.db.gaps(nil, c.spec, source)
	if outline := c.outlines[store.stagingBeside(name)]; outline != nil {
		return outline
	}
	return c.outlines[StagingSchema+"."+store.stagingName()]
}

// findOwnChanges keeps Weir's own changes from being taken for someone else's. The catalog is not one snapshot, so a barrier may have
// committed between the queries, and without transactional DDL one may be under way.
func (c *sinkCatalog) findOwnChanges(ctx context.Context, run uint64) error {
	inDoubt := false
	for name := range c.registrations {
		inDoubt = inDoubt || (c.claimed[name] && c.doubt(name) != 0)
	}
	if !inDoubt {
		return nil
	}
	// The table must not be able to keep its traits if it is replaced again during its verification. Accept repeats this if it fails.
	_ = c.db.reserveTraits(ctx, c.conn)
	if c.db.Rebuilder != nil {
		query, args := "SELECT ts FROM "+BegunTable+ofChangefeed+" AND run = ?", []any{c.spec.Cluster, c.spec.Changefeed, int64(run)}
		err := c.db.eachRow(ctx, c.conn, query, args, func(rows *sql.Rows) error {
			var text string
			if err := rows.Scan(&text); err != nil {
				return err
			}
			ts, err := strconv.ParseUint(text, 10, 64)
			c.begun = c.begun.Max(fsm.Position{TS: ts, Stage: fsm.StageDDL})
			return err
		})
		if err != nil {
			return err
		}
	}
	later, err := c.queryRegistrations(ctx)
	c.outdated = maps.Clone(c.registrations)
	maps.DeleteFunc(c.outdated, func(name string, r registration) bool { return later[name].stored == r.stored })
	return err
}

// describeIdentity fills in what a reconciliation needs to know of a replica's identity.
func (c *sinkCatalog) describeIdentity(name string, r *catalog.Replica) {
	id := c.registrations[name].identity
	r.Identified, r.Doubt = id.isRecorded(), c.doubt(name)
	r.CopyIsKnown, r.Merged = id.isRecorded() && !id.Inherited, id.Merged
	r.AlteredAt, r.RewrittenAt, r.ConfirmedAt = id.AlteredAt, id.RewrittenAt, id.ConfirmedAt
	r.HidesTruncation = len(c.outlines[name].Storage) == 0
	if id.isRecorded() {
		id.Server.describe(c.outlines[name].Server, r)
	}
	if r.Doubt != 0 {
		_, r.Outdated = c.outdated[name]
		r.Begun = c.begun
	}
}

// Accept implements [catalog.Sink]. It needs no fencing token. The traits are those of the snapshot, so any later change of the table
// is a new doubt, and the update has no effect if a writer has changed the registration meanwhile.
func (c *sinkCatalog) Accept(ctx context.Context, table fsm.TableRef, recovery uint64) error {
	name := c.db.nameOf(table)
	registered, outline := c.registrations[c.db.FoldTable(name)], c.outlines[c.db.FoldTable(name)]
	id := &registered.identity
	id.Inherited = id.Inherited || !id.isRecorded()
	id.Server = id.observe(&outline.Traits).Server.renewed(outline.Server)
	id.Traits, id.Staging, id.Doubt = outline.hashes(), "", 0
	id.ConfirmedAt = max(id.ConfirmedAt, recovery)
	text, err := registered.encodeKey()
	if err != nil {
		return err
	}
	if err := c.db.reserveTraits(ctx, c.conn); err != nil {
		return err
	}
	return c.db.exec(ctx, c.conn, "UPDATE "+TablesTable+" SET key_columns = ? WHERE name = ? AND key_columns = ?", text, name, registered.stored)
}

// FirstKey implements [catalog.Sink].
func (c *sinkCatalog) FirstKey(ctx context.Context, table fsm.TableRef) (hash uint32, empty bool, err error) {
	name := c.db.nameOf(table)
	key := convert(c.registrations[c.db.FoldTable(name)].key, func(k KeyColumn) string { return k.Name })
	values, into := make([][]byte, len(key)), make([]any, len(key))
	for i := range into {
		into[i] = &textScanner{value: &values[i], buffer: []byte{}}
	}
	empty = true
	rows, err := c.conn.QueryContext(ctx, "SELECT "+c.db.List(key)+" FROM "+c.db.QuoteTable(name)+" ORDER BY "+c.db.List(key)+" LIMIT 1")
	if err != nil {
		return 0, false, err
	}
	defer func() { _ = rows.Close() }() // Err has any error
	for err == nil && rows.Next() {
		empty = false
		err = rows.Scan(into...)
	}
	if err != nil {
		return 0, false, err
	}
	return uint32(catalog.Hash(empty, values)), empty, rows.Err()
}
