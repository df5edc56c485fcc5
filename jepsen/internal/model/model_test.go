package model_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/model"
)

// script is a compact log: one command per entry, as `weir log show` prints it, prefixed with its request id.
type script struct {
	t *testing.T
	m *model.Model
}

func play(t *testing.T) *script {
	t.Helper()
	s := &script{t: t, m: model.New()}
	s.do("", "begin-term", "server=s1")
	s.do("", "begin-generation", "generation=1", "cluster=c", "why=bootstrap")
	for _, n := range []string{"n1", "n2", "n3"} {
		s.do("", "register-node", "node="+n, "boot_id=b", "lock_inode=7")
	}
	s.do("", "create-changefeed", "name=f", "sink=db", "sink_fenced=true",
		`tables=[{schema=public name=a} {schema=public name=b split_keys=["5" "\x7f"]}]`)
	return s
}

func (s *script) do(request, kind string, fields ...string) model.Verdict {
	s.t.Helper()
	e := &model.Entry{Index: s.m.Index + 1, Term: 1, Commands: []model.Command{{Kind: kind, Fields: fields, RequestID: request}}}
	require.NoError(s.t, s.m.Apply(e))
	return s.m.Verdicts[request]
}

// want applies a request and checks its reason, operator and epoch. Numbers are relative to the start of the generation.
func (s *script) want(reason string, operator, epoch uint64, kind string, fields ...string) {
	s.t.Helper()
	v := s.do(fmt.Sprintf("r%d", s.m.Index), kind, fields...)
	require.Equal(s.t, reason, v.Reason, "%s %v", kind, fields)
	require.Equal(s.t, [2]uint64{operator, epoch}, [2]uint64{v.Operator % (1 << 36), v.Epoch % (1 << 36)}, "%s %v", kind, fields)
}

func (s *script) says(node string, incarnation, dispatcher, epoch int, what string) {
	s.t.Helper()
	s.do("", "report-placements", "node="+node, fmt.Sprintf("incarnation=1.%d", incarnation),
		fmt.Sprintf("reports=[{placement_position={dispatcher=%d epoch=1.%d} what=%s}]", dispatcher, epoch, what))
}

func TestEachItemOfAdmitManyHasAVerdict(t *testing.T) {
	s := play(t)
	whole := s.do("r#0", "admit-many", "items=[{op=add dispatcher=1 to=n1} {op=add dispatcher=1 to=n2}]")
	winner := s.m.Verdicts["r#0/0"]
	require.Empty(t, winner.Reason)
	require.NotZero(t, winner.Operator)
	require.Equal(t, model.Verdict{Reason: "OPERATOR_EXISTS", Operator: winner.Operator, Index: whole.Index}, s.m.Verdicts["r#0/1"])
}

func TestOneOfSeveralRequestsIsAdmitted(t *testing.T) {
	s := play(t)
	s.want("", 1, 2, "admit-operator", "op=add", "dispatcher=1", "to=n1")
	s.want("OPERATOR_EXISTS", 1, 0, "admit-operator", "op=move", "dispatcher=1", "to=n2")
	s.says("n1", 1, 1, 2, "running")
	s.want("ALREADY_OWNED", 0, 2, "admit-operator", "op=add", "dispatcher=1", "to=n2")
	s.want("SAME_NODE", 0, 2, "admit-operator", "op=move", "dispatcher=1", "from_any=true", "to=n1")
	s.want("NOT_OWNER", 0, 2, "admit-operator", "op=move", "dispatcher=1", "from=n2", "to=n3")
	s.want("", 3, 2, "admit-operator", "op=move", "dispatcher=1", "from=n1", "to=n2")
	s.says("n1", 1, 1, 2, "stopped")
	s.says("n2", 2, 1, 4, "running")
	s.want("OPERATOR_FINISHED", 3, 0, "cancel-operator", "op=1.3")
	p, there := s.m.Placement(1)
	require.True(t, there)
	require.Equal(t, model.Placement{Phase: "running", Node: "n2", Epoch: 1<<36 + 4}, p)
}

