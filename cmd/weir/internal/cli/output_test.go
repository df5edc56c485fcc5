package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fsm"
)

const controls = "\x1b[2J\r\a\x7f\u009b\u202e\nforged"

// taint appends control characters to every string of the messages, except for the names that the commands look up.
func taint[M proto.Message](messages ...M) {
	for _, message := range messages {
		m := message.ProtoReflect()
		m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			switch {
			case f.IsList() && f.Message() != nil:
				for i := range v.List().Len() {
					taint(v.List().Get(i).Message().Interface())
				}
			case f.IsList(), f.IsMap():
			case f.Message() != nil:
				taint(v.Message().Interface())
			case f.Kind() == protoreflect.StringKind && f.Name() != "name":
				m.Set(f, protoreflect.ValueOfString(v.String()+controls))
			}
			return true
		})
	}
}

func requireEscaped(t *testing.T, r result) {
	t.Helper()
	for _, raw := range []string{"\x1b", "\r", "\a", "\x7f", "\u009b", "\u202e", "\xff", "\nforged"} {
		require.NotContains(t, r.stdout+r.stderr, raw)
	}
}

func TestEveryCommandEscapesItsOutput(t *testing.T) {
	for name, line := range goldens() {
		t.Run(name, func(t *testing.T) {
			for _, format := range []string{"", " -o json"} {
				f := shop()
				taint(f.feeds...)
				taint(f.tables...)
				taint(f.dispatchers...)
				taint(f.operators...)
				taint(f.nodes...)
				taint(f.concerns...)
				taint(f.barriers...)
				taint(f.verdicts...)
				taint[proto.Message](f.history, f.status, f.explained, f.verdict, f.state)
				requireEscaped(t, run(t, f, strings.Fields(line+format)...))
			}
		})
	}
}

func TestArgumentsAndErrorsAreEscaped(t *testing.T) {
	for _, err := range []error{nil, errors.New(controls + "\xff"), rejection("UNKNOWN_NODE", controls, map[string]string{"node": controls})} {
		for _, line := range []string{"", "changefeed pause", "changefeed pause -o json", "node get", "table list", "scenario run"} {
			r := run(t, &fakeServer{err: err}, append(strings.Fields(line), controls)...)
			requireEscaped(t, r)
			requireEscaped(t, run(t, &fakeServer{err: err}, append(strings.Fields(line), "\xff")...))
			require.Contains(t, r.stdout+r.stderr, `\u202e`, line)
		}
	}
}

func TestScriptsKeepTheirLines(t *testing.T) {
	require.Greater(t, strings.Count(run(t, shop(), "source", "install", "--print").stdout, "\n"), 1)
	require.Regexp(t, `^{\s+"script": "`, run(t, shop(), "source", "install", "--print", "-o", "json").stdout)
}

func TestRejectedSplitShowsDecodedKeys(t *testing.T) {
	const key = "\x20\x80\x00\x00\x00\x00\x00\x00\x46"
	for want, span := range map[string]fsm.Span{"[-inf, (70))": {End: key}, "[(70), +inf)": {Start: key}} {
		v := fsm.Verdict{Reason: fsm.SpansDoNotTile, Facts: fsm.Facts{Detail: span.String()}}
		f := &fakeServer{err: rejection(v.Reason.String(), v.Sentence(), map[string]string{"detail": v.Facts.Detail})}
		require.Contains(t, run(t, f, "operator", "split", "1", "--key", "x:00").stderr, want)
	}
}

func TestVersionFlag(t *testing.T) {
	require.Equal(t, run(t, shop(), "version"), run(t, shop(), "--version"))
}

func TestQuorumLossAdvice(t *testing.T) {
	for _, reason := range []string{"SERVER_FENCED", "NO_LEADER"} {
		r := run(t, &fakeServer{err: &client.Error{Class: client.NotProposed, Reason: reason, Message: "ask another one"}}, "node", "list")
		require.Equal(t, ExitNotReached, r.code)
		require.Regexp(t, reason+": .*quorum.*\n  Cause: .*\n  Next step: .*majority.*weir status\n", r.stderr)
		require.NotContains(t, r.stderr, "another")
	}
}

func TestAnUnreachableLeaderIsNoLossOfQuorum(t *testing.T) {
	failure := &client.Error{Class: client.NotProposed, Reason: "LEADER_UNREACHABLE", Message: "s1:7000 cannot be reached"}
	r := run(t, &fakeServer{err: failure}, "node", "list")
	require.Equal(t, ExitNotReached, r.code)
	require.Regexp(t, "Cause: .*1:7000.*\n  Next step: .*weir cluster transfer\n", r.stderr)
	require.NotContains(t, r.stderr, "quorum")
}
