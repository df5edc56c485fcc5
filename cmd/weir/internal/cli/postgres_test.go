//go:build full

package cli

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// postgresRig is a rig at the highest level with a real source, and a sink whose table filled has a row. No dispatcher runs.
type postgresRig struct {
	*rig
	db           *sql.DB
	source, sink string
	// afterCheck, if set, runs after the agent has checked a request.
	afterCheck atomic.Pointer[func()]
}

// onlyRetentionWarning matches the rest of a line, and the warnings about the settings of the test's servers.
const onlyRetentionWarning = "[^\n]*\n(weir: warning: (WAL_RETENTION_UNLIMITED|DURABILITY_RELAXED)[^\n]*\n(  [^\n]*\n)+)+" +
	"(weir: new tables[^\n]*\n)?$"

type taskNode struct{ fsm.Node }

func (n taskNode) Identity() (fsm.NodeName, fsm.Incarnation) { return n.Name, n.Incarnation }
func (taskNode) Authorize(string) error                      { return nil }

// withAndWithoutAgent runs a test against an agent's tasks, and against the CLI's fallback.
func withAndWithoutAgent(t *testing.T, test func(*testing.T, *postgresRig)) {
	t.Run("agent", func(t *testing.T) { test(t, newPostgresRig(t).withAgent()) })
	t.Run("fallback", func(t *testing.T) { test(t, newPostgresRig(t)) })
}

func newPostgresRig(t *testing.T) *postgresRig {
	source, path := database.New(t, database.Logical), filepath.Join(t.TempDir(), "sink.db")
	r := &postgresRig{rig: newScriptedRig(t), source: source.URL(), sink: "sqlite:" + path}
	var err error
	r.db, err = source.Open()
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, postgres.DropSlot(context.WithoutCancel(t.Context()), r.source, postgres.SlotName("test", "shop")))
		require.NoError(t, r.db.Close())
	})
	_, err = r.db.Exec("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); " +
		"CREATE TABLE filled (id int PRIMARY KEY); CREATE TABLE keyless (id int)")
	require.NoError(t, err)
	sink, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	_, err = sink.Exec("CREATE TABLE filled (id INTEGER PRIMARY KEY); INSERT INTO filled VALUES (1)")
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	r.must("source install " + r.source)
	return r
}

func (r *postgresRig) withAgent() *postgresRig {
	r.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	node, _ := r.view().Node("n1")
	api, err := r.connect(client.Config{Addresses: []string{"s1:1"}})
	require.NoError(r.t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		(&tasks.Worker{
			Node: taskNode{node}, Leader: weirv1.NewNodeTasksClient(api), Run: r.runTask, Timers: clock.SystemTimers{}, Logger: hclog.NewNullLogger(),
		}).Serve(r.t.Context())
		api.Close()
	})
	r.t.Cleanup(serving.Wait)
	return r
}

func (r *postgresRig) runTask(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) (*weirv1.TaskResult, error) {
	result, err := tasks.Run(ctx, task, confirm)
	if after := r.afterCheck.Load(); after != nil && task.GetKind() == weirv1.TaskKind_TASK_KIND_PLAN_TABLES {
		(*after)()
	}
	return result, err
}

func (r *postgresRig) create() string {
	return "changefeed create shop --source " + r.source + " --sink " + r.sink
}

func (r *postgresRig) expect(line string, code int, output string) {
	r.t.Helper()
	got := r.run(line)
	require.Regexp(r.t, "(?s)"+output, got.stdout+got.stderr, line)
	require.Equal(r.t, code, got.code, got.stderr)
}

func (r *postgresRig) requirePublished(want string) {
	r.t.Helper()
	var got string
	require.NoError(r.t, r.db.QueryRow("SELECT coalesce(string_agg(tablename, ' ' ORDER BY tablename), '') FROM pg_publication_tables").Scan(&got))
	require.Equal(r.t, want, got)
}

func TestAnAgentThatStartsDuringCreateDoesNotSelectWal2json(t *testing.T) {
	for startAt := int32(2); startAt <= 4; startAt++ {
		t.Run(fmt.Sprint("at read ", startAt), func(t *testing.T) {
			r := newPostgresRig(t)
			var reads atomic.Int32
			r.script.beforeRead.Store(new(func() {
				if reads.Add(1) == startAt {
					r.withAgent()
				}
			}))
			r.expect(r.create()+" --table a", ExitOK, "created")
			require.GreaterOrEqual(t, reads.Load(), startAt)
			r.requirePublished("a")
		})
	}
}

