package cli

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// Bad input yields one error and its exit code, and sends no mutation.
func TestBadInput(t *testing.T) {
	log := logFile(t)
	damaged := filepath.Join(t.TempDir(), "damaged.ndjson")
	require.NoError(t, os.WriteFile(damaged, []byte("{\"action\":\"B\",\"nextlsn\":\"0/1\"}\nnonsense\n"), 0o600))
	create := "changefeed create shop --sink sqlite:/db --source wal2json:" + log + " "
	for _, c := range []struct {
		name, line string
		code       int
		message    string
	}{
		{"nothing", "", ExitUsage, "weir --help"},
		{"unknown command", "frobnicate", ExitUsage, "unknown command frobnicate"},
		{"unknown flag", "node list --bogus", ExitUsage, "unknown flag --bogus"},
		{"missing name", "node get", ExitUsage, "incomplete"},
		{"bad output", "node list -o yaml", ExitUsage, "--output must be one of"},
		{"bad servers", "node list --servers localhost", ExitUsage, "Use HOST:PORT"},
		{"bad directory", "node list --dir /nonexistent", ExitUsage, "weir-dev.json not found"},
		{"no time", "node list --timeout 0s", ExitUsage, "Use a positive duration"},
		{"bad operator", "operator wait x", ExitUsage, "Use GENERATION.SEQUENCE"},
		{"operator zero", "operator cancel 0", ExitUsage, "Use GENERATION.SEQUENCE"},
		{"bad dispatcher", "dispatcher get x", ExitUsage, "x"},
		{"bad epoch", "operator move 1 --to n2 --expect-epoch x", ExitUsage, "--expect-epoch \"x\""},
		{"two origins", "operator move 1 --to n2 --from n1 --from-absent", ExitUsage, "can't be used together"},
		{"bad request id", "changefeed pause shop --request-id r@x", ExitUsage, "Use ID or ID@TIME"},
		{"long request id", "changefeed pause shop --request-id " + strings.Repeat("x", 65), ExitUsage, "1 to 64 bytes"},
		{"table without changefeed", "dispatcher list --table t", ExitUsage, "Add --changefeed"},
		{"unknown phase", "dispatcher list --phase odd", ExitUsage, "--phase must be one of"},
		{"past without dry run", "changefeed pause shop --at 7", ExitUsage, "Add --dry-run"},
		{"not a barrier position", "barrier get shop 7/rows", ExitUsage, "7/rows is not a barrier position"},
		{"no position", "barrier get shop x", ExitUsage, "Use TS or TS/STAGE"},
		{"undecided decision", "barrier decide shop 200", ExitUsage, "then add --as written"},
		{"few targets", "operator split 2 --key x:aa --to n1", ExitUsage, "for 2 spans"},
		{"odd key", "operator split 2 --key x:a", ExitUsage, "in hexadecimal"},
		{"mixed keys", "operator split 2 --key x:aa --key 7", ExitUsage, "not both"},
		{"merge of one", "operator merge 5", ExitUsage, "Name two or more"},
		{"no batch", "operator admit-many /nonexistent", ExitUsage, "cannot be read"},
		{"no setting", "policy set fail_after", ExitUsage, "Use NAME=VALUE"},
		{"unknown setting", "policy set x=1", ExitUsage, "weir policy get shows"},
		{"bad setting", "policy set fail_after=x", ExitUsage, "Use a number"},
		{"bad switch", "policy set cancel_stuck=7", ExitUsage, "Use true or false"},
		{"nothing to update", "changefeed update shop", ExitUsage, "nothing to update"},
		{"short lag threshold", "changefeed update shop --lag-threshold 10ms", ExitUsage, "from 1s to 720h"},
		{"key without parentheses", create + "--table accounts,at=1,2", ExitUsage, "composite keys in parentheses"},
		{"wrong case", create + "--table Accounts", ExitUsage, "If you mean public.accounts"},
		{"bad from", "changefeed resume shop --from x", ExitUsage, "--from"},
		{"no data directory", "log show", ExitUsage, "--data-dir is missing"},
		{"not a data directory", "log replay --data-dir /", ExitFailed, "is not a server's data directory"},
		{"unknown changefeed", "changefeed get x", ExitRejected, "UNKNOWN_CHANGEFEED: x does not exist"},
		{"unknown dispatcher", "dispatcher get 99", ExitRejected, "UNKNOWN_DISPATCHER"},
		{"unknown operator", "operator get 29.99", ExitRejected, "NO_SUCH_OPERATOR"},
		{"unknown node", "node get n9", ExitRejected, "UNKNOWN_NODE: n9 does not exist"},
		{"unknown source", "changefeed create s --sink sqlite:/db --source mysql:/x --table t", ExitUsage, "or wal2json:PATH"},
		{"password in a source", "changefeed create s --sink sqlite:/db --source postgres://u:secret@h/d --table t", ExitUsage, "~/.pgpass"},
		{"install without a URI", "source install", ExitUsage, "--print"},
		{"source without path", "changefeed create s --sink sqlite:/db --source wal2json: --table t", ExitUsage, "The path is missing"},
		{"unknown sink", "changefeed create s --sink kafka:x --source wal2json:/x --table t", ExitUsage, "Use sqlite:PATH"},
		{"no log", "changefeed create s --sink sqlite:/db --source wal2json:/nonexistent --table t", ExitUsage, "/nonexistent"},
		{"damaged log", "changefeed create s --sink sqlite:/db --source wal2json:" + damaged + " --table t", ExitUsage, "MALFORMED_LOG"},
		{"bad source option", "changefeed create s --sink sqlite:/db --source wal2json:" + log + "?x=1 --table t", ExitUsage, "INVALID_SOURCE"},
		{"bad start", create + "--table accounts --start x", ExitUsage, "--start"},
		{"table added from now", "table add shop --table accounts --start now", ExitUsage, "--start"},
		{"unknown table", create + "--table nosuch", ExitUsage, "The source has public.accounts, public.names"},
		{"unknown table split", create + "--table nosuch,split=2 --unseen", ExitUsage, "once the log holds rows"},
		{"no table name", create + "--table ,split=2", ExitUsage, "The name is missing"},
		{"split zero", create + "--table accounts,split=0", ExitUsage, "Use a number of spans"},
		{"split word", create + "--table accounts,split=x", ExitUsage, "Use a number of spans"},
		{"split too often", create + "--table accounts,split=7", ExitUsage, "TOO_FEW_KEYS"},
		{"split and at", create + "--table accounts,split=2,at=3", ExitUsage, "not both"},
		{"unknown option", create + "--table accounts,into=2", ExitUsage, "unknown option"},
		{"bad key", create + "--table accounts,at=x", ExitUsage, "not a 64-bit integer"},
		{"keys out of order", create + "--table accounts,at=5:3", ExitUsage, "Write the keys in order"},
		{"too many columns", create + "--table accounts,at=(1,2)", ExitUsage, "primary key of 1 columns"},
		{"no script", "scenario run /nonexistent", ExitUsage, "does not exist"},
		{"peer", "server --id s1 --data /d --peer s1", ExitUsage, "Use ID=RAFT_ADDRESS=GRPC_ADDRESS"},
		{"not a peer", "server --id s4 --data /d --peer s1=a:1=b:2", ExitUsage, "does not name server s4 itself"},
		{"bad profile", "agent --node n --data /d --servers a:1 --profile slow", ExitUsage, "--profile must be one of"},
		{"even servers", "dev --servers 2", ExitUsage, "Use 1, 3 or 5"},
		{"many agents", "dev --agents 99", ExitUsage, "Use 0 to 32"},
		{"exit without demo", "dev --exit", ExitUsage, "--exit requires a demo"},
		{"small demo", "dev --demo shop --agents 1", ExitUsage, "at least 3 servers and 2 agents"},
		{"unknown demo", "dev --demo x", ExitUsage, "--demo must be one of"},
		{"no pace", "dev --demo shop --pace 0s", ExitUsage, "Use 1s to 1h"},
		{"unknown shell", "completion tcsh", ExitUsage, "must be one of"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := shop()
			r := run(t, f, strings.Fields(c.line)...)
			require.Equal(t, c.code, r.code, r.stderr)
			require.Contains(t, r.stderr, c.message)
			require.True(t, strings.HasPrefix(r.stderr, "weir: "), r.stderr)
			require.Contains(t, r.stderr, "\n  Next step: ")
			require.NotRegexp(t, `\b[Ww]ant\b`, r.stderr)
			require.NotContains(t, strings.TrimSpace(firstLine(r.stderr)), "panic")
			require.Empty(t, r.stdout)
			require.Nil(t, f.header, "no mutation may be sent")
			require.Nil(t, r.dev)
			require.Nil(t, r.server)
		})
	}
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// Each error class has its own exit code, and the output includes the remedy.
func TestExitCodes(t *testing.T) {
	for _, c := range []struct {
		name    string
		err     error
		code    int
		class   string
		message []string
	}{
		{
			"rejected", rejection("OPERATOR_EXISTS", "dispatcher 1 is in move 29.13; wait for it with: weir operator wait 29.13",
				map[string]string{
					"class": "rejected", "operator": "1992864825357", "operator_kind": "move", "node": "n2", "log_time_ms": "7",
					"summary": "dispatcher 1 is in move 29.13", "next_step": "wait for it with: weir operator wait 29.13",
				}),
			ExitRejected, "rejected",
			[]string{
				"weir: OPERATOR_EXISTS: dispatcher 1 is in move 29.13\n  Next step: Wait for it with: weir operator wait 29.13\n",
				"operator=29.13 operator_kind=move node=n2\n",
			},
		},
		{"not proposed", notReached(), ExitNotReached, "not_reached", []string{"NO_LEADER"}},
		{
			"unknown", &client.Error{Class: client.Unknown, Reason: "OUTCOME_UNKNOWN", Message: "it is not known"},
			ExitUnknown, "unknown",
			[]string{"run the same command with: --request-id r1@61000\n"},
		},
		{
			"invalid", &client.Error{Class: client.Invalid, Reason: "MALFORMED", Message: "name is empty"}, ExitUsage, "usage",
			[]string{"MALFORMED"},
		},
		{
			"fault", &client.Error{Class: client.Fault, Reason: "INTERNAL", Message: "the server failed"}, ExitFailed, "failed",
			[]string{"INTERNAL"},
		},
		{"late", context.DeadlineExceeded, ExitNotReached, "not_reached", []string{"--timeout"}},
		{"other", errors.New("odd"), ExitFailed, "failed", []string{"odd"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := shop()
			f.err = c.err
			r := run(t, f, "changefeed", "pause", "shop", "--request-id", "r1")
			require.Equal(t, c.code, r.code)
			require.Empty(t, r.stdout)
			for _, s := range c.message {
				require.Contains(t, r.stderr, s)
			}

			f = shop()
			f.err = c.err
			r = run(t, f, "changefeed", "pause", "shop", "--request-id", "r1", "-o", "json")
			var doc struct{ Error call.ErrorRow }
			require.NoError(t, json.Unmarshal([]byte(r.stderr), &doc), r.stderr)
			require.Equal(t, c.class, doc.Error.Class)
			require.Equal(t, c.code, doc.Error.Code)
			require.NotEmpty(t, doc.Error.Summary)
			require.NotEmpty(t, doc.Error.NextStep)
			require.NotContains(t, doc.Error.Summary, ";")
			require.True(t, strings.HasPrefix(doc.Error.RequestID, "r1"))
			require.Empty(t, r.stdout)
		})
	}
}

