package bubble

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

const (
	feeds       = 2
	tablesOf    = 2
	spansOf     = 3
	nodesOf     = 4
	callLimit   = 700 * time.Millisecond
	healedBound = 30 * time.Second
	drainBound  = time.Minute
)

// nemesis runs a random schedule of faults and requests on one cluster.
type nemesis struct {
	*testbed
	actions map[string]int // actions by kind
	tables  int            // generated table names
	// Operator requests: decided got a verdict, denied were reported as not proposed, and sent counts all of them.
	decided []verdict
	denied  []*weirv1.AdmitOperatorRequest
	renewed map[string]bool // tables dropped and re-added, which skip the changes in between
	sent    int
	single  bool
	trace   []line
	drained []effect // sink calls until the watermarks reached the end of the log
}

// verdict is a request and its response.
type verdict struct {
	req   *weirv1.AdmitOperatorRequest
	first response
}

// A random schedule kills, partitions, slows and restarts servers and nodes, breaks sessions and changes leaders, while
// clients submit and cancel operators, add and drop tables, and pause changefeeds.
//
// After every entry the invariants hold, and equal log prefixes give equal states on all servers. No range has two owners
// at once, even in the half of the schedules with an unfenced sink. Once faults are healed, all dispatchers run within a
// bound and retries return their first verdict. Half of the schedules have barriers: each takes effect once and in order
// with the rows, and in the end the sink has caught up and no dispatcher is blocked.
//
// With -runs=1 the test prints its schedule's result as JSON, for internal/testing/simulate.
func TestRandomSchedules(t *testing.T) {
	first, runs := testflag.Seed(), testflag.Runs(4)
	total, ran := runResult{Smallest: time.Hour, Actions: map[string]int{}}, 0
	defer func() { t.Logf("random: %d schedules of %v from seed %d; %v", ran, *timeFlag, first, &total) }()
	// A seed does not fix the order of goroutines, and so neither what its schedule exercises. Further schedules make up for that.
	for ; ran < runs || runs > 1 && !total.exercised(runs); ran++ {
		require.Less(t, ran, 4*runs+16, "the schedules exercise too little: %v", &total)
		seed := first + uint64(ran)
		one := runSchedule(t, seed)
		if t.Failed() {
			t.Fatalf("%v; again: go test ./internal/testing/bubble -run %s -seed=%d -runs=1 -bubble.time=%v",
				scheduleOf(seed), t.Name(), seed, *timeFlag)
		}
		total.add(one)
		if runs == 1 {
			data, err := json.Marshal(one)
			require.NoError(t, err)
			t.Logf("result: %s", data)
		}
	}
}

// exercised reports whether the checkers have had as much to check as that many schedules should give them. Schedules average
// one fault or request per second.
func (p *runResult) exercised(schedules int) bool {
	return p.Verdicts > 0 && p.Written > 0 && p.Known > 0 && p.Handovers >= 3*schedules &&
		sum(p.Actions) >= int(*timeFlag/time.Second)*schedules*3/4
}

// schedule holds the parameters derived from a seed.
type schedule struct {
	// checks means that the sink checks fencing tokens. Otherwise safety rests on leases alone.
	checks bool
	// events: there are schema changes and sync points.
	events bool
	// single: each fault is healed before the next is injected.
	single bool
	// slow is the longest time that a write takes.
	slow time.Duration
	// age is the log time that passes before the first fault.
	age time.Duration
}

func scheduleOf(seed uint64) schedule {
	return schedule{
		checks: seed%2 == 0, events: seed/2%2 == 0, single: seed/4%4 == 0, slow: time.Duration(seed%3) * 40 * time.Millisecond,
		age: ageOf(seed),
	}
}

func (s schedule) String() string {
	return fmt.Sprintf("token checks %t, events %t, one fault at a time %t, writes of up to %v, aged %v",
		s.checks, s.events, s.single, s.slow, s.age)
}

