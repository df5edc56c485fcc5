package placement

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// orderModel models one dispatcher, two leaders, and a node with a placement table.
type orderModel struct {
	rng     *rand.Rand
	index   uint64
	term    uint64
	epoch   fsm.Epoch
	phase   fsm.Phase
	ended   map[fsm.Epoch]bool // epochs that the state machine considers ended
	queues  [2][]session.FromLeader
	reports []fsm.PlacementReport
	table   *Table
	runs    map[session.Pair]bool
	now     time.Duration
	mutant  string
}

func (m *orderModel) step() {
	m.now += time.Second
	switch m.rng.IntN(9) {
	case 0: // the scheduler places it here again
		if m.phase == fsm.Absent {
			m.index++
			m.epoch++
			m.phase = fsm.Starting
		}
	case 1: // the dispatcher is removed from the node
		if m.phase == fsm.Starting || m.phase == fsm.Running {
			m.index++
			m.phase = fsm.Stopping
		}
	case 2: // the leader changes, with the old one's messages still in flight
		if m.term < 4 {
			m.index++
			m.term++
		}
	case 3, 4:
		m.sendOrders()
	case 5: // the node receives from either leader
		q := m.rng.IntN(2)
		if len(m.queues[q]) > 0 {
			msg := m.queues[q][0]
			m.queues[q] = m.queues[q][1:]
			m.hear(msg)
		}
	case 6: // a placement on the node changes state
		m.happen()
	case 7:
		m.reports = append(m.reports, m.table.Due(m.now, 2*time.Second, 10)...)
	case 8:
		m.applyReport()
	}
}

func (m *orderModel) queue() *[]session.FromLeader { return &m.queues[m.term%2] }

func (m *orderModel) sendOrders() {
	o := session.Orders{Term: m.term, Index: m.index}
	switch m.phase {
	case fsm.Starting:
		o.Orders = []fsm.Order{{Kind: fsm.OrderStart, Dispatcher: 1, Epoch: m.epoch}}
	case fsm.Stopping:
		o.Orders = []fsm.Order{{Kind: fsm.OrderStop, Dispatcher: 1, Epoch: m.epoch}}
	case fsm.Absent, fsm.Running:
	}
	*m.queue() = append(*m.queue(), session.FromLeader{Orders: &o})
}

func (m *orderModel) hear(msg session.FromLeader) {
	if a := msg.ReportAck; a != nil {
		floor := m.table.floor
		m.table.Acked(Version{a.Term, a.Index}, a.Pairs)
		if m.mutant == "no floor from acks" {
			m.table.floor = floor
		}
		return
	}
	if m.mutant != "no floor" && !m.table.Admit(Version{msg.Orders.Term, msg.Orders.Index}) {
		return
	}
	for _, o := range msg.Orders.Orders {
		p := session.Pair{Dispatcher: o.Dispatcher, Epoch: o.Epoch}
		if o.Kind == fsm.OrderStart {
			if m.table.Start(p, &fsm.Work{}) {
				m.runs[p] = true
			}
		} else if m.table.Stop(p) {
			m.finish(p, fsm.ReportStopped)
		}
	}
}

func (m *orderModel) happen() {
	for _, p := range m.table.List() {
		if !m.runs[p] {
			continue
		}
		switch m.rng.IntN(4) {
		case 0:
			m.finish(p, fsm.ReportStartFailed)
		case 1:
			m.finish(p, fsm.ReportStopped)
		default:
			m.table.Running(p)
		}
	}
}

func (m *orderModel) finish(p session.Pair, what fsm.ReportKind) {
	delete(m.runs, p)
	r := fsm.PlacementReport{Dispatcher: p.Dispatcher, Epoch: p.Epoch, What: what}
	m.table.End(p, r)
	if m.mutant == "forget at once" {
		m.reports = append(m.reports, r)
		delete(m.table.pairs, p)
		m.table.outbox = nil
	}
}

func (m *orderModel) applyReport() {
	if len(m.reports) == 0 {
		return
	}
	r := m.reports[0]
	m.reports = m.reports[1:]
	if r.Epoch == m.epoch {
		switch {
		case r.What == fsm.ReportRunning && m.phase == fsm.Starting:
			m.index++
			m.phase = fsm.Running
		case r.What == fsm.ReportStopped && m.phase != fsm.Absent,
			r.What == fsm.ReportStartFailed && (m.phase == fsm.Starting || m.phase == fsm.Stopping):
			m.index++
			m.phase = fsm.Absent
			m.ended[m.epoch] = true
		}
	}
	*m.queue() = append(*m.queue(), session.FromLeader{ReportAck: &session.ReportAck{
		Term: m.term, Index: m.index,
		Pairs: []session.ReportedPair{{Dispatcher: r.Dispatcher, Epoch: r.Epoch, What: r.What}},
	}})
}

// revived reports whether a placement is running that the state machine considers ended.
func (m *orderModel) revived() bool {
	for p := range m.runs {
		if m.ended[p.Epoch] {
			return true
		}
	}
	return false
}

func searchOrders(seed uint64, schedules int, mutant string) (broken int) {
	for i := range schedules {
		m := &orderModel{
			rng: rand.New(rand.NewPCG(seed, uint64(i))), index: 10, term: 1, epoch: 1, phase: fsm.Starting, mutant: mutant,
			ended: map[fsm.Epoch]bool{}, table: NewTable(), runs: map[session.Pair]bool{},
		}
		for range 60 {
			m.step()
			if m.revived() {
				broken++
				break
			}
		}
	}
	return broken
}

func TestHazard_DelayedOrdersNeverReviveAPlacement(t *testing.T) {
	seed := testflag.Seed()
	t.Logf("rerun: go test ./internal/node/noderuntime/placement -run %s -seed %d", t.Name(), seed)
	const schedules = 10_000
	require.Zero(t, searchOrders(seed, schedules, ""))
	for _, mutant := range []string{"forget at once", "no floor from acks", "no floor"} {
		broken := searchOrders(seed, schedules, mutant)
		t.Logf("mutant %q: revived in %d of %d schedules", mutant, broken, schedules)
		require.NotZero(t, broken, "the search does not see the mutant %q", mutant)
	}
}
