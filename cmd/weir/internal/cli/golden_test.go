package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/testing/testflag"
)

func notReached() error {
	return &client.Error{Class: client.NotProposed, Reason: "NO_LEADER", Message: "no leader is known right now; try again in a moment"}
}

func ended(o *weirv1.Operator, result weirv1.OperatorResult) *weirv1.Operator {
	done := proto.CloneOf(o)
	done.Result, done.Ended, done.Epoch, done.WaitsFor = result, 50, tok(14), ""
	return done
}

// goldens are command lines; what each prints is in testdata/NAME.txt.
func goldens() map[string]string {
	return map[string]string{
		"status":            "status",
		"cluster_concerns":  "cluster concerns",
		"changefeed_list":   "changefeed list",
		"changefeed_get":    "changefeed get shop",
		"changefeed_pause":  "changefeed pause shop --request-id r1",
		"changefeed_resume": "changefeed resume shop --request-id r1",
		"changefeed_remove": "changefeed remove shop --request-id r1",
		"table_list":        "table list shop",
		"table_drop":        "table drop shop --table accounts --table audit.log --request-id r1",
		"dispatcher_list":   "dispatcher list",
		"dispatcher_limit":  "dispatcher list --limit 1",
		"dispatcher_get":    "dispatcher get 1",
		"dispatcher_absent": "dispatcher get 3",
		"dispatcher_hist":   "dispatcher history 1",
		"operator_add":      "operator add 3 --to n1 --request-id r1",
		"operator_move":     "operator move 1 --from n1 --to n2 --expect-epoch 29.2 --request-id r1@77",
		"operator_wait":     "operator wait 29.13",
		"operator_and_wait": "operator move 1 --to n2 --wait --request-id r1",
		"operator_remove":   "operator remove 1 --request-id r1",
		"operator_cancel":   "operator cancel 29.13 --request-id r1",
		"operator_list":     "operator list",
		"operator_finished": "operator list --finished",
		"operator_get":      "operator get 29.9",
		"node_list":         "node list",
		"node_get":          "node get n2",
		"node_fence":        "node fence n1 --incarnation 29.1 --request-id r1",
		"cluster_status":    "cluster status",
		"cluster_plan":      "cluster plan",
		"changefeed_failed": "changefeed get broken",
		"changefeed_back":   "changefeed resume shop --from 50 --force --request-id r1",
		"changefeed_update": "changefeed update broken --sync-point-every 0 --request-id r1",
		"operator_split":    "operator split 2 --key x:208000000000000046 --to n1,- --request-id r1",
		"operator_merge":    "operator merge 5 6 --request-id r1",
		"operator_many":     "operator admit-many --request-id r1",
		"operator_getsplit": "operator get 29.17",
		"operator_getmerge": "operator get 29.18",
		"operator_explain":  "operator explain 29.13",
		"dispatcher_why":    "dispatcher explain 1",
		"barrier_list":      "barrier list",
		"barrier_get":       "barrier get shop 120/ddl",
		"barrier_undecided": "barrier get shop 200",
		"barrier_unknown":   "barrier get shop 7/ddl",
		"barrier_explain":   "barrier explain shop 120/ddl",
		"barrier_decide":    "barrier decide shop 200 --as written --request-id r1",
		"node_drain":        "node drain n1 --request-id r1",
		"node_clear":        "node clear n1 --request-id r1",
		"request_explain":   "request explain r1@77",
		"policy_get":        "policy get",
		"policy_set":        "policy set fail_after=7 cancel_stuck=false --request-id r1",
		"dry_run":           "operator move 1 --to n2 --dry-run --at 40",
		"log_replay":        "log replay --to 40",
	}
}

// TestGolden checks the text and JSON output of every command against a busy fake cluster. After an intended change, run go
// test ./cmd/weir/internal/cli -run TestGolden -update and review the diff.
func TestGolden(t *testing.T) {
	for name, line := range goldens() {
		for suffix, format := range map[string]string{"": "", "_json": " -o json"} {
			t.Run(name+suffix, func(t *testing.T) {
				r := run(t, shop(), strings.Fields(line+format)...)
				got := fmt.Sprintf("$ weir %s\n%s", line+format, r.stdout)
				if r.stderr != "" {
					got += "-- standard error --\n" + r.stderr
				}
				got += fmt.Sprintf("-- exit %d --\n", r.code)
				path := filepath.Join("testdata", name+suffix+".txt")
				if testflag.Update() {
					require.NoError(t, os.WriteFile(path, []byte(got), 0o600))
				}
				want, err := os.ReadFile(path)
				require.NoError(t, err)
				require.Equal(t, string(want), got)
				if format == "" {
					requireFits(t, r.stdout)
				}
			})
		}
	}
}