// runSchedule runs the schedule of a seed.
func runSchedule(t *testing.T, seed uint64) runResult {
	t.Helper()
	one, kind := runResult{Actions: map[string]int{}}, scheduleOf(seed)
	cryptotest.SetGlobalRandom(t, seed) // ids of requests and sessions
	inBubble(t, seed, nodesOf, func(c *testbed) {
		c.world.every, c.world.checks, c.world.events, c.audit = 25*time.Millisecond, kind.checks, kind.events, newAudit()
		c.world.slow = kind.slow
	}, func(c *testbed) {
		m := &nemesis{testbed: c, actions: one.Actions, single: kind.single, renewed: map[string]bool{}}
		defer m.printTrace()
		one.Recovery, one.Age = m.injectFaults(kind.age), kind.age
		last, drained := m.drain()
		// Owners that overlap also repeat rows, so the cause is reported before its symptom.
		require.Empty(c.t, checkLedger(c.world.effects()).violations, "ledger, %v, seed %d", kind, c.seed)
		require.Empty(c.t, m.lost(last), "delivery, %v, seed %d", kind, c.seed)
		m.repeat()
		o := checkLedger(c.world.effects())
		violations, checked := c.audit.findings()
		require.Empty(c.t, violations, "states, seed %d", c.seed)
		require.Empty(c.t, o.violations, "ledger, %v, seed %d", kind, c.seed)
		h := checkBarriers(c.world.effects(), addedByUsers)
		require.Empty(c.t, h.violations, "events, %v, seed %d", kind, c.seed)
		for i := range feeds {
			if kind.events {
				require.Empty(c.t, h.missing(feedName(i), last), "seed %d", c.seed)
				one.Written += len(h.written[feedName(i)])
			}
		}
		one.Known, one.Drained, one.States, one.Verdicts = h.known, drained, checked, len(m.decided)
		one.Accepted, one.Rejected, one.Handovers, one.Smallest = o.accepted, o.rejected, o.handovers, o.smallest
		one.Fingerprint = m.fingerprint()
		m.requireNotApplied()
	})
	return one
}

func sum(actions map[string]int) (n int) {
	for _, k := range actions {
		n += k
	}
	return n
}

func formatCounts(actions map[string]int) string {
	var out []string
	for _, w := range slices.Sorted(maps.Keys(actions)) {
		out = append(out, fmt.Sprintf("%s %d", w, actions[w]))
	}
	return strings.Join(out, ", ")
}

// injectFaults runs the schedule, heals all faults, and returns the recovery time.
func (m *nemesis) injectFaults(age time.Duration) time.Duration {
	m.t.Helper()
	m.skew()
	for i := range feeds {
		m.splitFeed(feedName(i), tablesOf)
	}
	m.attached()
	if age > 0 {
		m.age(age)
	}
	kinds := m.kinds()
	for end := time.Now().Add(*timeFlag); time.Now().Before(end); {
		time.Sleep(m.pause())
		k := kinds[m.rand.IntN(len(kinds))]
		if m.single {
			m.healAll()
		}
		if done := k.do(); done {
			m.actions[k.label]++
			m.tracef("%s", k.label)
		}
	}
	return m.awaitRecovery()
}

// pause is the time between faults. A single fault lasts long enough to expire a lease.
func (m *nemesis) pause() time.Duration {
	if m.single {
		return time.Duration(300+m.rand.IntN(3000)) * time.Millisecond
	}
	return time.Duration(20+m.rand.IntN(500)) * time.Millisecond
}

// healAll heals the network and restarts stopped processes.
func (m *nemesis) healAll() {
	m.Net.Heal()
	for _, h := range m.Servers {
		m.restarted(h)
	}
	for i := range nodesOf {
		m.revive(fmt.Sprintf("n%d", i+1))
	}
}

// skew makes every clock drift within its class.
func (m *nemesis) skew() {
	rate := func() clock.PPM {
		return clock.PPM(m.rand.Int64N(2*int64(clock.BootRaw.Drift())+1)) - clock.BootRaw.Drift()
	}
	for _, h := range m.Servers {
		h.Clock.SetRate(rate())
	}
	for _, w := range m.nodes {
		w.clock.SetRate(rate())
	}
}

