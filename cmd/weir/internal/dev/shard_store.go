package dev

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
)

// The database of the demo "shards". Nothing but the token check keeps a job from being written twice: the table has no unique key.
const (
	jobsFile   = "jobs.db"
	jobsSchema = `PRAGMA journal_mode = WAL;
		CREATE TABLE fence (shard TEXT PRIMARY KEY, token INTEGER);
		CREATE TABLE done (id INTEGER PRIMARY KEY, shard TEXT, job INTEGER, token INTEGER, worker TEXT);
		CREATE INDEX done_by_shard ON done (shard, job);
		CREATE TABLE rejected (shard TEXT, job INTEGER, token INTEGER, worker TEXT)`
)

// openJobs returns a pool of one connection, so that a goroutine which holds it knows that its process has no open transaction.
func openJobs(dir string) (*sql.DB, error) {
	file := url.URL{Scheme: "file", Path: filepath.Join(dir, jobsFile), RawQuery: "_pragma=busy_timeout(5000)&_pragma=synchronous(off)"}
	db, err := sql.Open("sqlite", file.String())
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", jobsFile, err)
	}
	db.SetMaxOpenConns(1)
	return db, nil
}

// job is one write.
type job struct {
	shard  string
	number int
	token  uint64
	worker string
}

var errStaleToken = errors.New("the database has a newer token")

// claim stores the token, which shuts out earlier owners, and only then reads the number of the shard's next job.
func (j *job) claim(ctx context.Context, db *sql.DB) error {
	const raise = "INSERT INTO fence VALUES (?, ?) ON CONFLICT (shard) DO UPDATE SET token = max(token, excluded.token)"
	if _, err := db.ExecContext(ctx, raise, j.shard, j.token); err != nil {
		return err
	}
	return db.QueryRowContext(ctx, "SELECT coalesce(max(job), 0) + 1 FROM done WHERE shard = ?", j.shard).Scan(&j.number)
}

// write records the job as done if its token is still the newest, and as rejected otherwise.
func (j *job) write(ctx context.Context, db *sql.DB) error {
	const insert = "INSERT INTO done (shard, job, token, worker) SELECT ?1, ?2, ?3, ?4 FROM fence WHERE shard = ?1 AND token = ?3"
	result, err := db.ExecContext(ctx, insert, j.shard, j.number, j.token, j.worker)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); n > 0 || err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "INSERT INTO rejected VALUES (?, ?, ?, ?)", j.shard, j.number, j.token, j.worker)
	return errors.Join(errStaleToken, err)
}

// readJobs returns the jobs that follow the first skip, in commit order.
func readJobs(ctx context.Context, db *sql.DB, skip int) (jobs []job, err error) {
	rows, err := db.QueryContext(ctx, "SELECT shard, job, token, worker FROM done WHERE id > ? ORDER BY id", skip)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var j job
		if err := rows.Scan(&j.shard, &j.number, &j.token, &j.worker); err != nil {
			return nil, err
		}
		jobs = append(jobs, j)
	}
	return jobs, rows.Err()
}

// shardAudit is what the committed jobs show about one shard.
type shardAudit struct {
	jobs, repeated, skipped int
	// stale counts the jobs that were written after a job with a newer token.
	stale  int
	token  uint64
	owners []string
}

func auditJobs(jobs []job) map[string]shardAudit {
	audits := map[string]shardAudit{}
	for _, j := range jobs {
		a := audits[j.shard]
		if j.number <= a.jobs {
			a.repeated++
		} else {
			a.skipped += j.number - a.jobs - 1
			a.jobs = j.number
		}
		if j.token < a.token {
			a.stale++
		} else if j.token > a.token {
			a.token = j.token
			a.owners = append(a.owners, j.worker)
		}
		audits[j.shard] = a
	}
	return audits
}
