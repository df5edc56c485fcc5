package bubble

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// withBarriers runs a test on a changefeed that has schema changes and sync points.
func withBarriers(t *testing.T, seed uint64, tables int, f func(m *nemesis)) {
	t.Helper()
	inBubble(t, seed, 3, func(c *testbed) { c.world.every, c.world.events = 25*time.Millisecond, true }, func(c *testbed) {
		m := &nemesis{testbed: c, actions: map[string]int{}}
		m.splitFeed(feedName(0), tables)
		for i := 1; i < feeds; i++ {
			m.splitFeed(feedName(i), 1)
		}
		m.attached()
		f(m)
	})
}

// openBarrier finds an open barrier with the given status.
func (m *nemesis) openBarrier(status fsm.BarrierStatus) (fsm.Barrier, bool) {
	h := m.Leader()
	if h == nil {
		return fsm.Barrier{}, false
	}
	feed, _ := h.View().Changefeed(feedName(0))
	for b := range h.View().Barriers(feed.ID) {
		if b.Status == status {
			return b, true
		}
	}
	return fsm.Barrier{}, false
}

// requireBarriersInOrder checks that every barrier took effect once, in order with the rows.
func (m *nemesis) requireBarriersInOrder(last uint64) {
	m.t.Helper()
	h := checkBarriers(m.world.effects(), addedByUsers)
	require.Empty(m.t, h.violations, "seed %d", m.seed)
	require.Empty(m.t, h.missing(feedName(0), last), "seed %d", m.seed)
}

// B30: a participant moves while a barrier is being written. Its next owner starts after the barrier and replays no earlier
// rows.
func TestField_B30_MoveDuringABarrierWriteReplaysNothing(t *testing.T) {
	withBarriers(t, testflag.Seed(), 2, func(m *nemesis) {
		moves := 0
		for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(pollPeriod) {
			b, found := m.openBarrier(fsm.BarrierInWriting)
			if !found {
				continue
			}
			for d := range m.Leader().View().Dispatchers() {
				if d.ID == b.Writer || m.rand.IntN(3) > 0 {
					continue
				}
				_, err := m.admin.AdmitOperator(m.t.Context(), &weirv1.OperatorSpec{
					Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: uint64(d.ID), FromAny: true, To: fmt.Sprintf("n%d", 1+m.rand.IntN(3)),
				})
				if err == nil {
					moves++
				}
			}
			m.eventually("the barrier has ended", func() bool {
				now, found := m.openBarrier(fsm.BarrierInWriting)
				return !found || now.Key != b.Key
			})
		}
		require.GreaterOrEqual(t, moves, 20)
		last, _ := m.drain()
		m.requireBarriersInOrder(last)
		t.Logf("B30: %d moves during a barrier write; seed %d", moves, m.seed)
	})
}

// waitsFor reports whether the API lists a node's dispatchers as missing from a barrier.
func (m *nemesis) waitsFor(b *fsm.Barrier, node string) bool {
	m.t.Helper()
	at := &weirv1.Position{Ts: b.Key.At.TS}
	if b.Key.At.Stage == fsm.StageDDL {
		at.Stage = weirv1.Stage_STAGE_DDL
	}
	feed, _ := m.Leader().View().ChangefeedByID(b.Key.Changefeed)
	got, err := m.admin.Barrier(m.t.Context(), &weirv1.GetBarrierRequest{Changefeed: feed.Name, Run: b.Key.Run, At: at})
	require.NoError(m.t, err)
	return got.GetWaitsFor() != "" && slices.ContainsFunc(got.GetMissing(), func(x *weirv1.BarrierMissing) bool { return x.GetNode() == node })
}