// Waiting for an operator that did not succeed is a failure.
func TestWaitFailsForACanceledOperator(t *testing.T) {
	f := shop()
	o := ended(f.operators[0], 3)
	f.waits = []waitResponse{{operator: o}}
	r := run(t, f, "operator", "wait", "29.13")
	require.Equal(t, ExitFailed, r.code)
	require.Contains(t, r.stdout, "has ended: canceled")
	require.Contains(t, r.stderr, "OPERATOR_CANCELED")
}

// A wait that times out reports what the operator is waiting for.
func TestWaitTimeoutNamesTheBlocker(t *testing.T) {
	f := shop()
	f.waits = f.waits[:1]
	r := run(t, f, "operator", "wait", "29.13", "--for", "50ms")
	require.Equal(t, ExitFailed, r.code)
	require.Contains(t, r.stderr, "has not ended after 50ms\n  Cause:     It waits for node n1 to stop dispatcher 1")
}

// Differing state hashes are a failure, but the status is still printed.
func TestStatusFailsOnDifferentStateHashes(t *testing.T) {
	f := shop()
	f.status.HashesEqual = false
	r := run(t, f, "cluster", "status")
	require.Equal(t, ExitFailed, r.code)
	require.Contains(t, r.stderr, "STATE_DIFFERS")
	require.Contains(t, r.stdout, "s3")
	require.NotContains(t, r.stdout, "are equal")
}

