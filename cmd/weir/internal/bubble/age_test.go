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
func (c *cluster) age(d time.Duration) {
	c.t.Helper()
	time.Sleep(500 * time.Millisecond)
	// Evicting this response moves the deduplication window past every timestamp that a node or client has seen.
	_, err := c.client("ageing").PauseChangefeed(c.t.Context(), "none")
	require.Equal(c.t, fsm.UnknownChangefeed.String(), client.Reason(err))
	leader := c.attached()
	synctest.Wait()
	before := leader.view()
	for _, h := range c.servers {
		c.crash(h)
	}
	aged := afterIdling(c.t, before, d)
	for _, h := range c.servers {
		c.ended(h)
		c.replaceLog(h, aged)
	}
	for _, h := range c.servers {
		c.start(h)
	}
	c.eventually("every cached response is evicted", func() bool {
		h := c.leading()
		return h != nil && h.view().Meta().RequestFloorMS+2*uint64(idleTick.Milliseconds()) > before.RequestTimeMS()
	})
	require.GreaterOrEqual(c.t, c.attached().view().Meta().TimeMS, uint64(d.Milliseconds()))
}

// replaceLog leaves a stopped server with a snapshot of the view and an empty log.
func (c *cluster) replaceLog(h *host, view *fsm.View) {
	c.t.Helper()
	last, err := h.logs.LastIndex()
	require.NoError(c.t, err)
	require.NoError(c.t, h.logs.DeleteRange(1, last))
	var voters raft.Configuration
	for _, p := range c.servers {
		voters.Servers = append(voters.Servers, raft.Server{ID: raft.ServerID(p.id), Address: raft.ServerAddress(p.id)})
	}
	_, transport := raft.NewInmemTransport(raft.ServerAddress(h.id))
	file, err := h.snaps.Create(raft.SnapshotVersionMax, view.Meta().Index, view.Meta().RaftTerm, voters, 1, transport)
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
	inBubble(t, seed(t), 2, nil, func(c *cluster) {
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
		view := c.attached().view()
		require.Equal(c.t, idle(view, time.Hour+time.Minute), idle(afterIdling(c.t, view, time.Hour), time.Minute))
	})
}

func TestOldNodesRecoverAndDeregister(t *testing.T) {
	for _, age := range []time.Duration{time.Hour, year} {
		inBubble(t, seed(t), 2, nil, func(c *cluster) {
			c.createFeed("feed")
			c.age(age)
			partitioned, leaving := c.named("n1"), c.named("n2")
			c.net.partition(partitioned.host, c.serverIDs()...)
			time.Sleep(5 * time.Second)
			c.net.heal()
			c.attached()
			require.Greater(c.t, partitioned.node.Status().Incarnation, partitioned.began)

			require.Equal(c.t, leaving.began, leaving.node.Status().Incarnation, "n2 has sent no request since it registered")
			leaving.leave()
			leaving.wait()
			row, _ := c.leading().view().Node("n2")
			require.Equal(c.t, fsm.NodeStatusGone, row.Status)
		})
	}
}
