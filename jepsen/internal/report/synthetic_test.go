package report_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// syntheticRun describes a generated run under faults.
type syntheticRun struct {
	length              time.Duration
	nodes, dispatchers  int
	operations          int
	calls               time.Duration // between two calls of a dispatcher to its sink
	faults              time.Duration // between two faults
	overlapping, silent bool          // an old owner writes 700 ms too long; violations have no times
}

const start = int64(5_000_000_000_000)

// tenMinutes describes a run with ten minutes of data.
func tenMinutes() syntheticRun {
	return syntheticRun{
		length: 10 * time.Minute, nodes: 6, dispatchers: 1000, operations: 300_000, calls: 1500 * time.Millisecond,
		faults: 1200 * time.Millisecond,
	}
}

// longRun caches that run, which takes seconds to build.
var longRun = sync.OnceValue(func() *report.Run { return tenMinutes().build() })

func twentySeconds() syntheticRun {
	return syntheticRun{
		length: 20 * time.Second, nodes: 3, dispatchers: 12, operations: 4000, calls: 40 * time.Millisecond, faults: 2 * time.Second,
	}
}

// build generates the run and applies the real checkers.
func (spec syntheticRun) build() *report.Run {
	r := rand.New(rand.NewPCG(1, 2))
	end := start + int64(spec.length)
	agents := &evidence.Agents{}
	out := &report.Run{
		Folder: "jepsen/store/made", Agents: agents, Begin: start, End: end,
		Setting: run.Setting{
			Workload: "ownership", Faults: []string{"kill", "pause", "one-way"}, LeaseMS: 1000, Begun: start, Ended: end, Build: "nothing",
		},
		Summary: &run.Summary{
			Run: "run", Seed: 7, Rerun: "go run ./jepsen/cmd/jepsen run --workload ownership --faults kill,pause,one-way --time 600s --seed 7",
			Folder: "jepsen/store/made",
		},
	}
	spec.addFaults(r, out)
	for n := range spec.nodes {
		agents.Edges = append(agents.Edges, spec.gate(out, fmt.Sprintf("n%d", n+1))...)
	}
	epoch := uint64(0)
	for d := range spec.dispatchers {
		spec.own(r, out, uint64(d+1), &epoch)
	}
	spec.addOperations(r, out)
	for i, at := 0, start; at < end; i, at = i+1, at+int64(37*time.Second) {
		out.States = append(out.States,
			report.State{At: at, Leader: fmt.Sprintf("s%d", i%3+1), Term: uint64(i + 2), Applied: map[string]uint64{"s1": 0, "s2": 0, "s3": 0}},
			report.State{At: min(end, at+int64(36400*time.Millisecond)), Term: uint64(i + 2)})
	}
	spec.check(out)
	return out
}

func (spec syntheticRun) addFaults(r *rand.Rand, out *report.Run) {
	kinds := []struct {
		kind   string
		family fault.Family
	}{
		{"kill", "process"}, {"pause", "process"}, {"one-way", "network"}, {"isolate", "network"}, {"clock-jump", "clock"}, {"disk-hang", "disk"},
	}
	for n, at := 1, start+int64(spec.faults); at < out.End-int64(3*time.Second); n, at = n+1, at+int64(spec.faults) {
		k := kinds[r.IntN(len(kinds))]
		victim := fmt.Sprintf("n%d", 1+r.IntN(spec.nodes))
		if r.IntN(3) == 0 {
			victim = fmt.Sprintf("s%d", 1+r.IntN(3))
		}
		f := fault.Record{
			N: n, Kind: k.kind, Family: k.family, Targets: []string{victim}, Detail: k.kind + " of " + victim, Begun: at,
			Mended: at + int64(200*time.Millisecond) + r.Int64N(int64(2*time.Second)), Operations: r.IntN(5), Calls: r.IntN(3), Overlaps: r.IntN(2),
		}
		if r.IntN(4) == 0 {
			f.Trigger = "new term"
		}
		out.Faults = append(out.Faults, f)
		if k.kind == "kill" {
			out.Setting.Lives = append(out.Setting.Lives, cluster.Incarnation{Process: victim, Signalled: f.Begun, Gone: f.Begun + 1_000_000})
		}
	}
}

// gate opens at the start, and closes during long pauses and partitions of its node.
func (spec syntheticRun) gate(out *report.Run, node string) []evidence.GateTransition {
	edges := []evidence.GateTransition{{Node: node, Incarnation: "1", Opening: 1, Kind: "opened", NoticedAt: start + 1}}
	for i, f := range out.Faults {
		last := edges[len(edges)-1]
		shut := f.Begun + int64(time.Second)
		if f.Targets[0] != node || f.Mended < shut+50_000_000 || f.Begun < last.NoticedAt {
			continue
		}
		edges = append(edges,
			evidence.GateTransition{
				Node: node, Incarnation: "1", Opening: last.Opening, Kind: []string{"closed", "fenced"}[i%2], NoticedAt: shut + 3_000_000,
				Deadline: shut, Reason: "LEASE_EXPIRED",
			},
			evidence.GateTransition{Node: node, Incarnation: "1", Opening: last.Opening + 1, Kind: "opened", NoticedAt: f.Mended + 50_000_000})
	}
	return edges
}

