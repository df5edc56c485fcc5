package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
)

// replicator replicates all tables of one database to another.
type replicator interface {
	// prepare does everything that precedes the user's decision to replicate. It is not timed.
	prepare(ctx context.Context, b *testbed, from, to *db) error
	// start begins with a copy of the tables.
	start(ctx context.Context) error
	// pause returns once nothing reads the source.
	pause(ctx context.Context) error
	resume(ctx context.Context) error
	// close must also work after prepare or start has failed.
	close(ctx context.Context) error
}

const noStreams = "NOT EXISTS (SELECT FROM pg_stat_replication)"

// subscription is PostgreSQL's own logical replication.
type subscription struct {
	// synchronous makes the apply worker wait for its commits to be flushed, as Weir does. By default it does not.
	synchronous bool
	// parts divides the tables among that many subscriptions; at least one.
	parts int

	from, to *db
}

func (s *subscription) prepare(ctx context.Context, _ *testbed, from, to *db) error {
	s.from, s.to, s.parts = from, to, max(s.parts, 1)
	for part := range s.parts {
		var tables []string
		for n := part; n < from.tables; n += s.parts {
			tables = append(tables, tableName(n))
		}
		if err := from.exec(ctx, fmt.Sprintf("CREATE PUBLICATION part%d FOR TABLE %s", part, strings.Join(tables, ", "))); err != nil {
			return err
		}
	}
	// With the default, the launcher delays the start of a worker by up to 5 s.
	return to.exec(ctx, "ALTER SYSTEM SET wal_retrieve_retry_interval = '10ms'", "SELECT pg_reload_conf()")
}

// each runs a statement for each subscription, with its number in place of #.
func (s *subscription) each(ctx context.Context, on *db, statement string) (err error) {
	for part := 0; part < s.parts && err == nil; part++ {
		err = on.exec(ctx, strings.ReplaceAll(statement, "#", fmt.Sprint(part)))
	}
	return err
}

func (s *subscription) start(ctx context.Context) error {
	return s.each(ctx, s.to, fmt.Sprintf("CREATE SUBSCRIPTION part# CONNECTION '%s' PUBLICATION part# WITH (synchronous_commit = %t)",
		s.from.URL(), s.synchronous))
}

func (s *subscription) pause(ctx context.Context) error {
	if err := s.each(ctx, s.to, "ALTER SUBSCRIPTION part# DISABLE"); err != nil {
		return err
	}
	return s.from.await(ctx, noStreams)
}

func (s *subscription) resume(ctx context.Context) error {
	return s.each(ctx, s.to, "ALTER SUBSCRIPTION part# ENABLE")
}

func (s *subscription) close(ctx context.Context) error {
	return errors.Join(s.each(ctx, s.to, "DROP SUBSCRIPTION IF EXISTS part#"), s.each(ctx, s.from, "DROP PUBLICATION IF EXISTS part#"))
}

// weir is a cluster of three servers and some agents, with default settings.
type weir struct {
	// changefeeds divide the tables among them. Both counts are at least one.
	agents, changefeeds int
	// split is appended to each --table.
	split string
	// createsTables makes a copy begin with an empty sink, which a subscription cannot do.
	createsTables bool

	from, to *db
	dir      string
	cluster  *cluster.Cluster
}

func (w *weir) prepare(ctx context.Context, b *testbed, from, to *db) (err error) {
	w.from, w.to, w.agents, w.changefeeds = from, to, max(w.agents, 1), max(w.changefeeds, 1)
	w.dir, err = os.MkdirTemp(b.dir, "cluster-")
	if err != nil {
		return err
	}
	w.cluster, err = cluster.New(cluster.Config{Dir: w.dir, Binary: b.options.weir, Servers: 3, Agents: w.agents, NoLedger: true})
	if err != nil {
		return err
	}
	if err := w.cluster.Start(); err != nil {
		return err
	}
	if err := w.awaitAgents(ctx); err != nil {
		return err
	}
	return w.cluster.Command(ctx, "source", "install", from.URL())
}

func (w *weir) awaitAgents(ctx context.Context) error {
	admin, err := client.New(client.Config{Addresses: w.cluster.Addresses(), By: "rows"})
	if err != nil {
		return err
	}
	defer admin.Close()
	for ; ; time.Sleep(20 * time.Millisecond) {
		nodes, err := admin.Nodes(ctx, nil)
		live := 0
		for _, n := range nodes {
			if n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE {
				live++
			}
		}
		if live == w.agents {
			return nil
		}
		if ctx.Err() != nil {
			return errors.Join(fmt.Errorf("%d of %d agents are live", live, w.agents), err)
		}
	}
}

func feedName(n int) string { return fmt.Sprintf("feed%d", n) }

func (w *weir) start(ctx context.Context) error {
	for feed := range w.changefeeds {
		// The option keeps releases up to 0.6.0 from falling back to wal2json.
		args := []string{"changefeed", "create", feedName(feed), "--source", w.from.URL() + "&plugin=pgoutput", "--sink", w.to.URL()}
		for n := feed; n < w.from.tables; n += w.changefeeds {
			args = append(args, "--table", tableName(n)+w.split)
		}
		// Checking and publishing thousands of tables can outlast the timeout of Cluster.Command.
		args = append(args, "--servers", strings.Join(w.cluster.Addresses(), ","), "--timeout", trialTimeout.String())
		if _, err := w.cluster.Offline(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// checkStarts fails if the start of a dispatcher has timed out. A retry would hide that from the checksums.
func (w *weir) checkStarts() error {
	for _, p := range w.cluster.Processes() {
		log, err := os.ReadFile(p.LogFile)
		if err != nil {
			return err
		}
		if n := strings.Count(string(log), "START_TIMEOUT"); n > 0 {
			return fmt.Errorf("%s has %d start timeouts", p.LogFile, n)
		}
	}
	return nil
}

func (w *weir) each(ctx context.Context, verb string) (err error) {
	for feed := 0; feed < w.changefeeds && err == nil; feed++ {
		err = w.cluster.Command(ctx, "changefeed", verb, feedName(feed))
	}
	return err
}

func (w *weir) pause(ctx context.Context) error {
	if err := w.each(ctx, "pause"); err != nil {
		return err
	}
	return w.from.await(ctx, noStreams)
}

func (w *weir) resume(ctx context.Context) error { return w.each(ctx, "resume") }

// close kills the cluster, which is faster than a drain, and removes what it leaves at the source.
func (w *weir) close(ctx context.Context) error {
	if w.cluster != nil {
		for _, p := range w.cluster.Processes() {
			_, _ = p.Kill() // it may not have started
		}
		w.cluster.Stop(time.Second)
	}
	return errors.Join(w.from.await(ctx, "NOT EXISTS (SELECT FROM pg_replication_slots WHERE active OR temporary)"),
		w.from.exec(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots", `DO $$
		DECLARE name text;
		BEGIN
			FOR name IN SELECT pubname FROM pg_publication LOOP EXECUTE format('DROP PUBLICATION %I', name); END LOOP;
		END $$`), os.RemoveAll(w.dir))
}
