package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// scriptedBacklog is a backlog on tables that differ from those of newDB.
type scriptedBacklog struct {
	tables int
	// atBoth and then atSource run before replication starts.
	atBoth, atSource []string
	// transaction is PL/pgSQL. The variable i counts the transactions from 1.
	transaction string
	// firstRow, if set, is a condition that holds at the sink once a row of the first transaction has arrived.
	firstRow string
}

// tpcbBacklog is pgbench's TPC-B transaction, at scale 10 by default. t0 to t3 are the accounts, tellers, branches and history,
// with the balance in n and the filler in note. Unlike pgbench's, the history has a primary key, which Weir requires.
func tpcbBacklog(ctx context.Context, b *testbed, r replicator, sink role) (figures, error) {
	accounts := b.options.rows
	branches := max(accounts/100_000, 1)
	tellers := 10 * branches
	script := scriptedBacklog{
		tables: 4,
		atBoth: []string{
			"ALTER TABLE t0 ADD bid integer", "ALTER TABLE t1 ADD bid integer",
			"ALTER TABLE t3 ADD tid integer, ADD bid integer, ADD aid integer, ADD mtime timestamp",
		},
		atSource: []string{
			fmt.Sprintf("INSERT INTO t0 SELECT i, 0, repeat(' ', 84), (i - 1) / 100000 + 1 FROM generate_series(1, %d) i", accounts),
			fmt.Sprintf("INSERT INTO t1 SELECT i, 0, NULL, (i - 1) / 10 + 1 FROM generate_series(1, %d) i", tellers),
			fmt.Sprintf("INSERT INTO t2 SELECT i, 0, NULL FROM generate_series(1, %d) i", branches),
		},
		transaction: fmt.Sprintf(`DECLARE
			account integer := 1 + floor(random() * %d);
			teller integer := 1 + floor(random() * %d);
			branch integer := 1 + floor(random() * %d);
			delta integer := floor(random() * 10001) - 5000;
		BEGIN
			UPDATE t0 SET n = n + delta WHERE id = account;
			UPDATE t1 SET n = n + delta WHERE id = teller;
			UPDATE t2 SET n = n + delta WHERE id = branch;
			INSERT INTO t3 VALUES (i, delta, NULL, teller, branch, account, now());
		END`, accounts, tellers, branches),
		firstRow: "EXISTS (SELECT FROM t3 WHERE id = 1)",
	}
	return script.measure(ctx, b, r, sink)
}

// generatedBacklog has single-row inserts into a table with a stored generated column. The sink's column is an ordinary one,
// so the checksum covers the values that Weir has looked up.
func generatedBacklog(ctx context.Context, b *testbed, r replicator, sink role) (figures, error) {
	script := scriptedBacklog{
		tables:      1,
		atSource:    []string{"ALTER TABLE t0 DROP n, ADD n integer GENERATED ALWAYS AS (length(note)) STORED"},
		transaction: "INSERT INTO t0 (id, note) VALUES (i, 'note of row ' || i)",
	}
	return script.measure(ctx, b, r, sink)
}

// ordinaryBacklog has the rows of generatedBacklog, without a generated column.
func ordinaryBacklog(ctx context.Context, b *testbed, r replicator, sink role) (figures, error) {
	script := scriptedBacklog{tables: 1, transaction: "INSERT INTO t0 VALUES (i, length('note of row ' || i), 'note of row ' || i)"}
	return script.measure(ctx, b, r, sink)
}

// measure returns the times from the command that resumes replication until the sink has its first row, and until every table there
// has caught up.
func (s *scriptedBacklog) measure(ctx context.Context, b *testbed, r replicator, sink role) (_ figures, err error) {
	from, err := b.newDB(ctx, source, s.tables)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, from.discard(ctx)) }()
	if err := errors.Join(from.exec(ctx, s.atBoth...), from.exec(ctx, s.atSource...)); err != nil {
		return nil, err
	}
	f := figures{}
	return f, b.withReplicator(ctx, r, from, sink, func(to *db) error {
		if err := s.accumulate(ctx, r, from, to, max(b.options.changes/10, 1)); err != nil {
			return err
		}
		began := time.Now()
		if err := r.resume(ctx); err != nil {
			return err
		}
		if s.firstRow != "" {
			if err := to.await(ctx, s.firstRow); err != nil {
				return err
			}
			f["first"] = time.Since(began).Seconds()
		}
		if err := catchUp(ctx, from, to, -3); err != nil {
			return err
		}
		f["time"] = time.Since(began).Seconds()
		want, err := from.checksum(ctx)
		if err != nil {
			return err
		}
		return to.verify(ctx, want)
	})
}

// accumulate copies the tables, pauses replication, and commits the transactions.
func (s *scriptedBacklog) accumulate(ctx context.Context, r replicator, from, to *db, transactions int) error {
	// Otherwise autovacuum would process the new rows during the measurement.
	if err := errors.Join(to.exec(ctx, s.atBoth...), from.exec(ctx, "VACUUM ANALYZE")); err != nil {
		return err
	}
	if err := r.start(ctx); err != nil {
		return err
	}
	// The first marker may arrive with the initial copy. Only the second proves that the tables are streaming.
	if err := errors.Join(catchUp(ctx, from, to, -1), catchUp(ctx, from, to, -2)); err != nil {
		return err
	}
	if err := r.pause(ctx); err != nil {
		return err
	}
	load := fmt.Sprintf(`DO $$ BEGIN
		PERFORM setseed(0);
		FOR i IN 1..%d LOOP
			SET LOCAL synchronous_commit = off;
			%s;
			COMMIT;
		END LOOP;
	END $$`, transactions, s.transaction)
	return errors.Join(from.exec(ctx, load, "CHECKPOINT"), to.exec(ctx, "VACUUM ANALYZE", "CHECKPOINT"))
}