// awaitRecovery heals everything and waits until everything runs.
func (m *nemesis) awaitRecovery() time.Duration {
	m.t.Helper()
	m.Net.Heal()
	m.supervise = func() {
		for _, h := range m.Servers {
			if h.Exited() {
				m.restarted(h)
			}
		}
	}
	began := time.Now()
	for _, h := range m.Servers {
		m.restarted(h)
	}
	for i := range nodesOf {
		m.revive(fmt.Sprintf("n%d", i+1))
	}
	m.eventually("a leader is elected", func() bool { return m.Leader() != nil })
	for i := range feeds {
		_, err := m.admin.ResumeChangefeed(m.t.Context(), feedName(i))
		var failure *client.Error
		if err != nil && (!errors.As(err, &failure) || failure.Class != client.Rejected) {
			require.NoError(m.t, err, m.String())
		}
	}
	m.within(healedBound, "every dispatcher runs and no operator is left", func() bool {
		h := m.Leader()
		if h == nil || h.View().OperatorCount() > 0 || h.View().DispatcherCount() == 0 {
			return false
		}
		running := m.held()
		for row := range h.View().Dispatchers() {
			if row.Phase != fsm.Running || !running[pair{row.Incarnation, row.ID, row.Epoch}] {
				return false
			}
		}
		return true
	})
	took := time.Since(began)
	m.attached()
	m.AwaitEqualStates()
	return took
}

// pair is a placement as the node sees it.
type pair struct {
	incarnation fsm.Incarnation
	dispatcher  fsm.DispatcherID
	epoch       fsm.Epoch
}

// held lists the placements running on nodes that may write.
func (m *nemesis) held() map[pair]bool {
	running := map[pair]bool{}
	for _, w := range m.alive() {
		s := w.node.Status()
		for _, d := range s.Dispatchers {
			if d.Phase == dispatcher.PhaseRunning && s.Lease.State == fence.Open {
				running[pair{s.Incarnation, d.Dispatcher, d.Epoch}] = true
			}
		}
	}
	return running
}

func feedName(i int) string { return fmt.Sprintf("feed%d", i) }

// addedByUsers reports whether clients add the table during the run.
func addedByUsers(t dispatcher.TableName) bool { return !strings.Contains(t.Name, ".born") }

// drain ends the log and waits until the sink has caught up and no barrier is open. It returns the last ts and the time
// taken.
func (m *nemesis) drain() (last uint64, took time.Duration) {
	m.t.Helper()
	last, began := m.world.stop(), time.Now()
	m.within(drainBound, "everything is downstream", func() bool {
		h := m.Leader()
		if h == nil {
			return false
		}
		view, done := h.View(), 0
		for feed := range view.Changefeeds() {
			open := 0
			for b := range view.Barriers(feed.ID) {
				open++
				m.decide(&feed, &b)
			}
			if open == 0 && feed.Watermark.TS == last {
				done++
			}
		}
		return done == feeds
	})
	took = time.Since(began)
	m.drained = m.world.effects()
	m.attached()
	m.AwaitEqualStates()
	return last, took
}

// lost lists rows that were missing at the sink when the watermarks reached the end.
func (m *nemesis) lost(last uint64) []string {
	d := checkDelivery(slices.DeleteFunc(m.drained, func(e effect) bool { return m.renewed[e.place.table.Name] }), m.world.events)
	view := m.Leader().View()
	for row := range view.Dispatchers() {
		table, _ := view.Table(row.Table)
		feed, _ := view.ChangefeedByID(table.Changefeed)
		at := place{feed: feed.Name, table: dispatcher.TableName{Schema: table.Schema, Name: table.Name}, span: row.Span}
		d.violations = append(d.violations, d.missing(at, last)...)
	}
	return d.violations
}

// decide resolves a barrier with an unknown outcome from the sink's records, as an administrator would.
func (m *nemesis) decide(feed *fsm.Changefeed, b *fsm.Barrier) {
	if b.Status != fsm.BarrierUndecided {
		return
	}
	at := &weirv1.Position{Ts: b.Key.At.TS}
	if b.Key.At.Stage == fsm.StageDDL {
		at.Stage = weirv1.Stage_STAGE_DDL
	}
	m.submit("barrier decided", func(x context.Context) error {
		_, err := m.admin.DecideBarrier(x, &weirv1.DecideBarrierRequest{
			Changefeed: feed.Name, Run: b.Key.Run, At: at,
			Permission: b.Permission, Decision: weirv1.BarrierDecision_BARRIER_DECISION_WRITE_AGAIN,
		})
		return err
	})()
}