func TestARepeatedRequestIsAppliedOnce(t *testing.T) {
	s := play(t)
	first := s.do("same", "admit-operator", "op=add", "dispatcher=1", "to=n1")
	require.Equal(t, first, s.do("same", "admit-operator", "op=add", "dispatcher=1", "to=n1"))
	require.Equal(t, 1, s.m.Repeats)
}

func TestAnExpiredNodeLosesEverything(t *testing.T) {
	s := play(t)
	s.want("", 1, 2, "admit-operator", "op=add", "dispatcher=1", "to=n1")
	s.want("", 3, 4, "admit-operator", "op=add", "dispatcher=2", "to=n2")
	s.says("n2", 2, 2, 4, "running")
	s.want("", 5, 4, "admit-operator", "op=move", "dispatcher=2", "from=n2", "to=n1")
	s.do("", "tick", "base=1.1", "bits=01")
	s.want("STALE_EXPIRE", 0, 0, "expire-node", "node=n1", "incarnation=1.1", "expect_tick=3")
	s.want("", 0, 0, "expire-node", "node=n1", "incarnation=1.1", fmt.Sprintf("expect_tick=%d", s.m.Index-1))
	p, _ := s.m.Placement(1)
	require.Equal(t, model.Placement{Phase: "absent"}, p)
	s.want("NODE_EXPIRED", 0, 0, "admit-operator", "op=add", "dispatcher=1", "to=n1")
	s.says("n2", 2, 2, 4, "stopped")
	p, _ = s.m.Placement(2)
	require.Equal(t, "absent", p.Phase, "its destination is lost")
}

func TestSplitsAndMergesReplaceDispatchers(t *testing.T) {
	s := play(t)
	s.want("", 1, 2, "admit-operator", "op=add", "dispatcher=2", "to=n1")
	s.says("n1", 1, 2, 2, "running")
	s.want("SPANS_DO_NOT_TILE", 0, 0, "admit-operator", "op=split", "dispatcher=2", `split_keys=["6"]`)
	s.want("", 3, 2, "admit-operator", "op=split", "dispatcher=2", `split_keys=["2"]`, `targets=[n2 ""]`)
	s.says("n1", 1, 2, 2, "stopped")
	_, there := s.m.Placement(2)
	require.False(t, there)
	s.says("n2", 2, 6, 5, "running")
	s.want("NOT_ADJACENT", 0, 0, "admit-operator", "op=merge", "sources=[6 3]")
	s.want("", 6, 5, "admit-operator", "op=merge", "sources=[7 6]")
	s.want("OPERATOR_EXISTS", 6, 0, "admit-operator", "op=add", "dispatcher=7", "to=n1")
	s.says("n2", 2, 6, 5, "stopped")
	_, there = s.m.Placement(8)
	require.True(t, there)
}

func TestARemovalHoldsItsRange(t *testing.T) {
	s := play(t)
	s.want("", 1, 2, "admit-operator", "op=add", "dispatcher=1", "to=n1")
	s.want("", 3, 2, "admit-operator", "op=remove", "dispatcher=1")
	s.want("", 3, 2, "admit-operator", "op=remove", "dispatcher=1")
	s.want("NOT_CANCELLABLE", 3, 0, "cancel-operator", "op=1.3")
	s.want("", 0, 0, "drop-tables", "changefeed=f", "tables=[public.a]")
	s.want("", 0, 0, "add-tables", "changefeed=f", "tables=[{schema=public name=a}]")
	s.want("RANGE_REMOVING", 3, 0, "admit-operator", "op=add", "dispatcher=6", "to=n2")
	s.says("n1", 1, 1, 2, "stopped")
	s.want("", 4, 5, "admit-operator", "op=add", "dispatcher=6", "to=n2")
	s.want("UNKNOWN_DISPATCHER", 0, 0, "admit-operator", "op=add", "dispatcher=1", "to=n2")
}

