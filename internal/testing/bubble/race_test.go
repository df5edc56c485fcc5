package bubble

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

const (
	raceFeed = "races"
	// perCluster limits the races per cluster, because a restarted server replays the whole log.
	perCluster = 50
	// lostPercent is the minimum share of the requested races in which the leader is lost between the two applies.
	lostPercent = 30
	// planPeriod is that of the scheduler. A race begins just after one of its rounds, or the scheduler would place the
	// dispatcher itself.
	planPeriod = 200 * time.Millisecond
)

// raceStats counts race outcomes.
type raceStats struct {
	seed                    uint64
	races, outside          int
	cut, crashed, lost      int // leaders; lost: between the two applies
	inFlight, inLog         int // of lost: the second request was in flight, or uncommitted in the leader's log
	adds, moves             int
	starts, replays, checks int
}

func (n *raceStats) String() string {
	return fmt.Sprintf("B01: %d races (%d more were won by the scheduler); "+
		"leader lost between the two applies in %d (%d partitioned, %d crashed in all; "+
		"the second request was under way in %d and in the lost leader's log in %d); "+
		"admitted %d adds and %d moves; starts executed %d; verdicts replayed %d; states compared %d times; seed %d",
		n.races, n.outside, n.lost, n.cut, n.crashed, n.inFlight, n.inLog, n.adds, n.moves, n.starts, n.replays, n.checks, n.seed)
}

// B01: an Add and a Move of one absent dispatcher go through two servers at once. In some races the leader fails between
// applying the two. Exactly one is admitted, both clients get a final verdict, the rejection names the winner, and exactly
// one node starts the dispatcher.
func TestField_B01_TwoRacingAdmissions(t *testing.T) {
	counts, races := &raceStats{seed: testflag.Seed()}, testflag.Runs(40)
	defer func() {
		t.Log(counts)
		t.Logf("again: go test ./internal/testing/bubble -run %s -v -seed=%d -runs=%d", t.Name(), counts.seed, races)
	}()
	// No node may expire during a race, which would make a second admission valid.
	long := func(c *testbed) { c.timing.Lease = 10 * time.Second }
	// The order of goroutines decides who wins a race and when its leader fails, so the races go on until each case has occurred.
	covered := func() bool { return counts.adds > 0 && counts.moves > 0 && counts.lost >= races*lostPercent/100 }
	for round := uint64(0); (counts.races < races || !covered()) && !t.Failed(); round++ {
		require.Less(t, counts.races, 5*races+perCluster, "races without a win of each kind, or with too few lost leaders: %v", counts)
		n := min(perCluster, max(races-counts.races, 5))
		inBubble(t, counts.seed+round, 2, long, func(c *testbed) { c.races(counts, n) })
	}
	require.Equal(t, counts.races, counts.adds+counts.moves)
	require.Equal(t, counts.races, counts.starts)
}

// races runs some races in one cluster.
func (c *testbed) races(counts *raceStats, n int) {
	c.t.Helper()
	c.createFeed(raceFeed)
	fair := map[string]fsm.DispatcherID{}
	for i := 0; n > 0; i++ {
		require.Less(c.t, i, 4*perCluster, "the scheduler wins nearly every race, seed %d", c.seed)
		table := fmt.Sprintf("t%d", i)
		if !c.race(counts, i, table) {
			counts.outside++
			continue
		}
		fair[table] = c.dispatcherOf(c.attached(), raceFeed, table)
		counts.races++
		n--
	}
	time.Sleep(2 * c.timing.Lease) // let delayed messages arrive
	leader := c.attached()
	for table, d := range fair {
		_, moved := c.contested(operatorsOf(leader.View(), d))
		require.Len(c.t, c.world.startsOf(table), 1+moved, "starts of %s that were executed, seed %d\n%+v",
			table, c.seed, operatorsOf(leader.View(), d))
		counts.starts++
	}
	c.AwaitEqualStates()
	counts.checks++
}

func (c *testbed) createFeed(name string) {
	c.t.Helper()
	_, err := c.admin.CreateChangefeed(c.t.Context(), &weirv1.CreateChangefeedRequest{
		Name: name, Source: "memory:source", Sink: "memory:sink", SinkFenced: true,
		Tables: []*weirv1.TableSpec{{Name: "first"}},
	})
	require.NoError(c.t, err, c.String())
}

// afterPlan waits until just after a scheduler round.
func (c *testbed) afterPlan(leader *cluster.Server) {
	since := leader.Clock.Now().Boot - leader.Node().Leadership().Since.Boot
	time.Sleep(planPeriod - since%planPeriod + 5*time.Millisecond)
}

