package run

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// fakeRun is the evidence of a small run: requests through three servers, a partition that expires n1's lease so that n2
// takes over, and a server kill.
type fakeRun struct {
	setting   Setting
	ops       []history.Operation
	operators []checker.Operator
	hashes    []checker.Hash
	ledgers   map[string][]evidence.Line
	faults    []fault.Record
}

// second returns a timestamp within the run.
func second(s float64) int64 { return int64(1000*time.Second) + int64(s*float64(time.Second)) }

func newFakeRun() *fakeRun {
	e := &fakeRun{
		setting: Setting{
			Workload: "none", Faults: []string{"one-way-agent", "kill-leader"}, Seconds: 20, LeaseMS: 1000, Begun: second(0), Mended: second(22),
			Ended: second(30),
		},
		hashes: []checker.Hash{{Server: "s1", Life: 1, Index: 9, A: 1}, {Server: "s2", Life: 1, Index: 9, A: 1}},
		faults: []fault.Record{
			{
				N: 1, Kind: "one-way-agent", Family: fault.Network, Targets: []string{"n1"}, Begun: second(10), Mended: second(12.5), Calls: 1,
				Overlaps: 1,
			},
			{
				N: 2, Kind: "kill-leader", Family: fault.Processes, Targets: []string{"s1"}, Begun: second(20), Mended: second(21), Operations: 1,
				Trigger: "new term",
			},
		},
		ledgers: map[string][]evidence.Line{},
	}
	for i, name := range []string{"s1", "s2", "s3", "n1", "n2"} {
		role, incarnation := cluster.ServerRole, cluster.Incarnation{Process: name, Started: second(0), Signalled: second(29), Gone: second(29.1)}
		if i > 2 {
			role = cluster.AgentRole
		} else {
			n := uint64(i + 1)
			e.ops = append(e.ops, history.Operation{
				ID: i + 1, Client: "c", Request: name, Call: second(float64(i)), Return: second(float64(i) + 0.1), Tries: []string{name},
				Spec:   history.Spec{Kind: history.Add, Dispatcher: n, To: "n1"},
				Answer: history.Response{Outcome: history.OK, Index: 10 * n, Operator: 100 * n, Epoch: 1000 * n, Dispatcher: n},
			})
			e.operators = append(e.operators, checker.Operator{ID: 100 * n, Dispatcher: n, Since: 10 * n})
		}
		if name == "s1" {
			e.setting.Lives = append(e.setting.Lives, cluster.Incarnation{
				Process: name, Started: second(0), Signalled: second(20.001), Gone: second(20.01),
			})
			incarnation.Started = second(21)
		}
		e.setting.Processes = append(e.setting.Processes, ProcessInfo{Name: name, Role: role})
		e.setting.Lives = append(e.setting.Lives, incarnation)
	}
	e.owns("n1", "1.1", 1, 10.9, 2, 10.5)
	e.owns("n2", "1.2", 1, 28, 13, 14)
	return e
}

// owns records a node's ownership of a range: its gate transitions, and permitted calls at the given times.
func (e *fakeRun) owns(node, epoch string, opened, closed float64, calls ...float64) {
	line := evidence.Line{Node: node, Incarnation: "1." + node, Opening: 1}
	gate := func(edge string, at float64) {
		l := line
		l.Event, l.Edge, l.NoticedAt, l.Deadline = "gate", edge, second(at), second(closed)
		e.ledgers[node] = append(e.ledgers[node], l)
	}
	e.ledgers[node] = nil
	gate("opened", opened)
	for i, at := range calls {
		l := line
		l.Event, l.Call, l.Dispatcher, l.Epoch, l.Claim = "attempt", "claim", 1, epoch, uint64(i+1)
		l.Sink, l.Table, l.Begun = "s", "t", second(at)
		e.ledgers[node] = append(e.ledgers[node], l)
		l.Event, l.Allowed, l.Returned, l.Outcome = "outcome", second(at)+1, second(at)+2, "accepted"
		e.ledgers[node] = append(e.ledgers[node], l)
	}
	gate("closed", closed)
}

