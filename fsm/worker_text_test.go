package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

const workerSecret = "kq7Zp3Xw9Rv2"

func snapshotHas(t *testing.T, s *fsm.State, text string) bool {
	var snapshot bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&snapshot, s.View()))
	return bytes.Contains(snapshot.Bytes(), []byte(text))
}

func raiseToLevel8(t *testing.T, s *fsm.State) {
	term := max(s.Meta().Term, s.Meta().RaftTerm) + 1
	commands := []fsm.Command{&fsm.BeginTerm{Server: "s9"}, &fsm.AnnounceServer{Server: "s9", HighestLevel: fsm.Level8}}
	for server := range s.Servers() {
		commands = append(commands, &fsm.AnnounceServer{Server: server.ID, HighestLevel: fsm.Level8})
	}
	for _, command := range append(commands, &fsm.SetFeatureLevel{Level: fsm.Level8}) {
		v := s.Apply(fsm.Entry{Index: s.Meta().Index + 1, Term: term, Proposals: []fsm.Proposal{{Term: term, Command: command}}})[0]
		require.True(t, v.OK(), v.Sentence())
	}
	require.EqualValues(t, fsm.Level8, s.Meta().Level)
}

// quoteSecret makes a worker's command quote the secret, as release 0.6.0 would have proposed it.
func quoteSecret(command fsm.Command) {
	switch c := command.(type) {
	case *fsm.ReportPlacements:
		for i := range c.Reports {
			if c.Node.IsWorker() {
				c.Reports[i].Detail = workerSecret
			}
		}
	case *fsm.ReportExit:
		if c.Cause != "" {
			c.Cause = workerSecret
		}
	}
}

func TestLevel8DeletesTheTextThatWorkersHaveStored(t *testing.T) {
	for name, log := range map[string]func(uint64, uint32) []fsm.Entry{"resizes": resizeLog, "warm-ups": warmUpLog, "crashes": crashLog} {
		stored := 0
		for seed := range uint64(16) {
			s := fsm.New()
			for i, e := range log(seed, fsm.Level7) {
				for _, p := range e.Proposals {
					quoteSecret(p.Command)
					require.NotContains(t, fmt.Sprint(fsm.WithoutWorkerText(p.Command)), workerSecret)
				}
				s.Apply(e)
				if i%40 != 39 || !snapshotHas(t, s, workerSecret) {
					continue
				}
				stored++
				upgraded := s.Fork()
				raiseToLevel8(t, upgraded)
				require.False(t, snapshotHas(t, upgraded, workerSecret), "%s, seed %d, entry %d", name, seed, e.Index)
				require.NoError(t, upgraded.CheckInvariants())
			}
		}
		require.Positive(t, stored, "the %s logs store no text at level 7", name)
	}
}

func TestLevel8KeepsAShardParkedWithoutItsText(t *testing.T) {
	const reference = fsm.ReferencePrefix + "jobs/w, failure 1.2]"
	for _, c := range []struct{ reason, detail, wantReason, wantDetail string }{
		{"SHARD_CURSOR_LOST", workerSecret, "SHARD_CURSOR_LOST", fsm.RemovedText},
		{workerSecret, "", fsm.EndedByHandler, ""},
		{fsm.EndedByHandler, reference, fsm.EndedByHandler, reference},
	} {
		cluster, group := groupCluster(t)
		_, row, _ := cluster.s.Shard(group, "a")
		cluster.ok(&fsm.ReportPlacements{Node: "jobs/w", Incarnation: row.Incarnation, Reports: []fsm.PlacementReport{{
			Dispatcher: row.ID, Epoch: row.Epoch,
			What: fsm.ReportStartFailed, Reason: c.reason, Detail: c.detail, Fatal: true,
		}}})
		rejected := cluster.planned("start", &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "jobs/w"})
		require.Equal(t, c.detail, rejected.Facts.Detail)

		raiseToLevel8(t, cluster.s)
		shard, _, _ := cluster.s.Shard(group, "a")
		require.True(t, shard.IsParked())
		require.Equal(t, []string{c.wantReason, c.wantDetail}, []string{shard.Parked.Reason, shard.Parked.Detail})
		cached, _ := cluster.s.Request("start")
		require.Equal(t, fsm.ShardParked, cached.Verdict.Reason)
		require.False(t, snapshotHas(t, cluster.s, workerSecret))
	}
}

func TestLevel8KeepsTheErrorsOfChangefeeds(t *testing.T) {
	s := fsm.New()
	for _, e := range mixedLog(1, fsm.Level7) {
		s.Apply(e)
	}
	ofAgents := func() []fsm.PlacementRecord {
		return slices.DeleteFunc(slices.Collect(s.RecentPlacements()), func(r fsm.PlacementRecord) bool { return r.Node.IsWorker() || r.Detail == "" })
	}
	before := ofAgents()
	require.NotEmpty(t, before)
	raiseToLevel8(t, s)
	require.Equal(t, before, ofAgents())
}
