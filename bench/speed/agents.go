package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

// withAgents runs use while n agents are running. Their data and ledgers are in the cluster's directory.
func (w *weirCluster) withAgents(ctx context.Context, n int, ledgers bool, use func(agents []*process.Process) error) error {
	agents := &cluster{dir: w.dir}
	for i := range n {
		name := fmt.Sprintf("a%d", i)
		command := []string{w.weir, "agent", "--node", name, "--data", filepath.Join(w.dir, name), "--servers", strings.Join(w.addresses, ",")}
		if ledgers {
			command = append(command, "--ledger", w.ledger(i))
		}
		agents.commands = append(agents.commands, command)
	}
	defer agents.kill()
	if err := agents.start(ctx); err != nil {
		return err
	}
	time.Sleep(2 * heartbeatPeriod) // the scheduler uses only nodes that have sent a heartbeat
	return use(agents.processes)
}

func (w *weirCluster) ledger(agent int) string {
	return filepath.Join(w.dir, fmt.Sprintf("a%d.ledger", agent))
}

// command runs the command line against the cluster.
func (w *weirCluster) command(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, w.weir, args...)
	cmd.Env = append(os.Environ(), "WEIR_SERVERS="+strings.Join(w.addresses, ","))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("weir %s %s: %w: %s", args[0], args[1], err, out)
	}
	return nil
}

// replicate replicates the table t to SQLite in the given number of spans, and waits until they run.
func (w *weirCluster) replicate(ctx context.Context, source string, spans int, flags ...string) error {
	keys := make([]string, spans-1)
	for i := range keys {
		keys[i] = fmt.Sprint(i + 1)
	}
	err := w.command(ctx, append([]string{
		"changefeed", "create", "app", "--source", source, "--sink", "sqlite:" + filepath.Join(w.dir, "sink.db"),
		"--table", "t,at=" + strings.Join(keys, ":"),
	}, flags...)...)
	if err != nil {
		return err
	}
	return retry(ctx, "start the dispatchers", func(ctx context.Context) error {
		time.Sleep(100 * time.Millisecond)
		all, err := w.dispatchers(ctx, "app")
		for _, d := range all {
			if d.GetPhase() != weirv1.Phase_PHASE_RUNNING || d.GetProgress().GetCopying() {
				return fmt.Errorf("dispatcher %d is not streaming", d.GetId())
			}
		}
		return err
	})
}

// changeLog is a growing wal2json file.
type changeLog struct {
	path string
	ts   int
}

func (w *weirCluster) newChangeLog() (*changeLog, error) {
	l := &changeLog{path: filepath.Join(w.dir, "source.ndjson")}
	return l, l.commit(1, insertLine)
}

const insertLine = `"action":"I","schema":"public","table":"t","columns":[{"name":"id","type":"bigint","value":1}],` +
	`"pk":[{"name":"id","type":"bigint"}]`

func (l *changeLog) uri() string { return "wal2json:" + l.path + "?follow=true" }

// commit appends a transaction with one line of the given JSON fields, step positions after the last.
func (l *changeLog) commit(step int, fields string) error {
	l.ts += step
	file, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	head := fmt.Sprintf(`"xid":%d,"lsn":"0/%[1]X","nextlsn":"0/%[1]X"`, l.ts)
	_, err = fmt.Fprintf(file, "{%s,\"action\":\"B\"}\n{%[1]s,%s}\n{%[1]s,\"action\":\"C\"}\n", head, fields)
	return errors.Join(err, file.Close())
}

// withPostgres runs use with the URI of a new database that has the table t. It does nothing if PostgreSQL is not installed.
func (w *weirCluster) withPostgres(ctx context.Context, use func(uri string) error) (err error) {
	server, err := database.Start(ctx, database.Logical)
	if errors.Is(err, database.ErrMissing) {
		fmt.Fprintln(os.Stderr, "skipped:", err)
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	source, err := server.Create(ctx, "source")
	if err != nil {
		return err
	}
	db, err := source.Open()
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "CREATE TABLE t (id bigint PRIMARY KEY)")
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	if err := w.command(ctx, "source", "install", source.URL()); err != nil {
		return err
	}
	return use(source.URL())
}
