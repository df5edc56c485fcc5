package checker_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

func TestProgress(t *testing.T) {
	rest := checker.Convergence{Begun: 1, Ended: 1 + int64(time.Second), Bound: int64(time.Minute)}
	clean(t, checker.Progress(&rest))
	rest.Ended = 2 * int64(time.Minute)
	broken(t, checker.Progress(&rest), "is the bound")
	rest.Left = []checker.PendingWork{{What: "operator 7 runs", Why: "n1 must stop it"}}
	broken(t, checker.Progress(&rest), "operator 7 runs: n1 must stop it")
	rest.Left = []checker.PendingWork{{What: "operator 7 runs"}}
	broken(t, checker.Progress(&rest), "no cause is reported")
	rest.Left = []checker.PendingWork{{What: "dispatcher 3 has reached 5 of 9", Running: true}}
	broken(t, checker.Progress(&rest), "has reached 5 of 9")
}

// sinkWrite returns a sink ledger entry.
func sinkWrite(id int64, table string, ts uint64, rows, at int64) evidence.Entry {
	return evidence.Entry{ID: id, Op: "write", Table: table, TS: ts, Stage: 1, Rows: rows, At: at}
}

func TestWatermark(t *testing.T) {
	entries := []evidence.Entry{sinkWrite(1, "t", 10, 2, 100), sinkWrite(2, "t", 20, 2, 200), sinkWrite(3, "t", 20, 0, 300)}
	check := func(marks ...checker.WatermarkSample) *checker.Report { return checker.Watermark("f", marks, entries) }
	clean(t, check(checker.WatermarkSample{At: 90, TS: 10}, checker.WatermarkSample{At: 150, TS: 15},
		checker.WatermarkSample{At: 250, TS: 30}))
	broken(t, check(checker.WatermarkSample{At: 90, TS: 5}, checker.WatermarkSample{At: 150, TS: 25}), "after the watermark had reached 25")
	broken(t, check(checker.WatermarkSample{At: 90, TS: 9}, checker.WatermarkSample{At: 150, TS: 8}), "went back from 9 to 8")
}

func TestBarriers(t *testing.T) {
	log := checker.ExpectedBarriers{Every: 100, From: 10, To: 250, Truncates: map[string][]uint64{"a": {150}}}
	told := func(ts, opened uint64) checker.Barrier {
		return checker.Barrier{TS: ts, Result: "written", Opened: opened, Granted: opened, Written: opened + 1, Ended: opened + 2, Permissions: 1}
	}
	events := []checker.Barrier{told(100, 10), told(150, 20), told(200, 30)}
	event := func(id int64, ts uint64, stage int64) evidence.Entry {
		return evidence.Entry{ID: id, Op: "ddl", Table: "trigger", TS: ts, Stage: stage}
	}
	moved := []checker.Operator{{ID: 1, Kind: "move", Since: 19, Ended: 21}}
	check := func(list []checker.Barrier, entries ...evidence.Entry) *checker.Report {
		return checker.Barriers("f", list, moved, entries, nil, &log)
	}
	good := []evidence.Entry{
		sinkWrite(1, "a", 99, 1, 1), sinkWrite(2, "b", 99, 1, 1), event(3, 100, 3), sinkWrite(4, "b", 160, 1, 1), event(5, 150, 2),
		sinkWrite(6, "a", 151, 1, 1), event(7, 200, 3), sinkWrite(8, "a", 210, 1, 1),
	}
	r := check(events, good...)
	clean(t, r)
	require.Equal(t, int64(1), r.Figures["events that overlapped an operator"])
	with := func(e evidence.Entry) []evidence.Entry { return append(append([]evidence.Entry(nil), good...), e) }
	broken(t, check(events, with(event(9, 200, 3))...), "was written again")
	broken(t, check(events, with(sinkWrite(9, "b", 180, 1, 1))...), "after the barrier at 200")
	broken(t, check(events, with(event(9, 170, 3))...), "written after that at 200")
	broken(t, check(events, append([]evidence.Entry{sinkWrite(0, "a", 120, 0, 1)}, good...)...),
		"when table a was at 120 already")
	broken(t, check(events, append([]evidence.Entry{good[0], sinkWrite(2, "a", 155, 1, 1)}, good[4:]...)...),
		"when table a was at 155 already")
	broken(t, check(events, good[:6]...), "the sync point at 200 was never written")
	broken(t, check(events[:2], good...), "the cluster lists no finished sync point at 200")
	skipped := told(200, 30)
	skipped.Result = "void"
	broken(t, check([]checker.Barrier{events[0], events[1], skipped}, good...), "ended as void")

	step := func(kind, key string, at int64) evidence.Step {
		return evidence.Step{Changefeed: "f", Run: 1, Kind: kind, Key: key, At: at}
	}
	checkSteps := func(steps ...evidence.Step) *checker.Report {
		return checker.Barriers("f", events, moved, good, steps, &log)
	}
	clean(t, checkSteps(step("waiting", "100/sync", 1), step("passed", "100/sync", 4), step("written", "100/sync", 3)))
	broken(t, checkSteps(step("passed", "100/sync", 3), step("written", "100/sync", 3)), "before it was written")
	broken(t, checkSteps(step("passed", "100/sync", 4), step("written", "200/sync", 3)), "which was never written")

	// The sync point at 200 is skipped at entry 31.
	skipped.Result, skipped.Granted = "skipped", 0
	stalled := checker.Barrier{TS: 150, Result: "written", Statement: "TRUNCATE a", Opened: 20, Granted: 20, Written: 40, Ended: 41}
	clean(t, check([]checker.Barrier{events[0], stalled, skipped}, good[:6]...))
	broken(t, check([]checker.Barrier{events[0], stalled, skipped}, good...), "was skipped, but is recorded")
	stalled.Written = 25
	broken(t, check([]checker.Barrier{events[0], stalled, skipped}, good[:6]...), "ended as skipped")
}

