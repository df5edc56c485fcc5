package main

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"
)

const (
	batchSize = 500
	idlePause = 200 * time.Millisecond

	readOffset = "SELECT coalesce(max(pos), 0) FROM offsets WHERE partition = $1"
	nextMarker = `SELECT pos, barrier FROM log WHERE pos > $1 AND pos <= $2 AND barrier <> ''
		AND NOT EXISTS (SELECT FROM checkpoints WHERE name = barrier) ORDER BY pos LIMIT 1`
	endOfBatch = "SELECT least(coalesce(max(pos), 0), $1) FROM log"
	applyBatch = `WITH changes AS (
			INSERT INTO applied SELECT pos, key, val FROM log WHERE pos > $3 AND pos <= $4 AND barrier = '' AND key % $2 = $1)
		INSERT INTO offsets VALUES ($1, $4) ON CONFLICT (partition) DO UPDATE SET pos = $4`
	addCheckpoint = "INSERT INTO checkpoints SELECT $1, $2, count(*), coalesce(sum(val), 0) FROM applied"
)

// partition copies the changes to its keys from the table log to the table applied.
type partition struct {
	number, count int

	offset int64         // the log is applied up to here
	marker string        // the barrier that follows the offset, if any
	pause  time.Duration // until the next step
}

func (p *partition) value(context.Context) (string, error) {
	return strconv.FormatInt(p.offset, 10), nil
}

func (p *partition) load(ctx context.Context, tx *sql.Tx) error {
	return tx.QueryRowContext(ctx, readOffset, p.number).Scan(&p.offset)
}

// step applies a batch, which ends before the next barrier that has not been published. It takes both its start and that fact from the
// database, because a transaction can be repeated, and a failover can lose commits.
func (p *partition) step(ctx context.Context, tx *sql.Tx) error {
	if err := p.load(ctx, tx); err != nil {
		return err
	}
	var end, next int64
	if err := tx.QueryRowContext(ctx, endOfBatch, p.offset+batchSize).Scan(&end); err != nil {
		return err
	}
	p.marker, p.pause = "", idlePause
	switch err := tx.QueryRowContext(ctx, nextMarker, p.offset, end).Scan(&next, &p.marker); {
	case err == nil:
		end, p.pause = next-1, 0
	case !errors.Is(err, sql.ErrNoRows):
		return err
	}
	if end <= p.offset {
		return nil
	}
	_, err := tx.ExecContext(ctx, applyBatch, p.number, p.count, p.offset, end)
	p.offset, p.pause = end, 0
	return err
}

// publish records what has been applied, with the offsets at which the partitions have stopped. The driver encodes those as JSON.
func publish(ctx context.Context, tx *sql.Tx, name string, offsets any) error {
	_, err := tx.ExecContext(ctx, addCheckpoint, name, offsets)
	return err
}
