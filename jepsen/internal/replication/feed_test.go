//go:build full

package replication

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// feed is a changefeed.
type feed struct {
	*testCluster
	name         string
	source, sink *db
}

var feedCount atomic.Int64

// install runs `weir source install` and returns its argument.
func (c *testCluster) install(t *testing.T, source *db) *db {
	c.run(t, "source", "install", source.uri)
	return source
}

// plan names a changefeed, and returns it with the command that creates it.
func (c *testCluster) plan(source, sink *db, flags ...string) (*feed, []string) {
	f := &feed{testCluster: c, name: fmt.Sprintf("feed%d", feedCount.Add(1)), source: source, sink: sink}
	return f, append([]string{"changefeed", "create", f.name, "--source", source.uri, "--sink", sink.uri}, flags...)
}

func (c *testCluster) create(t *testing.T, source, sink *db, flags ...string) *feed {
	t.Helper()
	f, command := c.plan(source, sink, flags...)
	c.run(t, command...)
	f.removeLater(t)
	return f
}

// removeLater frees the changefeed's slots and connections at the end of the test.
func (f *feed) removeLater(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := f.try(t, "changefeed", "get", f.name)
			t.Logf("%s to %s:\n%.2500s", f.source.product, f.sink.product, out)
		}
		_, _ = f.try(t, "changefeed", "remove", f.name) // some tests have removed it
	})
}

func tableFlags(tables ...string) (flags []string) {
	for _, table := range tables {
		flags = append(flags, "--table", table)
	}
	return flags
}

type skipped struct{ Table, Reason, Detail string }

type status struct {
	Status, Reason, Detail, Health, Watermark string
	Skipped                                   []skipped `json:"skipped_tables"`
	Copies                                    []struct {
		Table       string
		Rows, Total int64
		StaleSince  time.Time `json:"stale_since"`
	}
}

func (f *feed) status(t *testing.T) (s status) {
	t.Helper()
	f.read(t, &s, "changefeed", "get", f.name)
	return s
}

// await waits until check accepts the status. It gives up at once if the changefeed fails.
func (f *feed) await(t *testing.T, check func(status) error) {
	t.Helper()
	eventually(t, waitLimit, func() error {
		s := f.status(t)
		require.NotEqual(t, "failed", s.Status, "to %s: %s: %s", f.sink.product, s.Reason, s.Detail)
		return check(s)
	})
}

// awaitEqual waits until the tables, or all tables, are equal and not listed as skipped.
func (f *feed) awaitEqual(t *testing.T, tables ...string) {
	t.Helper()
	f.await(t, func(s status) error {
		err := compare(f.source, f.sink, tables...)
		for _, skip := range s.Skipped {
			if slices.Contains(tables, strings.TrimPrefix(skip.Table, "public.")) {
				err = errors.Join(err, fmt.Errorf("skipped: %v", skip))
			}
		}
		return err
	})
}

// awaitSkipped waits until `changefeed get` lists a table as skipped for a reason that does not pass by itself.
func (f *feed) awaitSkipped(t *testing.T, table string) (found skipped) {
	t.Helper()
	f.await(t, func(s status) error {
		for _, found = range s.Skipped {
			if found.Table == "public."+table && found.Reason != "COPY_DEFERRED" {
				return nil
			}
		}
		return fmt.Errorf("table %s is not skipped in %s: %v", table, f.sink.product, s.Skipped)
	})
	require.NotEmpty(t, found.Reason)
	require.NotEmpty(t, found.Detail)
	return found
}

// awaitWatermark waits until the changefeed has passed the present end of the source's WAL.
func (f *feed) awaitWatermark(t *testing.T) {
	t.Helper()
	end, err := strconv.ParseUint(f.source.value(t, "SELECT pg_logical_emit_message(true, 'test', '') - '0/0'"), 10, 64)
	require.NoError(t, err)
	f.await(t, func(s status) error {
		ts, _, _ := strings.Cut(s.Watermark, "/")
		if at, _ := strconv.ParseUint(ts, 10, 64); at < end {
			return fmt.Errorf("the watermark is %s, want %d", s.Watermark, end)
		}
		return nil
	})
}

type dispatcher struct {
	ID                           int
	Table, Phase, Node, Operator string
}

func (f *feed) dispatchers(t *testing.T) []dispatcher {
	var list struct{ Dispatchers []dispatcher }
	f.read(t, &list, "dispatcher", "list", "--changefeed", f.name)
	return list.Dispatchers
}

// owner waits until the table's first dispatcher runs.
func (f *feed) owner(t *testing.T, table string) (d dispatcher) {
	t.Helper()
	eventually(t, waitLimit, func() error {
		for _, d = range f.dispatchers(t) {
			if d.Table == "public."+table && d.Phase == "running" && d.Operator == "" {
				return nil
			}
		}
		return fmt.Errorf("no dispatcher of %s is running", table)
	})
	return d
}

// pause returns when all dispatchers have stopped.
func (f *feed) pause(t *testing.T) {
	t.Helper()
	f.run(t, "changefeed", "pause", f.name)
	f.awaitStopped(t)
}

func (f *feed) awaitStopped(t *testing.T) {
	t.Helper()
	eventually(t, waitLimit, func() error {
		for _, d := range f.dispatchers(t) {
			if d.Phase != "absent" || d.Operator != "" {
				return fmt.Errorf("dispatcher %v has not stopped", d)
			}
		}
		return nil
	})
}

// advised matches the commands in a message: weir commands with their flags, and ALTER TABLE statements.
var advised = regexp.MustCompile(`weir (?:changefeed|table|source) [a-z]+ [^\s;,` + "`" + `]+(?: --[a-z-]+(?: (?:'[^']*'|[^\s;,` + "`" +
	`-][^\s;,` + "`" + `]*))?)*|ALTER TABLE \S+(?: [A-Z]+)+`)

// follow runs the first command of a message verbatim, with the timeout that all commands get. Later ones are alternatives.
func (f *feed) follow(t *testing.T, message string) {
	t.Helper()
	command := advised.FindString(message)
	require.NotEmpty(t, command, "no command in: %s", message)
	if strings.HasPrefix(command, "ALTER") {
		f.source.exec(t, command)
		return
	}
	out, err := f.command("bash", "-c", command+" --timeout "+commandTimeout).CombinedOutput()
	require.NoError(t, err, "%s\n%s\nwas advised by: %s", command, out, message)
}

type concern struct{ Changefeed, Table, Reason, Severity, Cause, Command, Statement string }

func (f *feed) concerns(t *testing.T) []concern {
	t.Helper()
	var list struct{ Concerns []concern }
	f.read(t, &list, "cluster", "concerns", "--limit", "5000")
	return slices.DeleteFunc(list.Concerns, func(c concern) bool { return c.Changefeed != f.name })
}

// commandFor returns the command of a skipped table's concern.
func (f *feed) commandFor(t *testing.T, skip skipped) string {
	t.Helper()
	for _, c := range f.concerns(t) {
		if c.Table == skip.Table {
			return c.Command
		}
	}
	require.FailNow(t, "a skipped table has no concern", "%v", skip)
	return ""
}
