package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func (c *cluster) upgrade() {
	c.t.Helper()
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level3})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level3})
}

// planned proposes a command for the request with this id.
func (c *cluster) planned(id fsm.RequestID, command fsm.Command) fsm.Verdict {
	c.t.Helper()
	return c.entry(fsm.Proposal{Level: fsm.Level3, Request: id, Fingerprint: fsm.Digest{A: 1}, Command: command})[0]
}

func addTableAt(name string, start uint64) *fsm.AddTables {
	return &fsm.AddTables{Changefeed: "shop", Start: fsm.At(start), Tables: []fsm.TableSpec{{Schema: "public", Name: name}}}
}

func TestRecordedFailureKeepsItsCodeAndMessage(t *testing.T) {
	c := newCluster(t, 1)
	failure := fsm.RecordFailure("WAL_SENDERS_FULL", "raise max_wal_senders")
	require.Equal(t, "FEATURE_LEVEL", c.do(failure).Code())
	c.upgrade()
	first := c.planned("r", failure)
	c.restart()
	retry := c.planned("r", addTableAt("b", 20))
	require.True(t, retry.Replayed)
	for _, v := range []fsm.Verdict{first, retry} {
		require.Equal(t, []string{"WAL_SENDERS_FULL", "raise max_wal_senders"}, []string{v.Code(), v.Sentence()})
	}
}

func TestOnlyAPlannedStartThatIsTooOldLeavesTheRequestUndecided(t *testing.T) {
	c := newCluster(t, 1)
	c.upgrade()
	c.unchanged(func() { require.Equal(t, fsm.StartTooOld, c.planned("replanned", addTableAt("b", 5)).Reason) })
	require.Equal(t, fsm.Accepted, c.planned("replanned", addTableAt("b", 20)).Reason)

	c.planned("abandoned", &fsm.RecordVerdict{Reason: fsm.StartTooOld})
	c.planned("duplicate", addTableAt("b", 20))
	c.entry(fsm.Proposal{Request: "unplanned", Command: addTableAt("c", 5)})
	for id, want := range map[fsm.RequestID]fsm.Reason{"abandoned": fsm.StartTooOld, "duplicate": fsm.TableExists, "unplanned": fsm.StartTooOld} {
		stored, _ := c.s.Request(id)
		require.Equal(t, want, stored.Verdict.Reason, id)
	}
}
