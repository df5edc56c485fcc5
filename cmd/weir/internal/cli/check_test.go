//go:build full

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/dispatcher"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

func execAt(t *testing.T, d database.Database, statements string) {
	t.Helper()
	db, err := d.Open()
	require.NoError(t, err)
	_, err = db.Exec(statements)
	require.NoError(t, err, statements)
	require.NoError(t, db.Close())
}

// problems runs changefeed check, and returns the errors.
func (r *postgresRig) problems(arguments string) (errs []call.ProblemRow) {
	r.t.Helper()
	got := r.run("changefeed check -o json " + arguments)
	var report struct {
		OK       bool
		Problems []call.ProblemRow
	}
	require.NoError(r.t, json.Unmarshal([]byte(got.stdout), &report), got.stderr)
	for _, p := range report.Problems {
		require.NotEmpty(r.t, p.Remedy, p.Detail)
		if p.Severity == "error" {
			errs = append(errs, p)
		}
	}
	require.Equal(r.t, len(errs) == 0, report.OK)
	require.Equal(r.t, map[bool]int{true: ExitOK, false: ExitRejected}[report.OK], got.code)
	return errs
}

func reasonsOf(problems []call.ProblemRow) (reasons []string) {
	for _, p := range problems {
		reasons = append(reasons, p.Reason)
	}
	return reasons
}

func (r *postgresRig) requireUntouched() {
	r.t.Helper()
	var objects int
	require.NoError(r.t, r.db.QueryRow(
		"SELECT (SELECT count(*) FROM pg_replication_slots WHERE database = current_database()) + (SELECT count(*) FROM pg_publication)").Scan(&objects))
	require.Zero(r.t, objects, "the source has a slot or a publication")
}

func TestCheckReportsEveryProblemWithARemedyThatWorks(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	source, sink := r.newSource(), database.New(t, database.PostgreSQL)
	reader, writer := source, sink
	reader.User, writer.User = "Read-"+source.Name, "Write-"+sink.Name
	execAt(t, source, `CREATE ROLE "`+reader.User+`" LOGIN; ALTER ROLE "`+reader.User+`" SET default_transaction_read_only = on;
		CREATE SCHEMA "Sales"; CREATE TABLE "Sales"."order" (id int PRIMARY KEY); ALTER TABLE a ENABLE ROW LEVEL SECURITY;
		CREATE TABLE nothing (id int PRIMARY KEY); ALTER TABLE nothing REPLICA IDENTITY NOTHING; GRANT SELECT ON a, nothing TO PUBLIC`)
	execAt(t, sink, `CREATE ROLE "`+writer.User+`" LOGIN; CREATE TABLE a (id int PRIMARY KEY)`)
	flags := "--source " + reader.URL() + " --sink " + writer.URL() + " --table a --table Sales.order --table nothing"

	problems := r.problems(flags)
	require.Equal(t, []string{
		"TABLE_NOT_REPLICABLE", "SOURCE_ROW_SECURITY", "SOURCE_ERROR", "SOURCE_ACCESS_DENIED", "SINK_HAS_ROWS", "SOURCE_ACCESS_DENIED",
		"SINK_DENIED", "SINK_DENIED", "SINK_DENIED",
	}, reasonsOf(problems))
	r.expect("changefeed create shop "+flags, ExitUsage, "error: SOURCE_ROW_SECURITY.*error: SINK_DENIED.*weir: TABLE_NOT_REPLICABLE: .*first of 9 errors")

	statement := regexp.MustCompile(`(?:GRANT|ALTER) .*?(?:, or|, and|$)`)
	for _, p := range problems {
		at := source
		switch p.Reason {
		case "SINK_HAS_ROWS": // the user cannot read the table to see that it is empty
			continue
		case "SINK_DENIED":
			at = sink
		}
		execAt(t, at, strings.NewReplacer(", or", "", ", and", "").Replace(statement.FindString(p.Remedy)))
	}
	require.Empty(t, r.problems(flags))
	r.expect("changefeed create shop "+flags, ExitOK, "weir changefeed get shop.*warning: SINK_DENIED: .* does not own table public.a")
	require.Empty(t, r.problems("shop"))
	require.Contains(t, reasonsOf(r.problems("shop "+flags)), "CHANGEFEED_EXISTS")
	execAt(t, source, `REVOKE SELECT ON "Sales"."order" FROM "`+reader.User+`"`)
	require.Equal(t, []string{"SOURCE_ACCESS_DENIED"}, reasonsOf(r.problems("shop")))
}