func TestArrival(t *testing.T) {
	want := &changelog.Replica{Changes: map[string]int64{"t": 4}}
	check := func(rows int64) *checker.Report {
		return checker.AtLeastOnceDelivery("s", []evidence.Entry{sinkWrite(1, "t", 10, rows, 1)}, want)
	}
	clean(t, check(4))
	clean(t, check(6))
	require.Equal(t, int64(2), check(6).Figures["changes that were delivered again"])
	broken(t, check(3), "the sink accepted 3")
}

func TestWatches(t *testing.T) {
	change := func(watcher string, seq uint64) checker.WatchObservation {
		return checker.WatchObservation{Watcher: watcher, Dispatcher: 1, Seq: seq, Epoch: seq, Node: "n1", Ended: seq * 10}
	}
	truth := []checker.WatchObservation{change("truth", 1), change("truth", 4), change("truth", 6)}
	check := func(seqs ...uint64) *checker.Report {
		var seen []checker.WatchObservation
		for _, seq := range seqs {
			seen = append(seen, change("w", seq))
		}
		return checker.Watches(seen, truth)
	}
	clean(t, check(1, 4, 6))
	broken(t, check(1, 6), "when n1 at entry 40 was next")
	broken(t, check(1, 4), "never saw that dispatcher 1 left n1 at entry 60")
	broken(t, check(1, 4, 6, 6), "which is a duplicate")
	broken(t, check(4, 1, 6), "when n1 at entry 10 was next")
	require.Zero(t, checker.Watches(nil, truth).Looked, "without watchers the checker has no data")
}

func TestAvailability(t *testing.T) {
	second := int64(time.Second)
	leaderChanges := []checker.LeaderChange{{At: second, Leader: "s1"}, {At: 3 * second}, {At: 4 * second, Leader: "s2"}}
	check := func(healed int64, list ...checker.LeaderChange) *checker.Report {
		return checker.Availability(list, healed)
	}
	r := check(5*second, leaderChanges...)
	clean(t, r)
	require.Equal(t, int64(1000), r.Figures["longest without a leader ms"])
	require.Equal(t, int64(0), r.Figures["leader after the last fault ms"])
	r = check(3*second, leaderChanges...)
	clean(t, r)
	require.Equal(t, int64(1000), r.Figures["leader after the last fault ms"])
	broken(t, check(5*second, leaderChanges[:2]...), "no leader was elected")
	broken(t, check(3*second, leaderChanges[0], leaderChanges[1], checker.LeaderChange{At: 30 * second, Leader: "s2"}),
		"a leader was elected 27s after")
}

func TestBudget(t *testing.T) {
	second := int64(time.Second)
	faults := []checker.FaultInterval{{Begun: 100 * second, Mended: 110 * second}}
	check := func(ops ...*history.Operation) *checker.Report {
		return checker.PlannedRestarts(ops, faults, 5*time.Second)
	}
	answered := op("a", 1, 2*second, 7)
	clean(t, check(answered))
	broken(t, check(answered, op("b", 1, 6*second, 7, outcome(history.Unknown))), "request b by c had no response")
	broken(t, check(answered, op("b", 1, 6*second, 7, outcome(history.NotProposed))), "request b")
	clean(t, check(answered, op("b", 99*second, 105*second, 7, outcome(history.Unknown))))
	clean(t, check(answered, op("b", 114*second, 119*second, 7, outcome(history.Unknown))))
	broken(t, check(answered, op("b", 116*second, 121*second, 7, outcome(history.Unknown))), "request b")
}

func TestRareStates(t *testing.T) {
	agents := &evidence.Agents{
		Calls: []evidence.Call{{Outcome: "fenced"}, {Outcome: "accepted"}},
		Edges: []evidence.GateTransition{edge("n1", "opened", 1, 2), edge("n1", "closed", 3, 3)},
	}
	unheard := op("a", 5, 9, 7, func(o *history.Operation) { o.Answer.Replayed = true })
	list := checker.RareStates([]*history.Operation{unheard}, []checker.Operator{{Result: "failed"}}, agents,
		[]checker.LeaderChange{{At: 1, Leader: "s1"}, {At: 7, Leader: "s2"}})
	times := map[string]int{}
	for _, rare := range list {
		times[rare.What] = rare.Times
	}
	require.Equal(t, 1, times["a gate closed because acks were missing"])
	require.Equal(t, 0, times["a gate reopened within one incarnation"])
	require.Equal(t, 1, times["the leader changed with requests in flight"])
	require.Equal(t, 1, times["an operator lost its destination"])
	require.Equal(t, 1, times["a request was applied but its response was lost"])
}