// B35: one participant's report is lost repeatedly, or reaches a leader that dies before logging it. The barrier names the
// missing dispatcher and completes without intervention.
func TestField_B35_LostReportIsRetransmitted(t *testing.T) {
	withBarriers(t, testflag.Seed(), 23, func(m *nemesis) { // 69 spans and the trigger
		lost, named := 0, 0
		for i := 0; i < 6 || named == 0 && i < 24; i++ { // each node, with and without a leader crash
			leader, quiet := m.attached(), m.named(fmt.Sprintf("n%d", 1+i%3))
			m.Net.PartitionOneWay(quiet.host, leader.ID)
			m.eventually("a barrier is open", func() bool {
				_, found := m.openBarrier(fsm.BarrierCollecting)
				return found
			})
			for range 4 { // reports are lost with the connection
				time.Sleep(50 * time.Millisecond)
				m.Net.Reset(quiet.host)
			}
			if b, found := m.openBarrier(fsm.BarrierCollecting); found && m.waitsFor(&b, quiet.name) {
				named++
			}
			if i%2 == 0 {
				leader.Crash()
				lost++
			}
			m.Net.Heal()
			leader.Restart()
		}
		last, took := m.drain()
		m.requireBarriersInOrder(last)
		require.NotZero(t, named, "no barrier listed a missing dispatcher")
		t.Logf("B35: reports were lost repeatedly, %d times with the leader; %d barriers named it; "+
			"the sink caught up %v after the log's end; seed %d",
			lost, named, took, m.seed)
	})
}

// B36: many dispatchers are blocked at a barrier by one straggler, and most are merged away meanwhile. Obsolete reports are
// not retransmitted: only ticks grow the log, and the missing report is processed immediately.
func TestField_B36_ObsoleteReportsAreNotRetransmitted(t *testing.T) {
	withBarriers(t, testflag.Seed(), 20, func(m *nemesis) {
		release := make(chan struct{})
		late := feedName(0) + ".late"
		m.world.hang(late, false, release)
		_, err := m.admin.AddTables(m.t.Context(), &weirv1.AddTablesRequest{
			Changefeed: feedName(0), Tables: []*weirv1.TableSpec{{Schema: tableSchema, Name: late}},
		})
		require.NoError(t, err)
		time.Sleep(3 * time.Second) // all are blocked at a barrier that the new table has not reached
		held, found := m.openBarrier(fsm.BarrierCollecting)
		require.True(t, found, m.String())
		merged := 0
		for i := 0; i < 60 || merged < 15 && i < 600; i++ { // a random pair may be busy, or a whole table
			if m.submit("merge", m.merge)() {
				merged++
			}
		}
		require.GreaterOrEqual(t, merged, 15)
		m.eventually("all merges have finished", func() bool { return m.Leader().View().OperatorCount() <= 1 })
		time.Sleep(2 * time.Second)
		_, err = m.admin.PauseChangefeed(m.t.Context(), feedName(1)) // its barriers would continue
		require.NoError(t, err)
		time.Sleep(time.Second)
		before, began := m.Leader().Node().AppliedIndex(), time.Now()
		time.Sleep(10 * time.Second)
		grown := m.Leader().Node().AppliedIndex() - before
		ticks := uint64(time.Since(began) / m.timing.Tick)
		require.LessOrEqual(t, grown, ticks+ticks/10, "entries in 10 s, of which %d are ticks; seed %d", ticks, m.seed)
		now, found := m.openBarrier(fsm.BarrierCollecting)
		require.True(t, found && now.Key == held.Key, m.String())
		_, err = m.admin.ResumeChangefeed(m.t.Context(), feedName(1))
		require.NoError(t, err)
		close(release)
		m.within(time.Second, "the barrier has ended", func() bool {
			now, found := m.openBarrier(fsm.BarrierCollecting)
			return !found || now.Key != held.Key
		})
		last, _ := m.drain()
		m.requireBarriersInOrder(last)
		t.Logf("B36: %d merges while a barrier was blocked; then %d entries in 10 s, %d ticks; seed %d", merged, grown, ticks, m.seed)
	})
}