func (m *nemesis) splitFeed(name string, tables int) {
	m.t.Helper()
	req := &weirv1.CreateChangefeedRequest{Name: name, Source: "memory:" + name, Sink: "memory:" + name, SinkFenced: true}
	if m.world.events {
		req.SyncPointEvery = syncEvery
	}
	for i := range tables {
		req.Tables = append(req.Tables, splitTable(fmt.Sprintf("%s.%d", name, i)))
	}
	_, err := m.admin.CreateChangefeed(m.t.Context(), req)
	require.NoError(m.t, err)
}

func splitTable(name string) *weirv1.TableSpec {
	t := &weirv1.TableSpec{Schema: tableSchema, Name: name}
	for i := range spansOf - 1 {
		t.SplitKeys = append(t.SplitKeys, []byte{byte(i + 1)})
	}
	return t
}

// kind is one nemesis action. It reports whether it found a target.
type kind struct {
	label string
	do    func() bool
}

func (m *nemesis) kinds() []kind {
	always := func(f func()) func() bool {
		return func() bool {
			f()
			return true
		}
	}
	return []kind{
		{"server killed", m.killServer},
		{"server started", m.startServer},
		{"server started", m.startServer},
		{"leadership transferred", m.handOver},
		{"server isolated", always(func() { m.isolate(m.anyServer()) })},
		{"leader isolated", func() bool {
			h := m.Leader()
			if h != nil {
				m.isolate(h.ID)
			}
			return h != nil
		}},
		{"node isolated", always(func() { m.Net.Partition(m.anyNode(), m.serverIDs()...) })},
		{"node partitioned from a server", always(func() { m.Net.Partition(m.anyNode(), m.anyServer()) })},
		{"one-way partition", always(func() { m.Net.PartitionOneWay(m.anyHost(), m.anyServer()) })},
		{"one-way partition", always(func() { m.Net.PartitionOneWay(m.anyServer(), m.anyHost()) })},
		{"link slowed down", always(func() {
			m.Net.Delay(m.anyHost(), m.anyHost(), time.Duration(m.rand.IntN(1500))*time.Millisecond)
		})},
		{"links healed", always(m.Net.Heal)},
		{"links healed", always(m.Net.Heal)},
		{"links healed", always(m.Net.Heal)},
		{"links healed", always(m.Net.Heal)},
		{"links healed", always(m.Net.Heal)},
		{"connections reset", always(func() { m.Net.Reset(m.anyHost()) })},
		{"node killed", m.killNode},
		{"node stopped", m.stopNode},
		{"node started", m.startNode},
		{"node started", m.startNode},
		{"node fenced", m.submit("node fenced", func(x context.Context) error {
			_, err := m.admin.FenceNode(x, fmt.Sprintf("n%d", 1+m.rand.IntN(nodesOf)), 0, "storm")
			return err
		})},
		{"move", m.submit("move", m.move)},
		{"move", m.submit("move", m.move)},
		{"add", m.submit("add", func(x context.Context) error { return m.admit(x, weirv1.OperatorKind_OPERATOR_KIND_ADD) })},
		{"remove", m.submit("remove", func(x context.Context) error { return m.admit(x, weirv1.OperatorKind_OPERATOR_KIND_REMOVE) })},
		{"split", m.submit("split", m.split)},
		{"split", m.submit("split", m.split)},
		{"merge", m.submit("merge", m.merge)},
		{"cancel", m.submit("cancel", m.cancelAny)},
		{"table added", m.submit("table added", m.addTable)},
		{"table dropped and added", m.submit("table dropped and added", m.dropAndAdd)},
		{"pause", m.submit("pause", func(x context.Context) error {
			_, err := m.admin.PauseChangefeed(x, m.anyFeed())
			return err
		})},
		{"resume", m.submit("resume", func(x context.Context) error {
			_, err := m.admin.ResumeChangefeed(x, m.anyFeed())
			return err
		})},
	}
}

// submit sends a request with a timeout and counts its outcome. Only an internal error fails the test.
func (m *nemesis) submit(label string, f func(context.Context) error) func() bool {
	return func() bool {
		x, cancel := context.WithTimeout(m.t.Context(), callLimit)
		defer cancel()
		err := f(x)
		var failure *client.Error
		switch {
		case err == nil:
			return true
		case errors.Is(err, errNoTarget):
			return false
		case !errors.As(err, &failure) || failure.Class == client.Fault || failure.Class == client.Invalid:
			m.t.Fatalf("%s ended with %v, seed %d", label, err, m.seed)
		}
		m.actions["request ended "+failure.Class.String()]++
		return false
	}
}

