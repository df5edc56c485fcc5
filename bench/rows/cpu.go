package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// cpuTables is the number of tables over which sourceCPU spreads its load.
const cpuTables = 10

// settleTime precedes the load, so that sourceCPU measures the steady state. A new changefeed has a stream of its own for its
// first seconds.
const settleTime = 4 * time.Second

// sourceCPU measures the source server's processor time under the steady load, in percent of a core: that of the sessions that
// replication opens, and that of all its processes.
func sourceCPU(ctx context.Context, b *testbed, r replicator, sink role) (figures, error) {
	f := figures{}
	return f, b.streaming(ctx, r, sink, cpuTables, func(from, _ *db) error {
		time.Sleep(settleTime)
		writer, err := pgx.Connect(ctx, from.URL())
		if err != nil {
			return err
		}
		defer func() { _ = writer.Close(ctx) }()
		var others []int
		err = writer.QueryRow(ctx, "SELECT array_agg(pid) FROM pg_stat_activity "+
			"WHERE pid = pg_backend_pid() OR backend_type NOT IN ('client backend', 'walsender', 'autovacuum worker')").Scan(&others)
		if err != nil {
			return err
		}
		dir := b.servers[source].Folder
		allBefore, othersBefore, err := serverTime(dir, others)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := insertSteadily(ctx, writer, cpuTables, make([]time.Time, b.options.transactions())); err != nil {
			return err
		}
		all, ofOthers, err := serverTime(dir, others)
		percent := 100 / time.Since(began).Seconds()
		f["server"] = (all - allBefore).Seconds() * percent
		f["replication"] = f["server"] - (ofOthers-othersBefore).Seconds()*percent
		return err
	})
}

// serverTime returns the processor time of all processes that a PostgreSQL server has had, and of the given ones.
func serverTime(dir string, some []int) (all, ofSome time.Duration, err error) {
	postmaster, err := fields(filepath.Join(dir, "data", "postmaster.pid"))
	if err != nil {
		return 0, 0, err
	}
	stat, err := fields("/proc/" + postmaster[0] + "/stat")
	if err != nil {
		return 0, 0, err
	}
	for _, field := range stat[15:17] { // cutime and cstime, of the children that have exited
		ticks, _ := strconv.Atoi(field)
		all += time.Duration(ticks) * 10 * time.Millisecond
	}
	processes, err := filepath.Glob("/proc/[0-9]*")
	for _, path := range processes {
		if stat, err := fields(path + "/stat"); err == nil && (stat[0] == postmaster[0] || stat[3] == postmaster[0]) {
			all += processTime(stat[0])
		}
	}
	for _, pid := range some {
		ofSome += processTime(strconv.Itoa(pid))
	}
	return all, ofSome, err
}

// processTime returns 0 for a process that has exited.
func processTime(pid string) time.Duration {
	stat, err := fields("/proc/" + pid + "/schedstat")
	if err != nil {
		return 0
	}
	ns, _ := strconv.ParseInt(stat[0], 10, 64)
	return time.Duration(ns)
}

func fields(path string) ([]string, error) {
	text, err := os.ReadFile(path)
	if err == nil && len(text) == 0 {
		err = fmt.Errorf("%s is empty", path)
	}
	return strings.Fields(string(text)), err
}