// Ctrl-C ends a wait at once, as a failure.
func TestInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	f := shop()
	f.waits = nil
	r := runIn(ctx, f, "operator", "wait", "29.13")
	require.Equal(t, ExitFailed, r.code)
	require.Contains(t, r.stderr, "interrupted")
}

func TestRaftErrorKeepsItsReasonUpToTheExitCode(t *testing.T) {
	for class, want := range map[raftnode.Class]struct {
		code int
		text string
	}{
		raftnode.ClassNotLeader:        {ExitNotReached, "NO_LEADER: "}, // the rig knows no other server
		raftnode.ClassOverloaded:       {ExitNotReached, "OVERLOADED: "},
		raftnode.ClassTransferring:     {ExitNotReached, "TRANSFERRING: "},
		raftnode.ClassUnknownOutcome:   {ExitUnknown, "OUTCOME_UNKNOWN: "},
		raftnode.ClassShuttingDown:     {ExitNotReached, "SHUTTING_DOWN: "},
		raftnode.ClassFenced:           {ExitNotReached, "SERVER_FENCED: "},
		raftnode.ClassTooLarge:         {ExitUsage, "COMMAND_TOO_LARGE: .*the detail"},
		raftnode.ClassDiskSpaceLow:     {ExitRejected, "DISK_SPACE_LOW: .*the detail"},
		raftnode.ClassDiskSpaceLow + 1: {ExitUnknown, "OUTCOME_UNKNOWN: "},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newScriptedRig(t)
			r.timeout = "1s"
			r.script.intercept.Store(new(func(fsm.Command) error { return &raftnode.Error{Class: class, Detail: "the detail"} }))
			got := r.run("changefeed pause shop")
			require.Regexp(t, "(?is)^weir: "+want.text, got.stderr)
			require.Equal(t, want.code, got.code, got.stderr)
			require.Equal(t, class.MaybeProposed(), got.code == ExitUnknown, got.stderr)
		})
	}
}
