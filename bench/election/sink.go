package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"

	_ "modernc.org/sqlite" // the sinks are SQLite files, as those of the compared changefeeds

	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
)

// sink is one shard's database. Shards do not share one, so a worker paused in a transaction blocks no other shard.
type sink struct {
	db *sql.DB
	// fenced makes the sink reject writes whose revision is below the highest it has seen.
	fenced bool
}

// errStale means that a newer owner has written.
var errStale = errors.New("a newer revision has written")

func sinkFile(dir string, shard int) string {
	return filepath.Join(dir, fmt.Sprintf("shard%d.db", shard))
}

// createSinks runs before the workers start: concurrent switches to WAL mode fail with SQLITE_BUSY despite the busy timeout.
func createSinks(ctx context.Context, dir string) error {
	for shard := range shards {
		s, err := openSink(ctx, sinkFile(dir, shard), false)
		if err != nil {
			return err
		}
		if err := s.db.Close(); err != nil {
			return fmt.Errorf("close sink: %w", err)
		}
	}
	return nil
}

func openSink(ctx context.Context, file string, fenced bool) (*sink, error) {
	db, err := sql.Open("sqlite", "file:"+file+"?_txlock=immediate&_pragma=journal_mode(WAL)&_pragma=busy_timeout(10000)")
	if err != nil {
		return nil, fmt.Errorf("open sink: %w", err)
	}
	_, err = db.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS writes (id INTEGER PRIMARY KEY, revision INTEGER, worker TEXT, boot_ns INTEGER);
		CREATE TABLE IF NOT EXISTS newest (one INTEGER PRIMARY KEY CHECK (one = 1), revision INTEGER);
		INSERT OR IGNORE INTO newest VALUES (1, 0)`)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create sink: %w", err), db.Close())
	}
	return &sink{db: db, fenced: fenced}, nil
}

// write adds a row in a transaction of its own.
func (s *sink) write(ctx context.Context, revision int64, worker string) (err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, tx.Rollback())
		}
	}()
	if s.fenced {
		result, err := tx.ExecContext(ctx, "UPDATE newest SET revision = ? WHERE revision <= ?", revision, revision)
		if err != nil {
			return err
		}
		if n, err := result.RowsAffected(); err != nil || n == 0 {
			return errors.Join(err, errStale)
		}
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO writes (revision, worker, boot_ns) VALUES (?, ?, ?)",
		revision, worker, history.Now()); err != nil {
		return err
	}
	return tx.Commit()
}

// entries reads what the sink has accepted, in the order of its commits.
func (s *sink) entries(ctx context.Context, table string) (list []evidence.Entry, err error) {
	rows, err := s.db.QueryContext(ctx, "SELECT id, revision, worker, boot_ns FROM writes ORDER BY id")
	if err != nil {
		return nil, fmt.Errorf("read sink: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		e := evidence.Entry{Op: "write", Table: table, Rows: 1}
		if err := rows.Scan(&e.ID, &e.Epoch, &e.Session, &e.At); err != nil {
			return nil, fmt.Errorf("read sink: %w", err)
		}
		e.TS = uint64(e.ID)
		list = append(list, e)
	}
	return list, rows.Err()
}