func TestAPauseStopsEverything(t *testing.T) {
	s := play(t)
	s.want("", 1, 2, "admit-operator", "op=add", "dispatcher=1", "to=n1")
	s.says("n1", 1, 1, 2, "running")
	s.want("", 3, 4, "admit-operator", "op=add", "dispatcher=2", "to=n2")
	s.want("", 0, 0, "pause-changefeed", "name=f")
	s.want("NOT_CANCELLABLE", 5, 0, "cancel-operator", "op=1.5")
	s.want("CHANGEFEED_PAUSED", 0, 0, "admit-operator", "op=move", "dispatcher=1", "from=n1", "to=n2")
	s.says("n1", 1, 1, 2, "stopped")
	s.says("n2", 2, 2, 4, "stopped")
	s.want("", 0, 0, "resume-changefeed", "name=f")
	s.want("CHANGEFEED_NOT_PAUSED", 0, 0, "resume-changefeed", "name=f")
	s.want("", 6, 7, "admit-operator", "op=add", "dispatcher=1", "to=n1")
	s.want("", 8, 9, "admit-operator", "op=add", "dispatcher=2", "to=n1")
}

func TestAProposalOfAnotherTermHasNoEffect(t *testing.T) {
	s := play(t)
	ask := model.Command{Kind: "admit-operator", Fields: []string{"op=add", "dispatcher=1", "to=n1"}, RequestID: "x", StampedTerm: 7}
	require.NoError(t, s.m.Apply(&model.Entry{Index: s.m.Index + 1, Term: 1, Commands: []model.Command{ask}}))
	require.NotContains(t, s.m.Verdicts, "x")
	ask.StampedTerm = 0
	require.NoError(t, s.m.Apply(&model.Entry{Index: s.m.Index + 1, Term: 2, Commands: []model.Command{ask}}))
	require.NotContains(t, s.m.Verdicts, "x", "that term has not begun")
}

func TestAnUnsupportedCommandStopsTheModel(t *testing.T) {
	s := play(t)
	next := func(kind string, fields ...string) error {
		return s.m.Apply(&model.Entry{Index: s.m.Index + 1, Term: 1, Commands: []model.Command{{Kind: kind, Fields: fields}}})
	}
	require.ErrorContains(t, next("report-barrier"), "the model does not support report-barrier")
	require.ErrorContains(t, next("tick", "bits=[1"), "is missing")
	require.ErrorContains(t, s.m.Apply(&model.Entry{Index: s.m.Index + 2}), "the log goes from entry")
}

func TestAPrintedLogIsReadBack(t *testing.T) {
	document := `{"entries": [{"index": 1, "term": 1, "kind": "no-op", "commands": []},
		{"index": 2, "term": 1, "kind": "commands", "commands": [
			{"kind": "begin-term", "fields": ["server=s1"], "by": "leader", "wall_ms": 4}]}]}`
	var lines bytes.Buffer
	require.NoError(t, model.Condense(strings.NewReader(document), &lines))
	path := filepath.Join(t.TempDir(), "log.jsonl")
	require.NoError(t, os.WriteFile(path, lines.Bytes(), 0o600))
	seen := 0
	m, err := model.Replay(model.Read(path), func(*model.Model) { seen++ })
	require.NoError(t, err)
	require.Equal(t, 2, seen)
	require.Equal(t, uint64(2), m.Index)
	require.Error(t, model.Condense(strings.NewReader(`{"error": {}}`), &lines))
	_, err = model.Replay(model.Read(path+"x"), nil)
	require.Error(t, err)
}

func TestMembershipAndRecordedVerdictsChangeNoPlacement(t *testing.T) {
	s := play(t)
	s.do("", "join-server", "server=s4")
	s.do("", "remove-server", "server=s1", "done=true")
	s.want("NO_SUCH_TABLE", 0, 0, "record-verdict", "reason=MALFORMED", "facts={limit=NO_SUCH_TABLE}")
	s.want("", 1, 2, "admit-operator", "op=add", "dispatcher=1", "to=n1")
}

func TestARequestAheadOfLogTimeIsDecidedOnlyAtItsRetry(t *testing.T) {
	s := play(t)
	decided := func() bool {
		c := model.Command{Kind: "register-node", Fields: []string{"node=n4"}, RequestID: "early", RequestTimeMS: 100}
		require.NoError(t, s.m.Apply(&model.Entry{Index: s.m.Index + 1, Term: 1, Commands: []model.Command{c}}))
		_, ok := s.m.Verdicts["early"]
		return ok
	}
	s.do("", "tick", "elapsed_ms=100")
	require.False(t, decided(), "a term's first tick does not advance log time")
	s.do("", "tick", "elapsed_ms=100")
	require.True(t, decided())
}