// newDispatcher adds a table and returns its dispatcher.
func (c *testbed) newDispatcher(leader *cluster.Server, feed, table string) fsm.DispatcherID {
	c.t.Helper()
	_, err := c.admin.AddTables(c.t.Context(), &weirv1.AddTablesRequest{
		Changefeed: feed, Tables: []*weirv1.TableSpec{{Name: table}},
	})
	require.NoError(c.t, err, c.String())
	return c.dispatcherOf(leader, feed, table)
}

// dispatcherOf returns the first dispatcher of a table.
func (c *testbed) dispatcherOf(leader *cluster.Server, feed, table string) fsm.DispatcherID {
	c.t.Helper()
	view := leader.View()
	f, _ := view.Changefeed(feed)
	row, ok := view.TableNamed(f, "", table)
	require.True(c.t, ok)
	for d := range view.DispatchersOfTable(row.ID) {
		return d.ID
	}
	c.t.Fatalf("table %s has no dispatcher", table)
	return 0
}

// race runs one race. It returns false if the scheduler placed the dispatcher first.
func (c *testbed) race(counts *raceStats, i int, table string) bool {
	c.t.Helper()
	leader := c.attached()
	c.afterPlan(leader)
	d := c.newDispatcher(leader, raceFeed, table)
	now := leader.View().Meta().TimeMS
	lose := i%5 == 1 || i%5 == 3
	run := c.draw(lose)
	requests := run.requests(c, i, d, now)

	watching, watched := context.WithCancel(c.t.Context())
	var left atomic.Int32 // requests in flight
	lost := loss{}
	var watch sync.WaitGroup
	if lose {
		watch.Go(func() {
			lost = c.loseLeader(watching, leader, d, run.crash)
			lost.inFlight = int(left.Load())
		})
	}
	var wait sync.WaitGroup
	r := &race{}
	for k := range requests {
		wait.Go(func() {
			time.Sleep(run.gaps[k])
			left.Add(1)
			r.responses[k] = c.submit(requests[k], fmt.Sprintf("c%d", k+1), c.Servers[run.through[k]])
		})
	}
	wait.Wait()
	watched()
	watch.Wait()
	c.Net.Heal()
	for _, h := range c.Servers {
		h.Restart()
	}
	leader = c.attached()
	c.eventually("the dispatcher runs", func() bool {
		if l := c.Leader(); l != nil {
			leader = l
		}
		row, ok := leader.View().Dispatcher(d)
		return ok && row.Phase == fsm.Running && row.Slot == 0
	})
	for k := range requests {
		r.again[k] = c.submit(requests[k], "c3", c.Servers[c.rand.IntN(len(c.Servers))])
	}
	operators, moved := c.contested(operatorsOf(leader.View(), d))
	r.operators, r.starts = operators, c.world.startsOf(table)
	r.starts = r.starts[:max(min(1, len(r.starts)), len(r.starts)-moved)]
	if c.outsider(r) {
		return false
	}
	require.NoError(c.t, r.check(), "race %d over dispatcher %d, seed %d\n%s", i, d, c.seed, c.String())
	counts.note(r, lost)
	return true
}

// contested separates out the scheduler's later rebalancing of the dispatcher.
func (c *testbed) contested(operators []fsm.Operator) (race []fsm.Operator, moved int) {
	slices.SortFunc(operators, func(a, b fsm.Operator) int { return cmp.Compare(a.Since, b.Since) })
	n := len(operators)
	for n > 1 && operators[n-1].By == "scheduler" && operators[n-1].Kind == fsm.OpMove {
		n--
	}
	return operators[:n], len(operators) - n
}

// outsider detects that the scheduler legitimately won the race.
func (c *testbed) outsider(r *race) bool {
	for _, op := range r.operators {
		if op.By == "scheduler" {
			for _, a := range r.responses {
				require.Nil(c.t, a.admitted, "the scheduler's operator and %v, seed %d", a, c.seed)
			}
			return true
		}
	}
	return false
}

func (n *raceStats) note(r *race, l loss) {
	first, second := r.responses[0].index(), r.responses[1].index()
	if l.how != 0 && min(first, second) <= l.applied && l.applied < max(first, second) {
		n.lost++
		if l.inFlight == len(r.responses) {
			n.inFlight++
		}
		if l.inLog {
			n.inLog++
		}
	}
	switch l.how {
	case partitioned:
		n.cut++
	case crashed:
		n.crashed++
	}
	if r.operators[0].Kind == fsm.OpAdd {
		n.adds++
	} else {
		n.moves++
	}
	n.replays += len(r.again)
}