// opening returns the opening number of a node's gate at a given time, or 0 if it is closed.
func opening(edges []evidence.GateTransition, node string, at int64) uint64 {
	open := uint64(0)
	for i := range edges {
		switch e := &edges[i]; {
		case e.Node != node:
		case e.Kind == "opened" && e.NoticedAt <= at:
			open = e.Opening
		case e.Kind != "opened" && e.Deadline <= at:
			open = 0
		}
	}
	return open
}

// own reassigns a dispatcher to the next node a few times during the run.
func (spec syntheticRun) own(r *rand.Rand, out *report.Run, id uint64, epoch *uint64) {
	table := fmt.Sprintf("public.orders%03d", id)
	for at := start + r.Int64N(int64(time.Second)); at < out.End; {
		*epoch++
		node := fmt.Sprintf("n%d", 1+int(*epoch)%spec.nodes)
		until := min(out.End, at+int64(spec.length)/8+r.Int64N(int64(spec.length)/4))
		out.Tenancies = append(out.Tenancies, run.Placement{
			Dispatcher: id, Table: table, Node: node, Epoch: *epoch, Began: at, Ended: until,
		})
		out.Operators = append(out.Operators, checker.Operator{
			ID: *epoch, Kind: "move", Dispatcher: id, Since: *epoch * 7, Ended: *epoch*7 + 3, Result: "done",
		})
		last := until
		if spec.overlapping && id == 5 && until < out.End {
			last += int64(700 * time.Millisecond)
		}
		for begun := at; begun < last; begun += int64(spec.calls)/2 + r.Int64N(int64(spec.calls)) {
			gate := opening(out.Agents.Edges, node, begun+50_000)
			if gate == 0 {
				continue
			}
			c := evidence.Call{
				Node: node, Incarnation: "1", Opening: gate, Kind: "write", Dispatcher: id, Epoch: evidence.Epoch(*epoch), Claim: 1,
				Sink:  "sqlite:shop.db",
				Table: table, Begun: begun, Allowed: begun + 50_000, Returned: begun + 2_000_000 + r.Int64N(9_000_000), Outcome: "accepted",
			}
			if begun > until {
				c.Outcome = "fenced"
			}
			out.Agents.Calls = append(out.Agents.Calls, c)
		}
		at = until + 5_000_000 + int64(r.ExpFloat64()*4e8)
	}
}

func (spec syntheticRun) addOperations(r *rand.Rand, out *report.Run) {
	for i := range spec.operations {
		call := start + int64(i)*int64(spec.length)/int64(spec.operations)
		op := &history.Operation{
			ID: i, Client: fmt.Sprintf("roam%d", i%24), Request: fmt.Sprintf("r-%d", i), Call: call,
			Return: call + int64(r.ExpFloat64()*6e6) + 500_000,
			Spec:   history.Spec{Kind: history.Move, Dispatcher: uint64(1 + r.IntN(spec.dispatchers)), FromAny: true, To: "n1"},
			Answer: history.Response{Outcome: history.OK, Index: uint64(i + 1), Operator: uint64(i + 1)},
		}
		switch {
		case (call-start)%int64(37*time.Second) > int64(36400*time.Millisecond):
			op.Answer = history.Response{Outcome: history.Unknown, Reason: "DEADLINE"}
			op.Return += int64(400 * time.Millisecond)
		case i%3 == 0:
			op.Answer = history.Response{Outcome: history.Rejected, Reason: "OPERATOR_EXISTS", Index: uint64(i + 1), Operator: uint64(i)}
		}
		out.Operations = append(out.Operations, op)
	}
}

func (spec syntheticRun) check(r *report.Run) {
	s := r.Summary
	s.Outcomes = map[string]int{}
	for _, op := range r.Operations {
		s.Outcomes[op.Answer.Outcome.String()+" "+op.Answer.Reason]++
	}
	gates := checker.Gates(r.Agents, nil)
	if spec.silent {
		gates.Instants = nil
	}
	s.Reports = append(s.Reports, gates, checker.RealTime(r.Operations))
	s.Counts = []run.Count{{Name: "faults that hit work in flight", Have: float64(len(r.Faults)), Floor: 2}}
	s.Notes = []string{"a synthetic run"}
}