func TestCheckReportsAnUnpreparedServer(t *testing.T) {
	withAndWithoutAgent(t, func(t *testing.T, r *postgresRig) {
		source := database.New(t, database.PostgreSQL)
		execAt(t, source, "CREATE TABLE keyless (id int)")
		flags := "--source " + source.URL() + " --sink " + r.sink + " --table public.* --table typo"
		require.Equal(t, []string{"UNKNOWN_TABLE", "NO_PRIMARY_KEY", "NO_EVENT_TRIGGER", "WAL_LEVEL", "WAL_SENDERS_FULL"}, reasonsOf(r.problems(flags)))
		r.expect("source install "+source.URL(), ExitOK, "is installed.*warning: WAL_LEVEL.*ALTER SYSTEM SET wal_level = logical")
		r.expect("changefeed check", ExitUsage, "either only the name")
		r.expect("changefeed check missing", ExitRejected, "UNKNOWN_CHANGEFEED")
	})
}

// unusedPort returns a port on which nothing listens.
func unusedPort(t *testing.T) int {
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, listener.Close())
	address, ok := listener.Addr().(*net.TCPAddr)
	require.True(t, ok)
	return address.Port
}

func TestCreateRejectsAnUnusableSinkBeforeASlotExists(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	sink := database.New(t, database.PostgreSQL)
	noDatabase, noUser, down := sink, sink, sink
	noDatabase.Name, noUser.User, down.Port = "typo", "typo", unusedPort(t)
	create := "changefeed create shop --table a --source " + r.source + " --sink "
	r.expect(create+noDatabase.URL(), ExitUsage, `INVALID_SINK.*CREATE DATABASE "typo"`)
	verified := strings.Replace(sink.URL(), "sslmode=disable", "sslmode=verify-full", 1)
	r.expect(create+verified, ExitUsage, "SINK_DENIED.*cannot be protected with TLS.*sslmode=disable")
	r.expect("source slots "+verified, ExitFailed, "Turn on TLS.*sslmode=disable")
	r.expect(create+noUser.URL(), ExitUsage, `SINK_DENIED.*role "typo"`)
	r.expect(create+"sqlite:"+filepath.Join(t.TempDir(), "typo", "sink.db"), ExitUsage, "SINK_UNWRITABLE.*mkdir -p")

	api, err := r.connect(client.Config{Addresses: []string{"s1:1"}})
	require.NoError(t, err)
	defer api.Close()
	_, err = api.CreateChangefeed(t.Context(), &weirv1.CreateChangefeedRequest{Name: "shop", Source: r.source, Sink: noDatabase.URL()})
	require.Equal(t, "INVALID_SINK", client.Reason(err), "a request without validation")
	r.requireUntouched()

	r.expect(create+down.URL(), ExitOK, "is created.*warning: SINK_UNREACHABLE.*connection refused.*update --sink")
	r.expect("changefeed update shop --sink "+sink.URL(), ExitRejected, "CHANGEFEED_NOT_PAUSED")
	r.must("changefeed pause shop")
	r.expect("changefeed update shop --sink "+noDatabase.URL(), ExitUsage, "INVALID_SINK")
	execAt(t, sink, "CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
	r.expect("changefeed update shop --sink "+sink.URL(), ExitUsage, "SINK_HAS_ROWS")
	execAt(t, sink, "DELETE FROM a")
	r.expect("changefeed update shop --sink "+sink.URL(), ExitOK, "is updated")
	feed, _ := r.view().Changefeed("shop")
	require.Equal(t, sink.URL(), feed.Sink)
}

// newSource returns a prepared database with the empty tables a and b.
func (r *postgresRig) newSource() database.Database {
	d := database.New(r.t, database.Logical)
	execAt(r.t, d, "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY)")
	r.must("source install " + d.URL())
	r.t.Cleanup(func() {
		ctx := context.WithoutCancel(r.t.Context())
		slots, err := postgres.Slots(ctx, d.URL())
		require.NoError(r.t, err)
		for _, slot := range slots {
			require.NoError(r.t, postgres.DropSlot(ctx, d.URL(), slot.Name))
		}
	})
	return d
}

// link is the command that creates a changefeed. It spells the sink differently from any source.
func link(name string, from, to database.Database, flags string) string {
	return "changefeed create " + name + " --source " + from.URL() + " --sink " + alias(to) + " " + flags
}

func alias(d database.Database) string { return strings.Replace(d.URL(), "127.0.0.1", "localhost", 1) }

func TestChangefeedsCannotFormACycle(t *testing.T) {
	withAndWithoutAgent(t, func(t *testing.T, r *postgresRig) {
		x, y, z := r.newSource(), r.newSource(), r.newSource()
		r.expect(link("self", x, x, "--table a --existing-rows replace"), ExitUsage, "^weir: SINK_IS_SOURCE")
		r.must(link("xy", x, y, "--table a --new-tables add"))
		r.expect(link("yx", y, x, "--table a --start now --new-tables ignore"), ExitUsage, "CHANGEFEED_CYCLE.*changefeed xy.*public.a")
		r.must(link("yz", y, z, "--table a --new-tables add"))
		r.expect(link("zx", z, x, "--table a"), ExitUsage, "CHANGEFEED_CYCLE.*xy, then yz")

		// Table b is in no other changefeed, but would join them when its replica is created.
		back := link("zx", z, x, "--table b --new-tables ignore")
		r.expect(back, ExitUsage, "CHANGEFEED_CYCLE.*public.b.*new_tables=ignore")
		r.must("changefeed pause xy")
		r.must("changefeed update xy --source " + x.URL() + "&new_tables=ignore")
		r.must(back)
		r.expect("table add xy --table b", ExitUsage, "CHANGEFEED_CYCLE.*public.b")
		r.expect("changefeed update xy --source "+x.URL()+"&new_tables=add", ExitUsage, "CHANGEFEED_CYCLE")
		r.expect("changefeed update xy --source "+y.URL(), ExitUsage, "SINK_IS_SOURCE")
	})
}

func TestChangefeedOfAnotherClusterCannotBeReversed(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	x, y := r.newSource(), r.newSource()
	_, err := postgres.Begin(t.Context(), x.URL(), "other", "xy")
	require.NoError(t, err)
	sink, err := pgsink.New(pgsink.Config{})
	require.NoError(t, err)
	w, err := sink.Open(t.Context(), dispatcher.SinkSpec{
		URI: y.URL(), Cluster: "other", Changefeed: "xy", Run: 1, Table: dispatcher.TableName{Schema: "public", Name: "a"},
	})
	require.NoError(t, err)
	_, err = w.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, func() error { return nil })
	require.NoError(t, errors.Join(err, w.Close()))

	r.expect(link("yx", y, x, "--table a"), ExitUsage, "CHANGEFEED_CYCLE.*changefeed xy of cluster other.*public.a")
	r.expect(link("yx", y, x, "--table b --new-tables ignore"), ExitOK, "warning: CHANGEFEED_CYCLE")
}

func TestConcurrentRequestsCannotFormACycle(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	x, y := r.newSource(), r.newSource()
	// Neither changefeed is reserved until both have been checked: the first one waits here for the second one's check.
	var first sync.Once
	results := make(chan string, 2)
	r.script.intercept.Store(new(func(c fsm.Command) error {
		if c.Kind() == fsm.KindReserveChangefeed {
			first.Do(func() {
				checked := make(chan struct{})
				r.afterCheck.Store(new(sync.OnceFunc(func() { close(checked) })))
				go func() { results <- r.run(link("yx", y, x, "--table a")).stderr }()
				<-checked
			})
		}
		return nil
	}))
	r.must(link("xy", x, y, "--table a"))
	require.Contains(t, <-results, "CHANGEFEED_CYCLE")
}