func operatorsOf(view *fsm.View, d fsm.DispatcherID) []fsm.Operator {
	var out []fsm.Operator
	for op := range view.Operators() {
		if op.Dispatcher == d {
			out = append(out, op)
		}
	}
	for op := range view.FinishedOperators() {
		if op.Dispatcher == d {
			out = append(out, op)
		}
	}
	return out
}

// raceParams holds a race's random parameters.
type raceParams struct {
	through [2]int // two different servers: at most one of them leads
	gaps    [2]time.Duration
	crash   bool
}

func (c *testbed) draw(lose bool) raceParams {
	d := raceParams{gaps: gaps(c.rand, lose), crash: c.rand.IntN(2) == 0}
	d.through[0] = c.rand.IntN(len(c.Servers))
	d.through[1] = (d.through[0] + 1 + c.rand.IntN(len(c.Servers)-1)) % len(c.Servers)
	return d
}

// gaps returns the send times of the two requests: often equal, otherwise milliseconds apart. They are further apart if the
// leader is to fail, so that the second usually gets its own entry.
func gaps(r *rand.Rand, lose bool) [2]time.Duration {
	var d time.Duration
	switch kind := r.IntN(4); {
	case lose && kind > 0:
		d = time.Duration(500+r.IntN(7500)) * time.Microsecond
	case kind > 1:
		d = time.Duration(r.IntN(15000)) * time.Microsecond
	case kind == 1:
		d = time.Duration(r.IntN(1000)) * time.Microsecond
	}
	if r.IntN(2) == 0 {
		return [2]time.Duration{0, d}
	}
	return [2]time.Duration{d, 0}
}

func (raceParams) requests(c *testbed, i int, d fsm.DispatcherID, now uint64) [2]*weirv1.AdmitOperatorRequest {
	request := func(kind weirv1.OperatorKind, to string) *weirv1.AdmitOperatorRequest {
		return &weirv1.AdmitOperatorRequest{
			Header:   &weirv1.RequestHeader{RequestId: fmt.Sprintf("race-%d-%d-%v", c.seed, i, kind), RequestTimeMs: now, By: "race"},
			Operator: &weirv1.OperatorSpec{Kind: kind, Dispatcher: uint64(d), To: to},
		}
	}
	return [2]*weirv1.AdmitOperatorRequest{
		request(weirv1.OperatorKind_OPERATOR_KIND_ADD, "n1"), request(weirv1.OperatorKind_OPERATOR_KIND_MOVE, "n2"),
	}
}

// submit retries a request with the same id until it has a verdict.
func (c *testbed) submit(req *weirv1.AdmitOperatorRequest, at string, first *cluster.Server) response {
	api := c.loneClient(at, first)
	defer api.Close()
	out := response{kind: fsm.OperatorKind(req.GetOperator().GetKind()), to: req.GetOperator().GetTo()}
	for end := time.Now().Add(waitLimit); ; {
		admitted, err := api.Admit(c.t.Context(), req)
		var failure *client.Error
		switch {
		case err == nil:
			out.admitted = admitted
			return out
		case errors.As(err, &failure) && (failure.Class == client.Unknown || failure.Class == client.NotProposed) && time.Now().Before(end):
		default:
			if !errors.As(err, &failure) {
				failure = &client.Error{Class: client.Fault, Reason: "NO_CLIENT_ERROR", Message: err.Error()}
			}
			out.failure = failure
			return out
		}
	}
}

// loss describes a leader failure. The zero value means none.
type loss struct {
	how      how
	applied  uint64 // the newest entry that it had applied
	inLog    bool   // a request of the race was in its log after that entry
	inFlight int    // requests that had been sent
}

type how uint8

const (
	partitioned how = iota + 1
	crashed
)

// loseLeader fails the leader as soon as it has applied the first of the two requests.
func (c *testbed) loseLeader(ctx context.Context, leader *cluster.Server, d fsm.DispatcherID, crash bool) loss {
	for ; ; time.Sleep(50 * time.Microsecond) {
		if ctx.Err() != nil {
			return loss{}
		}
		if row, ok := leader.View().Dispatcher(d); ok && row.Phase != fsm.Absent {
			break
		}
	}
	if l := leader.Node().Leadership(); !l.Leading {
		return loss{}
	}
	l := loss{how: partitioned, applied: leader.Node().AppliedIndex()}
	l.inLog = logHolds(leader, l.applied, d)
	if crash {
		leader.Crash()
		l.how = crashed
		return l
	}
	c.Net.Partition(leader.ID, append(c.hosts(), "c1", "c2", "admin")...)
	return l
}

