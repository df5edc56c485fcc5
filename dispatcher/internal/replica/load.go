package replica

import (
	"context"
	"database/sql"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/copytext"
	"github.com/weir-project/weir/fence/sqltoken"
)

// Loader is a [Rows] that can bulk-load, with COPY or LOAD DATA. That is faster than upserts, but fails if a row exists. It
// is used for rows that are probably new: the pages of a copy, and inserts.
type Loader interface {
	CanLoad(tbl *Layout) bool
	// Load inserts rows that all have the same columns, in the session's transaction. If they cannot be loaded, for example
	// because one of them exists, the error wraps ErrFallBack.
	Load(ctx context.Context, s Session, tbl *Layout, changes []dispatcher.Change) error
}

// loadBackoff is the number of writes that must succeed before the writer tries another load. A failed load costs a repeat
// of its whole transaction, and its cause tends to last: the table has the rows already, or is too slow to take a page in
// one statement.
type loadBackoff int

const writesAfterFailedLoad loadBackoff = 200

func (b *loadBackoff) noteWrite() { *b = max(*b-1, 0) }

// minLoadedInserts is the number of inserts from which a separate load is faster than including them in the upserts.
const minLoadedInserts = 200

// LoadInserts loads the rows of a [Net] group that are new at the source, if that is faster. It returns the other changes.
func (d *Database) LoadInserts(ctx context.Context, tx sqltoken.Tx, tbl *Layout, group []dispatcher.Change) ([]dispatcher.Change, error) {
	n := 0
	for i := range group {
		if !group[i].Update {
			n++
		}
	}
	if n < minLoadedInserts {
		return group, nil
	}
	inserts, updates := make([]dispatcher.Change, 0, n), make([]dispatcher.Change, 0, len(group)-n)
	for i := range group {
		if group[i].Update {
			updates = append(updates, group[i])
		} else {
			inserts = append(inserts, group[i])
		}
	}
	if loaded, err := d.load(ctx, tx, tbl, inserts); !loaded {
		return group, err
	}
	return updates, nil
}

// load writes changes with the same shape through the database's Loader, and reports false if it cannot.
func (d *Database) load(ctx context.Context, tx sqltoken.Tx, tbl *Layout, changes []dispatcher.Change) (loaded bool, err error) {
	if len(tbl.withoutGenerated(changes[:1])[0].Columns) == 0 {
		return false, nil
	}
	return d.tryLoad(tx, tbl, &changes[0], func(loader Loader, s Session) error { return loader.Load(ctx, s, tbl, tbl.withoutGenerated(changes)) })
}

// tryLoad calls load if rows with the shape of sample can be loaded now, and otherwise reports false.
func (d *Database) tryLoad(tx sqltoken.Tx, tbl *Layout, sample *dispatcher.Change, load func(Loader, Session) error) (loaded bool, err error) {
	loader, ok := d.Rows.(Loader)
	leased, _ := tx.(leasedTx)
	conn, _ := leased.Tx.(*sql.Conn)
	if !ok || conn == nil || leased.loads == nil || *leased.loads > 0 || !loader.CanLoad(tbl) || sample.Op != dispatcher.OpUpsert {
		return false, nil
	}
	if tbl.omitsRequired(sample) { // MySQL would fill the column without a warning
		return false, nil
	}
	if err := leased.allow(); err != nil {
		return false, err
	}
	err = withSession(conn, func(s Session) error { return load(loader, s) })
	if err != nil {
		*leased.loads = writesAfterFailedLoad
	}
	return err == nil, err
}

// AppendEscaped appends a field of the tab-separated format that COPY and LOAD DATA share.
func AppendEscaped(b []byte, text string) []byte { return copytext.AppendField(b, Bytes(text)) }