var errNoTarget = errors.New("no target")

func (m *nemesis) anyServer() string { return m.Servers[m.rand.IntN(len(m.Servers))].ID }

func (m *nemesis) anyFeed() string { return feedName(m.rand.IntN(feeds)) }

// anyNode returns the host of a node's latest process.
func (m *nemesis) anyNode() string { return m.named(fmt.Sprintf("n%d", 1+m.rand.IntN(nodesOf))).host }

func (m *nemesis) anyHost() string {
	if m.rand.IntN(2) == 0 {
		return m.anyServer()
	}
	return m.anyNode()
}

func (m *nemesis) isolate(id string) {
	m.Net.Partition(id, slices.DeleteFunc(m.hosts(), func(h string) bool { return h == id })...)
}

// killServer leaves at least one server up.
func (m *nemesis) killServer() bool {
	up := m.Running()
	if len(up) < 2 {
		return false
	}
	up[m.rand.IntN(len(up))].Crash()
	return true
}

func (m *nemesis) startServer() bool {
	for _, h := range m.Servers {
		if !h.Running() {
			m.restarted(h)
			return true
		}
	}
	return false
}

// restarted starts a server that is down. A leader may have exited because it could receive but not send, and so could
// neither commit nor transfer leadership.
func (m *nemesis) restarted(h *cluster.Server) {
	if h.Exited() {
		m.actions["server exited"]++
	}
	h.Restart()
}

func (m *nemesis) handOver() bool {
	h := m.Leader()
	if h != nil {
		h.Node().StepDown("storm")
	}
	return h != nil
}

// killNode leaves at least one node alive.
func (m *nemesis) killNode() bool {
	up := m.alive()
	if len(up) < 2 {
		return false
	}
	up[m.rand.IntN(len(up))].kill()
	return true
}

// stopNode shuts a node down gracefully. Its deregistration may be lost.
func (m *nemesis) stopNode() bool {
	up := m.alive()
	if len(up) < 2 {
		return false
	}
	up[m.rand.IntN(len(up))].leave()
	return true
}

func (m *nemesis) startNode() bool { return m.revive(fmt.Sprintf("n%d", 1+m.rand.IntN(nodesOf))) }

// revive starts a node that was killed or stopped.
func (m *nemesis) revive(name string) bool {
	if w := m.named(name); !w.dead.Load() && !w.left {
		return false
	}
	m.work(name)
	return true
}

// seen returns some server's state, which may be stale.
func (m *nemesis) seen() *fsm.View {
	up := m.Running()
	if len(up) == 0 {
		return fsm.New().View()
	}
	return up[m.rand.IntN(len(up))].View()
}

func (m *nemesis) anyDispatcher() (fsm.Dispatcher, error) {
	all := slices.Collect(m.seen().Dispatchers())
	if len(all) == 0 {
		return fsm.Dispatcher{}, errNoTarget
	}
	return all[m.rand.IntN(len(all))], nil
}

func (m *nemesis) move(x context.Context) error {
	d, err := m.anyDispatcher()
	if err != nil {
		return err
	}
	return m.request(x, &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: uint64(d.ID), FromAny: true, To: fmt.Sprintf("n%d", 1+m.rand.IntN(nodesOf)),
	})
}

func (m *nemesis) admit(x context.Context, k weirv1.OperatorKind) error {
	d, err := m.anyDispatcher()
	if err != nil {
		return err
	}
	spec := &weirv1.OperatorSpec{Kind: k, Dispatcher: uint64(d.ID)}
	if k == weirv1.OperatorKind_OPERATOR_KIND_ADD {
		spec.To = fmt.Sprintf("n%d", 1+m.rand.IntN(nodesOf))
	}
	return m.request(x, spec)
}