// logHolds reports whether the server's log requests an operator for the dispatcher after the index.
func logHolds(h *cluster.Server, index uint64, d fsm.DispatcherID) bool {
	last, err := h.Logs.LastIndex()
	for i := index + 1; err == nil && i <= last; i++ {
		var l raft.Log
		if h.Logs.GetLog(i, &l) != nil || l.Type != raft.LogCommand {
			continue
		}
		entry, err := logcodec.DecodeEntry(l.Index, l.Term, l.Data)
		if err != nil {
			continue
		}
		for _, p := range entry.Proposals {
			if admit, ok := p.Command.(*fsm.AdmitOperator); ok && admit.Dispatcher == d {
				return true
			}
		}
	}
	return false
}

// checkThenRegister reproduces bug B01: it checks for an existing operator and registers the new one in separate steps.
type checkThenRegister struct {
	mu        sync.Mutex
	index     uint64
	operators []fsm.Operator
	starts    []start
	verdicts  map[string]response // the handler's response cache
}

func (h *checkThenRegister) submit(req *weirv1.AdmitOperatorRequest, delay time.Duration) response {
	spec := req.GetOperator()
	out := response{kind: fsm.OperatorKind(spec.GetKind()), to: spec.GetTo()}
	time.Sleep(delay)
	h.mu.Lock()
	if known, ok := h.verdicts[req.GetHeader().GetRequestId()]; ok {
		h.mu.Unlock()
		return known.replayed()
	}
	if len(h.operators) > 0 {
		h.index++
		out.failure = &client.Error{Class: client.Rejected, Reason: fsm.OperatorExists.String(), Facts: map[string]string{
			"operator": fmt.Sprint(uint64(h.operators[0].ID)), "index": fmt.Sprint(h.index),
		}}
		h.verdicts[req.GetHeader().GetRequestId()] = out
		h.mu.Unlock()
		return out
	}
	h.mu.Unlock()
	time.Sleep(delay) // until the registration is in the log
	h.mu.Lock()
	defer h.mu.Unlock()
	h.index++
	op := fsm.Operator{ID: fsm.OpID(h.index), Kind: out.kind, To: fsm.NodeName(out.to)}
	h.operators = append(h.operators, op)
	h.starts = append(h.starts, start{node: out.to})
	out.admitted = &weirv1.Admission{OpId: h.index, Index: h.index}
	h.verdicts[req.GetHeader().GetRequestId()] = out
	return out
}

func (a response) replayed() response {
	if a.admitted != nil {
		a.admitted = &weirv1.Admission{OpId: a.admitted.GetOpId(), Index: a.admitted.GetIndex(), Replayed: true}
		return a
	}
	failure := *a.failure
	failure.Facts = map[string]string{"operator": failure.Facts["operator"], "index": failure.Facts["index"], "replayed": "true"}
	a.failure = &failure
	return a
}

// With two-step admission, the checker must find a double admission within 200 races, and no violation in races whose
// requests did not overlap.
func TestField_B01_AnAdmissionInTwoStepsIsCaught(t *testing.T) {
	const races = 200
	caught, clean := 0, 0
	s := testflag.Seed()
	first := 0
	synctest.Test(t, func(t *testing.T) {
		c := &testbed{t: t, seed: s, rand: rand.New(rand.NewPCG(s, 0x636c)), Cluster: &cluster.Cluster{Servers: make([]*cluster.Server, 3)}}
		for i := range races {
			h := &checkThenRegister{verdicts: map[string]response{}}
			run := c.draw(false)
			requests := run.requests(c, i, 1, 0)
			r := &race{}
			var wait sync.WaitGroup
			for k := range requests {
				delay := time.Duration(200+c.rand.IntN(1800)) * time.Microsecond
				wait.Go(func() {
					time.Sleep(run.gaps[k])
					r.responses[k] = h.submit(requests[k], delay)
				})
			}
			wait.Wait()
			for k := range requests {
				r.again[k] = h.submit(requests[k], 0)
			}
			r.operators, r.starts = h.operators, h.starts
			if err := r.check(); err == nil {
				clean++
				continue
			}
			require.NotNil(t, r.responses[0].admitted)
			require.NotNil(t, r.responses[1].admitted)
			caught++
			if caught == 1 {
				first = i + 1
			}
		}
	})
	t.Logf("B01, admission in two steps: %d of %d races admitted both, the first was race %d; %d had no violation; seed %d",
		caught, races, first, clean, s)
	require.NotZero(t, caught, "the checker finds no double admission")
	require.NotZero(t, clean, "the checker rejects races that did not overlap")
}
