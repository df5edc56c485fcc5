package sqlfence

import (
	"context"
	"errors"
	"fmt"
)

// A dump is restored one table after another. A shard that continued as soon as Weir's tables were back would write to tables whose turn
// has yet to come, and lose those writes. It has to wait for a person. After a failover that has lost the last commits, it should not.
//
// Both make a claim or a cursor go back, and a table may be missing for too short a time to be seen. So an owner notes which table it has
// used. A restore leaves another table of that name on the same server, whereas a failover leads to the same table, or to another server.
// The restore of the application's tables often makes the handler fail first, so a retry continues from the notes of the failed owner.

// ErrTableReplaced means that one of Weir's tables has vanished while the owner was using it.
var ErrTableReplaced = errors.New("SHARD_TABLE_REPLACED")

// tableID tells a table from an earlier one of its name on the same server. In SQLite, where a restore is one transaction, it is constant.
type tableID struct{ server, table string }

func (id tableID) replaces(earlier tableID) bool {
	return id.server == earlier.server && id.table != earlier.table
}

// identify returns ErrTableReplaced if the table is missing.
func (s store) identify(ctx context.Context, table string) (tableID, error) {
	statement := map[Dialect]string{PostgreSQL: postgresIdentify, MySQL: mysqlIdentify, SQLite: sqliteIdentify}[s.Dialect]
	ids, err := query(ctx, s.conn, s.expand(statement, values{"table": table}), func(id *tableID) []any { return []any{&id.server, &id.table} })
	switch {
	case err != nil:
		return tableID{}, err
	case len(ids) == 0:
		return tableID{}, s.tableReplaced(table)
	default:
		return ids[0], nil
	}
}

// checkSame is for an owner whose rows have gone back.
func (s store) checkSame(ctx context.Context, table string, earlier tableID) error {
	now, err := s.identify(ctx, table)
	if err == nil && now.replaces(earlier) {
		return s.tableReplaced(table)
	}
	return err
}

// Trace is what a complete claim has left in the database.
type Trace struct {
	table tableID
	token uint64
}

// Trace is valid after [Claimer.PrepareHolds].
func (o *Owner) Trace() *Trace { return &Trace{o.table, o.Token} }

// checkFailed returns ErrTableReplaced if a restore has undone the claim of the failed owner. A table that has only been rebuilt has it still.
func (s store) checkFailed(ctx context.Context) error {
	if s.Failed == nil {
		return nil
	}
	now, err := s.identify(ctx, Table)
	if err != nil || !now.replaces(s.Failed.table) {
		return err
	}
	rows, err := s.read(ctx, s.isOneOf(s.ownerRow(s.Shard))+" AND epoch >= "+decimal(s.Failed.token))
	if err == nil && len(rows) == 0 {
		return s.tableReplaced(Table)
	}
	return err
}

func (o *Owner) tableReplaced(table string) error {
	return fmt.Errorf("%w: the table %s has been dropped or replaced, as in a restore; once the database is complete again, run `weir group resume %s`",
		ErrTableReplaced, table, o.Group)
}

// MayHaveLostClaim reports whether the error of a hold calls for [Claimer.Explain].
func (o *Owner) MayHaveLostClaim(hold error) bool {
	return errors.Is(hold, ErrNotHeld) || errors.Is(hold, ErrObjectMissing) || o.Dialect.isMissingTable(hold)
}