// split splits a dispatcher in two, sometimes with target nodes.
func (m *nemesis) split(x context.Context) error {
	d, err := m.anyDispatcher()
	if err != nil {
		return err
	}
	spec := &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: uint64(d.ID)}
	key := d.Span.Start + "\x40"
	if d.Span.End != "" && d.Span.End <= key {
		return errNoTarget
	}
	spec.Spans = []*weirv1.Span{{Start: []byte(d.Span.Start), End: []byte(key)}, {Start: []byte(key), End: []byte(d.Span.End)}}
	if m.rand.IntN(2) == 0 {
		spec.Targets = []string{fmt.Sprintf("n%d", 1+m.rand.IntN(nodesOf)), ""}
	}
	return m.request(x, spec)
}

// merge joins a dispatcher with the next one of its table.
func (m *nemesis) merge(x context.Context) error {
	d, err := m.anyDispatcher()
	if err != nil {
		return err
	}
	for next := range m.seen().DispatchersOfTable(d.Table) {
		if d.Span.End != "" && next.Span.Start == d.Span.End {
			return m.request(x, &weirv1.OperatorSpec{
				Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: []uint64{uint64(d.ID), uint64(next.ID)},
			})
		}
	}
	return errNoTarget
}

// request submits an operator and records the verdict.
func (m *nemesis) request(x context.Context, spec *weirv1.OperatorSpec) error {
	m.sent++
	req := &weirv1.AdmitOperatorRequest{
		Header:   &weirv1.RequestHeader{RequestId: fmt.Sprintf("storm-%d-%d", m.seed, m.sent), RequestTimeMs: m.seen().Meta().TimeMS},
		Operator: spec,
	}
	admitted, err := m.admin.Admit(x, req)
	v := verdict{req: req, first: response{kind: fsm.OperatorKind(spec.GetKind()), to: spec.GetTo(), admitted: admitted}}
	if err != nil {
		v.first.admitted = nil
		if !errors.As(err, &v.first.failure) || v.first.failure.Class != client.Rejected {
			if v.first.failure != nil && v.first.failure.Class == client.NotProposed {
				m.denied = append(m.denied, req)
			}
			return err
		}
	}
	m.decided = append(m.decided, v)
	return err
}

// repeat retries every decided request and checks that the verdict is unchanged.
func (m *nemesis) repeat() {
	m.t.Helper()
	for _, v := range m.decided {
		require.NoError(m.t, same(v.first, m.testbed.submit(v.req, "auditor", m.Servers[m.rand.IntN(len(m.Servers))])), "seed %d", m.seed)
	}
}

// requireNotApplied retries every request reported as not proposed, and checks that it had not been applied.
func (m *nemesis) requireNotApplied() {
	m.t.Helper()
	for _, req := range m.denied {
		a := m.testbed.submit(req, "auditor", m.Servers[m.rand.IntN(len(m.Servers))])
		require.False(m.t, a.admitted.GetReplayed() || a.failure != nil && a.failure.Facts["replayed"] == "true",
			"a request reported as not proposed was applied: %v, seed %d", a, m.seed)
	}
}

func (m *nemesis) cancelAny(x context.Context) error {
	all := slices.Collect(m.seen().Operators())
	if len(all) == 0 {
		return errNoTarget
	}
	_, err := m.admin.CancelOperator(x, uint64(all[m.rand.IntN(len(all))].ID))
	return err
}

func (m *nemesis) addTable(x context.Context) error {
	m.tables++
	feed := m.anyFeed()
	_, err := m.admin.AddTables(x, &weirv1.AddTablesRequest{
		Changefeed: feed, Tables: []*weirv1.TableSpec{splitTable(fmt.Sprintf("%s.new%d", feed, m.tables))},
	})
	return err
}

// dropAndAdd re-adds a table while its dispatchers are still stopping.
func (m *nemesis) dropAndAdd(x context.Context) error {
	feed := m.anyFeed()
	table := fmt.Sprintf("%s.%d", feed, m.rand.IntN(tablesOf))
	m.renewed[table] = true
	_, err := m.admin.DropTables(x,
		&weirv1.DropTablesRequest{Changefeed: feed, Tables: []*weirv1.TableRef{{Schema: tableSchema, Name: table}}})
	var failure *client.Error
	if err != nil && (!errors.As(err, &failure) || failure.Reason != fsm.UnknownTable.String()) {
		return err
	}
	_, err = m.admin.AddTables(x, &weirv1.AddTablesRequest{Changefeed: feed, Tables: []*weirv1.TableSpec{splitTable(table)}})
	return err
}
