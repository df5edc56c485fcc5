package dev

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/shards"
)

const (
	demoGroup = "jobs"
	demoLease = 3 * time.Second
	jobPeriod = 100 * time.Millisecond
)

// RunWorker is a worker process of the demo "shards". It writes the numbered jobs of the queues that it owns to the database in dir.
//
// It checks tokens with its own SQL instead of package shardsql. That package would notice a pause by itself, and the demo is to
// show the database rejecting the write.
func RunWorker(ctx context.Context, dir, name string, servers []string) error {
	db, err := openJobs(dir)
	if err != nil {
		return err
	}
	w := &demoWorker{name: name, db: db, trap: trapOf(dir, name)}
	config := shards.Config{Group: demoGroup, Name: name, Servers: servers, Lease: demoLease, Resizable: true}
	return errors.Join(shards.Run(ctx, config, w.handle), db.Close())
}

type demoWorker struct {
	name string
	db   *sql.DB
	trap trap
}

func (w *demoWorker) handle(ctx context.Context, s *shards.Shard) error {
	uncanceled := context.WithoutCancel(ctx) // like a request that has left the process, a write cannot be recalled
	jobs, err := claimQueues(uncanceled, w.db, s, w.name)
	if err != nil {
		return err
	}
	for turn := 0; clock.Sleep(ctx, clock.SystemTimers{}, jobPeriod) == nil; turn++ {
		if err := s.Check(); err != nil {
			return err
		}
		j := &jobs[turn%len(jobs)]
		if err := errors.Join(w.trap.wait(uncanceled, w.db), j.write(uncanceled, w.db)); err != nil {
			return err
		}
		j.number++
	}
	return nil
}

// trap lets the demo pause a worker at the worst moment, between a lease check and its write. The demo creates the file armed. The
// worker renames it to sprung, and waits until the demo removes it.
type trap struct{ armed, sprung string }

func trapOf(dir, worker string) trap {
	return trap{armed: filepath.Join(dir, worker+".pause"), sprung: filepath.Join(dir, worker+".paused")}
}

// wait holds the worker's only connection meanwhile, because a process that is paused inside a SQLite transaction blocks all others.
func (t trap) wait(ctx context.Context, db *sql.DB) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	for caught := os.Rename(t.armed, t.sprung) == nil; caught; caught = t.isSprung() {
		time.Sleep(10 * time.Millisecond)
	}
	return conn.Close()
}

func (t trap) isSprung() bool {
	_, err := os.Stat(t.sprung)
	return err == nil
}
