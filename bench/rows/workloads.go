package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// figures holds the measurements of one trial by metric.
type figures map[string]float64

// workload measures a replicator that writes to a sink.
type workload func(ctx context.Context, b *testbed, r replicator, sink role) (figures, error)

// withReplicator runs fn with a prepared replicator and its new sink.
func (b *testbed) withReplicator(ctx context.Context, r replicator, from *db, sink role, fn func(to *db) error) (err error) {
	to, err := b.newDB(ctx, sink, from.tables, from.columns...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close(ctx), to.discard(ctx)) }()
	if err := r.prepare(ctx, b, from, to); err != nil {
		return err
	}
	if sink == postgresSink { // so that the trial does not pay for flushing the writes of the previous one
		if err := to.exec(ctx, "CHECKPOINT"); err != nil {
			return err
		}
	}
	return fn(to)
}

// streaming runs fn once the tables of a new source are being streamed, and then compares them with the sink's.
func (b *testbed) streaming(ctx context.Context, r replicator, sink role, tables int, fn func(from, to *db) error) (err error) {
	from, err := b.newDB(ctx, source, tables)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.discard(ctx)) }()
	return b.withReplicator(ctx, r, from, sink, func(to *db) error {
		if err := r.start(ctx); err != nil {
			return err
		}
		// The first marker may arrive with the initial copy. Only the second proves that the tables are streaming.
		if err := errors.Join(catchUp(ctx, from, to, -1), catchUp(ctx, from, to, -2)); err != nil {
			return err
		}
		if err := fn(from, to); err != nil {
			return err
		}
		if err := catchUp(ctx, from, to, -3); err != nil {
			return err
		}
		want, err := from.checksum(ctx)
		if err != nil {
			return err
		}
		return to.verify(ctx, want)
	})
}

// catchUp inserts a marker row into each table, and waits until the sink has them all.
func catchUp(ctx context.Context, from, to *db, id int) (err error) {
	for n := 0; n < from.tables && err == nil; n++ {
		err = from.exec(ctx, fmt.Sprintf("INSERT INTO %s (id, note) VALUES (%d, 'marker')", tableName(n), id))
	}
	for n := 0; n < from.tables && err == nil; n++ {
		err = to.await(ctx, fmt.Sprintf("EXISTS (SELECT 1 FROM %s WHERE id = %d)", tableName(n), id))
	}
	return err
}

// backlogScript commits transactions of three changes: two inserts, and an update or, in every tenth, a delete. The rows that
// it updates are spread over the table, so that a batch can rarely merge two changes.
const backlogScript = `DO $$ BEGIN
	FOR i IN 1..%d LOOP
		SET LOCAL synchronous_commit = off;
		INSERT INTO t0 VALUES (2 * i - 1, 0, 'note of row ' || i), (2 * i, 0, 'note of row ' || i);
		IF i %% 10 = 0 THEN
			DELETE FROM t0 WHERE id = i;
		ELSE
			UPDATE t0 SET n = n + 1 WHERE id = i;
		END IF;
		COMMIT;
	END LOOP;
END $$`

// backlog measures from the command that resumes replication until the sink has all changes made during the pause.
func backlog(ctx context.Context, b *testbed, r replicator, sink role) (figures, error) {
	f := figures{}
	return f, b.streaming(ctx, r, sink, 1, func(from, to *db) error {
		if err := r.pause(ctx); err != nil {
			return err
		}
		transactions := b.options.changes / 3
		err := from.exec(ctx, "ALTER TABLE t0 SET (autovacuum_enabled = off)", fmt.Sprintf(backlogScript, transactions), "CHECKPOINT")
		if err != nil {
			return err
		}
		began := time.Now()
		if err := r.resume(ctx); err != nil {
			return err
		}
		err = to.await(ctx, fmt.Sprintf("EXISTS (SELECT 1 FROM t0 WHERE id = %d)", 2*transactions))
		f["time"] = time.Since(began).Seconds()
		return err
	})
}
