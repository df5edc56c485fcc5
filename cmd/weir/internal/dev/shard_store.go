package dev

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"

	"github.com/weir-project/weir/shards"
)

// The database of the demo "shards". Nothing but the token check keeps a job from being written twice: the table has no unique key.
// Tokens are stored for each queue of jobs, and not for each shard, so they also fence the owners from before a resize.
const (
	jobsFile   = "jobs.db"
	jobsSchema = `PRAGMA journal_mode = WAL;
		CREATE TABLE fence (queue TEXT PRIMARY KEY, token INTEGER DEFAULT 0);
		CREATE TABLE done (id INTEGER PRIMARY KEY, queue TEXT, job INTEGER, token INTEGER, worker TEXT);
		CREATE INDEX done_by_queue ON done (queue, job);
		CREATE TABLE rejected (queue TEXT, job INTEGER, token INTEGER, worker TEXT)`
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
	queue  string
	number int
	token  uint64
	worker string
}

var errStaleToken = errors.New("the database has a newer token")

// claimQueues stores the token for a shard's queues, which shuts out earlier owners, and only then reads the number of each one's next job.
func claimQueues(ctx context.Context, db *sql.DB, s *shards.Shard, worker string) (jobs []job, err error) {
	const raise = "UPDATE fence SET token = max(token, ?) WHERE queue % ? = ?"
	if _, err := db.ExecContext(ctx, raise, s.Token(), s.Keys().Count, s.Keys().Number); err != nil {
		return nil, err
	}
	const next = "SELECT queue, (SELECT coalesce(max(job), 0) + 1 FROM done WHERE done.queue = fence.queue) FROM fence WHERE queue % ? = ?"
	rows, err := db.QueryContext(ctx, next, s.Keys().Count, s.Keys().Number)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		j := job{token: s.Token(), worker: worker}
		if err := rows.Scan(&j.queue, &j.number); err != nil {
			return nil, err
		}
		jobs = append(jobs, j)
	}
	return jobs, rows.Err()
}

// write records the job as done if its token is still the newest, and as rejected otherwise.
func (j *job) write(ctx context.Context, db *sql.DB) error {
	const insert = "INSERT INTO done (queue, job, token, worker) SELECT ?1, ?2, ?3, ?4 FROM fence WHERE queue = ?1 AND token = ?3"
	result, err := db.ExecContext(ctx, insert, j.queue, j.number, j.token, j.worker)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); n > 0 || err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "INSERT INTO rejected VALUES (?, ?, ?, ?)", j.queue, j.number, j.token, j.worker)
	return errors.Join(errStaleToken, err)
}

// readJobs returns the jobs that follow the first skip, in commit order.
func readJobs(ctx context.Context, db *sql.DB, skip int) (jobs []job, err error) {
	rows, err := db.QueryContext(ctx, "SELECT queue, job, token, worker FROM done WHERE id > ? ORDER BY id", skip)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var j job
		if err := rows.Scan(&j.queue, &j.number, &j.token, &j.worker); err != nil {
			return nil, err
		}
		jobs = append(jobs, j)
	}
	return jobs, rows.Err()
}

// queueAudit is what the committed jobs show about one queue.
type queueAudit struct {
	jobs, repeated, skipped int
	// stale counts the jobs that were written after a job with a newer token.
	stale  int
	token  uint64
	owners []string
}

func auditJobs(jobs []job) map[string]queueAudit {
	audits := map[string]queueAudit{}
	for _, j := range jobs {
		a := audits[j.queue]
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
		audits[j.queue] = a
	}
	return audits
}