func TestAnUnresponsiveAgentDoesNotSelectWal2json(t *testing.T) {
	r := newPostgresRig(t)
	r.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1}) // it is live, and never asks for tasks
	r.expect(r.create()+" --table a", ExitOK, "created")
	plugin, err := postgres.Plugin(t.Context(), r.source, postgres.SlotName("test", "shop"))
	require.NoError(t, err)
	require.Equal(t, "pgoutput", plugin)
}

func TestCreateSelectsTablesAndProtectsExistingRows(t *testing.T) {
	withAndWithoutAgent(t, func(t *testing.T, r *postgresRig) {
		create := r.create() + " --table public.*"
		r.expect(create, ExitUsage, "NO_PRIMARY_KEY.*--exclude.*public.keyless")
		create += " --exclude keyless --new-tables ignore"
		r.expect(create, ExitUsage, "SINK_HAS_ROWS.*Cause: .*: public.filled.*Next step: .*--existing-rows replace")
		r.expect(create+" --start now --existing-rows merge", ExitUsage, "only to a copy")
		r.expect(create+" --start now --dry-run", ExitOK, "would be accepted")
		r.requirePublished("")
		r.expect(create+" --existing-rows replace", ExitOK, "created with 3 tables; "+onlyRetentionWarning)
		r.requirePublished("a b filled")
		var requested string
		require.NoError(t, r.db.QueryRow(`SELECT string_agg(substring(encode(data, 'escape') FROM '-- copy ([\w.]+)'), ' ')
			FROM pg_logical_slot_peek_binary_changes($1, NULL, NULL, 'proto_version', '1', 'messages', 'true', 'publication_names', $2)`,
			postgres.SlotName("test", "shop"), postgres.SlotName("test", "shop")).Scan(&requested))
		require.Equal(t, "public.filled", requested, "an empty table must not be copied twice")
		feed, _ := r.view().Changefeed("shop")
		require.Equal(t, r.source+"&new_tables=ignore&exclude=keyless", feed.Source)
		r.expect(create, ExitRejected, "CHANGEFEED_EXISTS")

		r.expect("source uninstall "+r.source, ExitRejected, "SLOT_IN_USE")
		r.expect("changefeed remove shop", ExitOK, "weir source uninstall")
		r.expect("changefeed remove shop --clean", ExitRejected, "--sink URI")
		r.expect("changefeed remove shop --clean --sink "+r.sink, ExitOK, "metadata at the sink is deleted")
		r.expect("source uninstall "+r.source, ExitOK, "removed")
		r.expect(create+" --start now", ExitUsage, "NO_EVENT_TRIGGER")
	})
}

func TestAddPublishesTablesThatAreNotCopied(t *testing.T) {
	withAndWithoutAgent(t, func(t *testing.T, r *postgresRig) {
		r.expect(r.create(), ExitOK, `offers: public.a, public.b, public.filled, public.keyless \(NO_PRIMARY_KEY\)`)
		feed, _ := r.view().Changefeed("shop")
		for range 2 {
			r.expect(fmt.Sprintf("table add shop --table a --start %d", feed.Start.TS), ExitUsage, "TABLE_NOT_PUBLISHED.*--start now")
		}
		r.expect("table add shop --table a --start now --dry-run", ExitOK, "would be accepted")
		r.expect("table add shop --table b", ExitOK, "/none on")
		r.expect("table add shop --table b --start now", ExitRejected, "TABLE_EXISTS")
		r.expect("table add shop --table filled", ExitUsage, "SINK_HAS_ROWS")
		r.requirePublished("")
		r.expect("table add shop --table a --start now", ExitOK, "/rows on")
		r.expect("table add shop --table * --exclude keyless --existing-rows merge", ExitOK, "1 table added.*/none on")
		r.requirePublished("a filled")
	})
}

