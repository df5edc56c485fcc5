package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The fence excludes only the earlier owners of the same keys, but any shard can run a barrier's action. So the action also inserts a
// record, whose primary key admits one transaction. The record is a row of the cursors' table, which needs no further DDL or privilege.

// ErrOnceMisused means that a transaction of a barrier's action was refused, because it could be repeated or skipped wrongly.
var ErrOnceMisused = errors.New("BARRIER_ONCE_MISUSED")

// RevokeFormerOwners is [Claimer.Claim] for the action of a barrier, which relies on no shard writing. A successor can arrive before it has
// used this database, and its paused predecessor could then still commit here. A lost holder of the action could also keep
// the record locked.
func (c Claimer) RevokeFormerOwners(ctx context.Context, hasEnded func(token uint64) bool) (locked []Row, err error) {
	s, prefix := c.store, c.store.ownerRow("")
	rows, err := s.read(ctx, s.hasPrefix(prefix)+s.expand(" AND cluster = ${cluster} AND claim = 0", nil))
	if err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(r Row) bool { return r.Token == s.Token || !hasEnded(r.Token) })
	for part := range slices.Chunk(rows, batch) {
		var names, tokens []string
		for _, r := range part {
			names, tokens = append(names, r.Name), append(tokens, decimal(r.Token))
		}
		former := s.expand(formerCondition, values{"tokens": strings.Join(tokens, ", ")})
		if locked, err := s.update(ctx, names, former, revokeAssignment); err != nil || len(locked) > 0 {
			return locked, err
		}
	}
	return nil, nil
}

// PrepareRecords creates the table of the records if it is missing.
func (o *Owner) PrepareRecords(ctx context.Context, conn *sql.Conn) error {
	return o.WithClaimer(ctx, conn, func(claimer Claimer) error {
		_, err := (&Cursor{owner: o}).hasRows(ctx, claimer.store)
		return err
	})
}

// HasRecord reports whether the action of a barrier with that name has committed.
func (o *Owner) HasRecord(ctx context.Context, conn *sql.Conn, name string) (bool, error) {
	if err := o.PrepareRecords(ctx, conn); err != nil {
		return false, err
	}
	rows, err := query(ctx, conn, o.expand(barrierRead, values{"barrier": o.Dialect.literal(name)}), column[string])
	return len(rows) > 0, err
}

// Record says who has committed the record of a barrier's name.
type Record uint8

// The results of RecordBarrier.
const (
	RecordNew        Record = iota + 1 // nobody: this transaction has inserted it
	RecordOfAttempt                    // an earlier attempt of the same action
	RecordOfNamesake                   // an earlier barrier of that name, with arrivals of its own
	recordOfLater                      // a later checkpoint of the interval
)

// RecordBarrier inserts the record unless it exists. It notes the attempt in the record either way, because only the database can tell
// that two pools of one attempt lead to it.
func (o *Owner) RecordBarrier(ctx context.Context, tx Tx, name string, instance, attempt int64) (Record, error) {
	record, err := o.record(ctx, tx, name, instance, attempt, recordStep{sameInstance, RecordOfAttempt}, recordStep{barrierMark, RecordOfNamesake})
	if err == nil && record == 0 {
		err = secondOnce(strings.TrimPrefix(name, CheckpointPrefix))
	}
	return record, err
}

// The names of the rows that are no barrier's record. No name of a barrier begins with a space.
const (
	IntervalRow      = " interval"
	CheckpointPrefix = " checkpoint "
	tokenRow         = " token"
)

const sameInstance = barrierMark + " AND last_sequence = ${instance}"

// RecordInterval is RecordBarrier for one of the interval's checkpoints. Their instances rise, so one row can stand for all of them.
func (o *Owner) RecordInterval(ctx context.Context, tx Tx, name string, instance, attempt int64) (Record, error) {
	record, err := o.record(ctx, tx, IntervalRow, instance, attempt,
		recordStep{sameInstance, RecordOfAttempt}, recordStep{checkpointRaise, RecordNew}, recordStep{barrierMark, recordOfLater})
	switch {
	case err == nil && record == 0:
		err = secondOnce(name)
	case err == nil && record == recordOfLater:
		err = errStaleAction
	}
	return record, err
}

// RaiseActionToken fails if an action has committed with a higher token. The fence of the shards cannot tell, because the action of a
// canceled checkpoint may still run on a current owner.
func (o *Owner) RaiseActionToken(ctx context.Context, tx Tx, token uint64, attempt int64) error {
	record, err := o.record(ctx, tx, tokenRow, int64(token), attempt, recordStep{checkpointRaise, RecordNew})
	if err == nil && record == 0 {
		return errStaleAction
	}
	return err
}

var errStaleAction = errors.New("FENCED: the action of a later barrier or checkpoint has committed in this database, so this one must not")

func secondOnce(name string) error {
	return fmt.Errorf("%w: the action of barrier %q has already called Once for this database, so a second function would never run; "+
		"put all writes into one call", ErrOnceMisused, name)
}

// recordStep is a statement, and what it means if that changes the row.
type recordStep struct {
	statement string
	means     Record
}

// record inserts a row, or else returns the meaning of the first step that changes it. It returns zero if none does.
func (o *Owner) record(ctx context.Context, tx Tx, row string, instance, attempt int64, steps ...recordStep) (Record, error) {
	more := values{"barrier": o.Dialect.literal(row), "instance": strconv.FormatInt(instance, 10), "attempt": strconv.FormatInt(attempt, 10)}
	for _, step := range slices.Insert(steps, 0, recordStep{o.insertRecord(more), RecordNew}) {
		if rows, err := tx.Exec(ctx, o.expand(step.statement, more)); err != nil || rows == 1 {
			return step.means, err
		}
	}
	return 0, nil
}

// insertRecord returns the statement that inserts a row unless it exists, and adds its variable to more.
func (o *Owner) insertRecord(more values) string {
	if o.Dialect == MySQL { // ON DUPLICATE KEY UPDATE counts an unchanged row if the client has set CLIENT_FOUND_ROWS
		more["ignore"] = "IGNORE "
		return barrierInsert
	}
	return barrierInsert + " ON CONFLICT DO NOTHING"
}
