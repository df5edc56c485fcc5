package sqlfence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
)

// A dump is restored one table after another. A shard that continued as soon as Weir's tables were back would write to tables whose turn
// has yet to come, and lose those writes. It has to wait for a person. After a failover that has lost the last commits, it should not.
//
// Both make a claim or a cursor go back, and a table may be missing for too short a time to be seen. So an owner notes which table it has
// used. A restore leaves another table of that name on the same server, whereas a failover leads to the same table, or to another server.
// The restore of the application's tables often makes the handler fail first, so the cluster hands the notes of a failed owner to the next.

// ErrTableReplaced means that one of Weir's tables has vanished while the owner was using it.
var ErrTableReplaced = errors.New("SHARD_TABLE_REPLACED")

// Notes is implemented by the worker.
type Notes interface {
	Get(key string) string
	Set(key, value string)
}

// tableID tells a table from an earlier one of its name. In SQLite, where a restore is one transaction, it is constant and has no database.
type tableID struct {
	database string
	table    uint64 // 0 if it is missing
}

func (s store) identify(ctx context.Context, table string) (id tableID, err error) {
	statement := map[Dialect]string{PostgreSQL: postgresIdentify, MySQL: mysqlIdentify, SQLite: sqliteIdentify}[s.Dialect]
	err = s.conn.QueryRowContext(ctx, s.expand(statement, values{"table": table})).Scan(&id.database, &id.table)
	return id, err
}

// checkSame is for an owner whose claim has gone back.
func (s store) checkSame(ctx context.Context, claimedIn tableID) error {
	now, err := s.identify(ctx, Table)
	isAnother := now.database == claimedIn.database && now.table != claimedIn.table
	if err == nil && (now.table == 0 || isAnother) {
		return s.tableReplaced(Table)
	}
	return err
}

// noteKey takes the name of a cursor, or nothing for the claim.
func (id tableID) noteKey(cursor string) string {
	return fmt.Sprintf("%.4x", sha256.Sum256([]byte(cursor+"/"+id.database)))
}

func (o *Owner) note(id tableID, cursor string, reached Position) {
	if id.database != "" {
		o.Notes.Set(id.noteKey(cursor), fmt.Sprintf("%d.%d.%d", id.table, reached.Sequence, reached.ID))
	}
}

// reachedEarlier returns what was noted for an earlier table in the same database, or else zero. A table that was only rebuilt has it too.
func (o *Owner) reachedEarlier(id tableID, cursor string) (reached Position) {
	var table uint64
	if _, err := fmt.Sscanf(o.Notes.Get(id.noteKey(cursor)), "%d.%d.%d", &table, &reached.Sequence, &reached.ID); err != nil || table == id.table {
		return Position{}
	}
	return reached
}

// checkEarlierClaim returns ErrTableReplaced if a restore has undone the claim of a failed owner.
func (s store) checkEarlierClaim(ctx context.Context) (err error) {
	s.table, err = s.identify(ctx, Table)
	token := s.reachedEarlier(s.table, "").ID
	if err != nil || token == 0 {
		return err
	}
	var rows []Row
	if s.table.table != 0 {
		rows, err = s.read(ctx, fmt.Sprint(s.isOneOf(s.ownerRow(s.Shard)), " AND epoch >= ", token))
	}
	if err == nil && len(rows) == 0 {
		return s.tableReplaced(Table)
	}
	return err
}

func (o *Owner) tableReplaced(table string) error {
	return fmt.Errorf("%w: the table %s has been dropped or replaced, as in a restore; once the database is complete again, run `weir group resume %s --failed`",
		ErrTableReplaced, table, o.Group)
}

// MayHaveLostClaim reports whether the error of a hold calls for [Claimer.Explain].
func (o *Owner) MayHaveLostClaim(hold error) bool {
	return errors.Is(hold, ErrNotHeld) || errors.Is(hold, ErrObjectMissing) || o.Dialect.isMissingTable(hold)
}
