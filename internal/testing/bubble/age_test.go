package bubble

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
)

const (
	year = 365 * 24 * time.Hour
	// idleTick is the log time that each entry of an idle cluster adds.
	idleTick = 100 * time.Millisecond
)

// ageOf is zero for every fifth seed. The others are spread logarithmically from one hour to one year, both included.
func ageOf(seed uint64) time.Duration {
	if seed%5 == 0 {
		return 0
	}
	exponent := float64(rand.New(rand.NewPCG(seed, 0x616765)).IntN(101)) / 100
	return time.Duration(float64(time.Hour) * math.Pow(year.Hours(), exponent)).Round(time.Second)
}

// age advances log time and log index as if the cluster had been idle for d. A year is 315 million ticks, so the servers
// restart from a snapshot of the result instead of applying them. Nodes and clients keep running, with all they have cached.
func (c *testbed) age(d time.Duration) {
	c.t.Helper()
	time.Sleep(500 * time.Millisecond)
	// Evicting this response moves the deduplication window past every timestamp that a node or client has seen.
	_, err := c.Client("ageing").PauseChangefeed(c.t.Context(), "none")
	require.Equal(c.t, fsm.UnknownChangefeed.String(), client.Reason(err))
	leader := c.attached()
	synctest.Wait()
	before := leader.View()
	for _, h := range c.Servers {
		h.Crash()
	}
	aged := afterIdling(c.t, before, d)
	for _, h := range c.Servers {
		_ = h.Wait() // Restart checks the error
		c.replaceLog(h, aged)
	}
	for _, h := range c.Servers {
		h.Restart()
	}
	c.eventually("every cached response is evicted", func() bool {
		h := c.Leader()
		return h != nil && h.View().Meta().RequestFloorMS+2*uint64(idleTick.Milliseconds()) > before.RequestTimeMS()
	})
	require.GreaterOrEqual(c.t, c.attached().View().Meta().TimeMS, uint64(d.Milliseconds()))
}

// replaceLog leaves a stopped server with a snapshot of the view and an empty log.
func (c *testbed) replaceLog(h *cluster.Server, view *fsm.View) {
	c.t.Helper()
	last, err := h.Logs.LastIndex()
	require.NoError(c.t, err)
	require.NoError(c.t, h.Logs.DeleteRange(1, last))
	var voters raft.Configuration
	for _, p := range c.Servers {
		voters.Servers = append(voters.Servers, raft.Server{ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.ID)})
	}
	_, transport := raft.NewInmemTransport(raft.ServerAddress(h.ID))
	file, err := h.Snapshots.Create(raft.SnapshotVersionMax, view.Meta().Index, view.Meta().RaftTerm, voters, 1, transport)
	require.NoError(c.t, err)
	require.NoError(c.t, logcodec.WriteSnapshot(file, view))
	require.NoError(c.t, file.Close())
}

// afterIdling rewrites time and index in the encoded state: no command can make log time jump.
func afterIdling(t *testing.T, view *fsm.View, d time.Duration) *fsm.View {
	t.Helper()
	encode := func(m fsm.Meta) (out []byte) {
		for _, n := range []uint64{m.Index, m.RaftTerm, m.Term, uint64(len(m.Leader))} {
			out = binary.AppendUvarint(out, n)
		}
		out = append(out, m.Leader...)
		for _, n := range []uint64{m.BeganAt, m.TickedTerm, m.TimeMS} {
			out = binary.AppendUvarint(out, n)
		}
		return out
	}
	want := view.Meta()
	want.TimeMS += uint64(d.Milliseconds())
	want.Index += uint64(d / idleTick)
	b := fsm.NewBuilder()
	for section, row := range view.Rows() {
		if section == fsm.SectionMeta {
			row = bytes.Replace(row, encode(view.Meta()), encode(want), 1)
		}
		require.NoError(t, b.Add(section, row))
	}
	state, err := b.Finish()
	require.NoError(t, err)
	require.Equal(t, want, state.Meta())
	return state.View()
}

// Once a few real ticks have evicted what is due, the shortcut gives the state that applying every tick gives.
func TestAgeingEqualsIdling(t *testing.T) {
	inBubble(t, testflag.Seed(), 2, nil, func(c *testbed) {
		c.createFeed("feed")
		time.Sleep(time.Second)
		idle := func(view *fsm.View, d time.Duration) fsm.Digest {
			s, term := view.Fork(), view.Meta().Term
			tick := []fsm.Proposal{{Term: term, Command: &fsm.Tick{ElapsedMS: uint32(idleTick.Milliseconds())}}}
			for range d / idleTick {
				s.Apply(fsm.Entry{Index: s.Meta().Index + 1, Term: term, Proposals: tick})
			}
			require.NotZero(c.t, s.Meta().RequestFloorMS)
			return s.Hash()
		}
		view := c.attached().View()
		require.Equal(c.t, idle(view, time.Hour+time.Minute), idle(afterIdling(c.t, view, time.Hour), time.Minute))
	})
}

func TestOldNodesRecoverAndDeregister(t *testing.T) {
	for _, age := range []time.Duration{time.Hour, year} {
		inBubble(t, testflag.Seed(), 2, nil, func(c *testbed) {
			c.createFeed("feed")
			c.age(age)
			partitioned, leaving := c.named("n1"), c.named("n2")
			c.Net.Partition(partitioned.host, c.serverIDs()...)
			time.Sleep(5 * time.Second)
			c.Net.Heal()
			c.attached()
			require.Greater(c.t, partitioned.node.Status().Incarnation, partitioned.began)

			require.Equal(c.t, leaving.began, leaving.node.Status().Incarnation, "n2 has sent no request since it registered")
			leaving.leave()
			leaving.wait()
			row, _ := c.Leader().View().Node("n2")
			require.Equal(c.t, fsm.NodeStatusGone, row.Status)
		})
	}
}