func requireFits(t *testing.T, output string) {
	t.Helper()
	for line := range strings.SplitSeq(output, "\n") {
		require.LessOrEqual(t, utf8.RuneCountInString(line), 120, output)
	}
}

func TestLongNamesAndKeysFitWithoutTruncation(t *testing.T) {
	f, table := shop(), strings.Repeat("t", 63)
	f.dispatchers[0].Table = table
	f.dispatchers[0].Span = &weirv1.Span{Start: []byte(strings.Repeat("a", 36)), End: []byte(strings.Repeat("b", 36))}
	f.dispatchers[1].Trigger = true
	out := run(t, f, "dispatcher", "list").stdout
	requireFits(t, out)
	for _, word := range append(strings.Fields(show.Keys(f.dispatchers[0].GetSpan())), "public."+table, "(trigger)") {
		require.Contains(t, out, word)
	}
	require.Contains(t, run(t, f, "dispatcher", "list", "-o", "json").stdout, `"table": "(events)"`)

	command := "weir table copy shop --table 'a  b, c' --table " + table + table
	f.feeds[0].Hold.Text = "a table; run: " + command
	require.Contains(t, run(t, f, "changefeed", "get", "shop").stdout, command+"\n", "a command must stay whole")
}

func TestSkippedTablesAndCopiesAreShown(t *testing.T) {
	f := shop()
	f.feeds[0].Health = &weirv1.ChangefeedHealth{
		State: weirv1.HealthState_HEALTH_STATE_DEGRADED, SkippedCount: 3, CopyCount: 1,
		SkippedTables: []*weirv1.SkippedTable{{Table: &weirv1.TableRef{Schema: "public", Name: "it's\x1b"}, Reason: "R", Detail: "d"}},
		Copies:        []*weirv1.TableCopy{{Table: &weirv1.TableRef{Schema: "public", Name: "big"}, Rows: 250, Total: 1000, EtaMs: 90_400}},
	}
	f.dispatchers[0].Progress = &weirv1.Progress{Copying: true, CopiedRows: 12, CopyTotal: 10}
	f.dispatchers[1].Progress = &weirv1.Progress{SkipReason: "R", SkipDetail: "run weir table copy"}
	for line, want := range map[string]string{
		"changefeed get shop": `(?s)degraded.*public.big: 250 of about 1000 rows \(25%\), ETA 1m30s\n.*public.it's\\x1b: R: d\n` +
			`.*weir table copy shop --table 'public.it'\\''s\\x1b'\nskipped +2 more`,
		"changefeed get shop -o json": `(?s)"skipped_tables".*"reason": "R".*"copies".*"table": "public.big".*"total": 1000.*"eta_ms": 90400`,
		"dispatcher get 1":            `copying +12 of about 10 rows \(99%\)\n$`,
		"dispatcher get 2":            `skipped +public.accounts: R: run weir table copy\n +next step +fix the cause\n +copy it again +weir table copy shop --table public.accounts\n$`,
	} {
		require.Regexp(t, want, run(t, f, strings.Fields(line)...).stdout)
	}
}

// An empty list prints a one-line hint.
func TestEmptyLists(t *testing.T) {
	for line, want := range map[string]string{
		"changefeed list":          "weir changefeed create",
		"table list shop":          "weir table add shop",
		"dispatcher list":          "no dispatchers match",
		"operator list":            "weir operator list --finished",
		"operator list --finished": "no finished operators",
		"node list":                "weir agent --node NAME",
		"barrier list":             "weir barrier list --ended",
		"barrier list --ended":     "no ended barriers",
	} {
		t.Run(line, func(t *testing.T) {
			r := run(t, &fakeServer{}, strings.Fields(line)...)
			require.Equal(t, ExitOK, r.code, r.stderr)
			require.Contains(t, r.stdout, want)
			require.Equal(t, 1, strings.Count(r.stdout, "\n"))
		})
	}
}

// Untrusted text in a cell must not move the cursor or break a line.
func TestNoControlCharacters(t *testing.T) {
	f := &fakeServer{feeds: []*weirv1.Changefeed{{Name: "a\x1b[2Jb\nc", Source: "wal2json:/x\ty"}}}
	r := run(t, f, "changefeed", "list")
	require.Equal(t, ExitOK, r.code)
	require.Equal(t, 2, strings.Count(r.stdout, "\n"))
	require.NotContains(t, r.stdout, "\x1b")
}