func TestWal2jsonChangefeedIsMigrated(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	r.expect("changefeed create shop --table a --source "+r.source+"&plugin=wal2json --sink "+r.sink, ExitOK, "created with 1 table; "+onlyRetentionWarning)
	r.expect("table add shop --table filled --existing-rows replace", ExitUsage, "NEEDS_PGOUTPUT.*--existing-rows merge")
	r.expect("table add shop --table filled --existing-rows merge", ExitOK, "1 table added")
	r.expect("table copy shop --table a", ExitUsage, "NEEDS_PGOUTPUT.*weir changefeed migrate")
	r.expect("changefeed migrate shop", ExitRejected, "CHANGEFEED_NOT_PAUSED.*weir changefeed pause shop")
	r.must("changefeed pause shop")
	r.must("changefeed update shop --source " + r.source + "&plugin=")
	r.must("changefeed migrate shop --dry-run")
	r.requirePublished("")
	r.must("changefeed migrate shop")
	r.requirePublished("a filled")
	r.expect("table copy shop --table b", ExitRejected, "UNKNOWN_TABLE")
	r.must("table copy shop --table a --request-id copy")
	r.expect("table copy shop --table a --request-id copy", ExitOK, "already applied")

	api, err := r.connect(client.Config{Addresses: []string{"s1:1"}})
	require.NoError(t, err)
	defer api.Close()
	_, err = weirv1.NewSinksClient(api).CleanSink(t.Context(), &weirv1.CleanSinkRequest{Changefeed: "shop", Sink: r.sink})
	require.Equal(t, "CHANGEFEED_EXISTS", client.Reason(err))
	r.expect("changefeed remove shop --clean", ExitOK, "metadata at the sink is deleted")
}

func TestCreateDoesNotFallBackToWal2json(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	_, err := r.db.Exec("DROP SCHEMA weir_source CASCADE; CREATE ROLE unprivileged LOGIN REPLICATION; GRANT SELECT ON a TO unprivileged")
	require.NoError(t, err)
	source := "postgres://unprivileged" + r.source[strings.IndexByte(r.source, '@'):]
	create := "changefeed create shop --table a --source " + source + "&ddl=false --sink " + r.sink
	r.expect(create, ExitUsage, `SOURCE_ACCESS_DENIED.*user unprivileged may not create a publication.*GRANT CREATE ON DATABASE "test_`)
	r.requireUntouched()
	r.must(strings.Replace(create, "&ddl=false", "&ddl=false&plugin=wal2json", 1))
}

func TestBlockedCreateNamesTheBackend(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	tx, err := r.db.Begin()
	require.NoError(t, err)
	defer func() { require.NoError(t, tx.Rollback()) }()
	var pid int
	require.NoError(t, tx.QueryRow("INSERT INTO b VALUES (1) RETURNING pg_backend_pid()").Scan(&pid))
	r.timeout = "10s" // the command must reach the blocked step before it times out, even on a slow machine
	r.expect(r.create()+" --table a", ExitUnknown, fmt.Sprintf("waits for open.*backend %d .*OUTCOME_UNKNOWN.*backend %d ", pid, pid))
}

func TestRepeatsLeaveReplicationSlotsAlone(t *testing.T) {
	source, r := database.New(t, database.Logical), newScriptedRig(t)
	db, err := source.Open()
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	exec := func(statement string) {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	requireSlots := func(n int) {
		t.Helper()
		slots, err := postgres.Slots(t.Context(), source.URL())
		require.NoError(t, err)
		require.Len(t, slots, n)
	}
	exec("CREATE TABLE a (id int PRIMARY KEY)")
	require.JSONEq(t, `{"installed": true}`, r.must("source install -o json "+source.URL()).stdout)
	create := createLine(t, source.URL())

	created := r.must(create + " --request-id create")
	added := r.must("table add shop --table a --request-id add")
	exec("INSERT INTO a VALUES (1)")
	require.Equal(t, added.stdout, r.must("table add shop --table a --request-id add").stdout)

	r.must("changefeed remove shop --request-id remove")
	require.Equal(t, created.stdout, r.must(create+" --request-id create").stdout)
	requireReused(t, r.run(create+" --request-id add"))
	require.Contains(t, r.run(create+" --request-id future@999999").stderr, "REQUEST_TOO_NEW")
	requireSlots(0)

	// Another creation wins the name between this one's slot and its request.
	r.script.beforeRead.Store(new(func() {
		if slots, err := postgres.Slots(t.Context(), source.URL()); err == nil && len(slots) > 0 {
			r.script.beforeRead.Store(nil)
			r.must(create)
		}
	}))
	require.Contains(t, r.run(create).stderr, "CHANGEFEED_EXISTS")
	r.must("changefeed remove shop --request-id remove")
	requireSlots(1)

	r.must("changefeed remove shop")
	requireSlots(0)
}
