package sqlfence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
)

// A dump is restored one table after another. A shard that continued as soon as Weir's tables were back would write to tables whose turn
// has yet to come, and lose those writes. It has to wait for a person. After a failover that has lost the last commits, it should not.
//
// Both make a claim or a cursor go back, and a table may be missing for too short a time to be seen. So an owner notes which table it has
// used. A restore leaves another table of that name on the same server, whereas a failover leads to the same table, or to another server.
// The shard may change its owner meanwhile, so the cluster hands the notes to the next one. If an owner dies, nobody knows how far its
// cursors have got, and another table counts as a restore whatever it holds.

// ErrTableReplaced means that one of Weir's tables has vanished since the shard last used it.
var ErrTableReplaced = errors.New("SHARD_TABLE_REPLACED")

// Notes is implemented by the worker.
type Notes interface {
	Note(key string) string
	// SetNote gives the next owner the value final, or running if this one dies.
	SetNote(key, final, running string)
}

// stillMoving is the sequence in the note of a cursor whose owner has not stopped. No position is beyond it. The note's id is then the
// table's oid.
const stillMoving = math.MaxInt64

// tableID tells a table from an earlier one of its name. In SQLite, where a restore is one transaction, it is constant and has no database.
type tableID struct {
	database string
	table    uint64 // 0 if it is missing; a rebuild, such as VACUUM FULL, changes it too
	oid      int64  // survives a rebuild; 0 except in PostgreSQL
}

func (s store) identify(ctx context.Context, table string) (id tableID, err error) {
	statement := map[Dialect]string{PostgreSQL: postgresIdentify, MySQL: mysqlIdentify, SQLite: sqliteIdentify}[s.Dialect]
	err = s.conn.QueryRowContext(ctx, s.expand(statement, values{"table": table})).Scan(&id.database, &id.table, &id.oid)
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
	if id.database == "" {
		return
	}
	value := func(at Position) string { return fmt.Sprintf("%d.%d.%d", id.table, at.Sequence, at.ID) }
	running := reached
	if cursor != "" {
		running = Position{Sequence: stillMoving, ID: id.oid}
	}
	o.Notes.SetNote(id.noteKey(cursor), value(reached), value(running))
}

// reachedEarlier returns what was noted for an earlier table in the same database, or else zero. A table that was only rebuilt has it too.
func (o *Owner) reachedEarlier(id tableID, cursor string) (reached Position) {
	var table uint64
	_, err := fmt.Sscanf(o.Notes.Note(id.noteKey(cursor)), "%d.%d.%d", &table, &reached.Sequence, &reached.ID)
	onlyRebuilt := id.oid != 0 && reached == Position{Sequence: stillMoving, ID: id.oid}
	if err != nil || table == id.table || onlyRebuilt {
		return Position{}
	}
	return reached
}

// checkEarlierClaim returns ErrTableReplaced if a restore has undone the claim of an earlier owner. After a split or a merge, only
// the key row of a predecessor has that token.
func (s store) checkEarlierClaim(ctx context.Context) (err error) {
	s.table, err = s.identify(ctx, Table)
	token := s.reachedEarlier(s.table, "").ID
	if err != nil || token == 0 {
		return err
	}
	var rows []Row
	if s.table.table != 0 {
		rows, err = s.read(ctx, fmt.Sprintf("(%s AND epoch >= %d OR %s AND epoch = %[2]d)", s.isOneOf(s.ownerRow(s.Shard)), token, s.hasPrefix(s.Group+":")))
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