// verdict writes the run directory and runs the checkers on it.
func (e *fakeRun) verdict(t *testing.T) (string, error) {
	t.Helper()
	dir := t.TempDir()
	whole := func(name string, v any) {
		raw, err := json.Marshal(v)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), raw, 0o600))
	}
	whole("run.json", e.setting)
	whole("operators.json", e.operators)
	whole("hashes.json", e.hashes)
	require.NoError(t, jsonfile.WriteLines(filepath.Join(dir, "history.jsonl"), e.ops))
	require.NoError(t, jsonfile.WriteLines(filepath.Join(dir, "faults.jsonl"), e.faults))
	require.NoError(t, jsonfile.WriteLines(filepath.Join(dir, "states.jsonl"), []state{{At: second(1), Leader: "s1"}}))
	require.NoError(t, jsonfile.WriteLines(filepath.Join(dir, "owners.jsonl"), []Placement{
		{Dispatcher: 1, Node: "n1", Epoch: 1<<36 | 1, Began: second(1), Ended: second(11.5), Reason: "NODE_EXPIRED"},
	}))
	for node, lines := range e.ledgers {
		require.NoError(t, jsonfile.WriteLines(filepath.Join(dir, node+".ledger.jsonl"), lines))
	}
	var out bytes.Buffer
	s := &Summary{Run: "run", Folder: dir}
	require.NoError(t, runChecks(t.Context(), &Workload{Name: "none"}, s))
	err := s.finish(&Options{Out: &out, Keep: true})
	return out.String(), err
}

// A harness bug must fail an otherwise clean run. The classification of unknown outcomes and the determinism of seeds are
// tested in packages caller and fault.
func TestAHarnessBugFailsTheRun(t *testing.T) {
	out, err := newFakeRun().verdict(t)
	require.NoError(t, err, "the unmodified run passes\n%s", out)
	for name, tc := range map[string]struct {
		breaks func(*fakeRun)
		says   string
	}{
		"partitions have no effect": {func(e *fakeRun) { e.owns("n1", "1.1", 1, 12.8, 2, 10.5, 12) }, "could still write there"},
		"faults are healed at once": {func(e *fakeRun) {
			for i := range e.faults {
				e.faults[i].Mended = e.faults[i].Begun + 1000
			}
		}, "faults that lasted their minimum duration: 0"},
		"killed processes survive": {func(e *fakeRun) { e.setting.Lives = e.setting.Lives[1:] }, "nothing was killed"},
		"no faults are injected":   {func(e *fakeRun) { e.faults = nil }, "faults: 0"},
		"faults hit nothing": {func(e *fakeRun) {
			for i := range e.faults {
				e.faults[i].Calls, e.faults[i].Operations = 0, 0
			}
		}, "faults that hit work in flight: 0"},
		"all clients use one server": {func(e *fakeRun) {
			for i := range e.ops {
				e.ops[i].Tries = []string{"s1"}
			}
		}, "servers that returned verdicts: 1"},
		"the checks get an empty history": {func(e *fakeRun) { e.ops = nil }, "had no data"},
		"ledgers have another clock": {func(e *fakeRun) {
			for i := range e.ledgers["n1"] {
				l := &e.ledgers["n1"][i]
				for _, at := range []*int64{&l.Begun, &l.Allowed, &l.Returned, &l.NoticedAt, &l.Deadline} {
					*at = max(0, *at-second(0))
				}
			}
		}, "its times are not those of CLOCK_BOOTTIME"},
		"ledgers are not written": {func(e *fakeRun) { clear(e.ledgers) }, "had no data"},
	} {
		t.Run(name, func(t *testing.T) {
			e := newFakeRun()
			tc.breaks(e)
			out, err := e.verdict(t)
			require.ErrorIs(t, err, ErrFailed)
			require.Contains(t, out, tc.says)
		})
	}
}
