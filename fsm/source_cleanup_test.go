package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// Every step passes through the log format and a snapshot.
func TestSlotLifecycle(t *testing.T) {
	s := fsm.New()
	propose := func(p fsm.Proposal, want fsm.Reason) fsm.Verdict {
		t.Helper()
		p.Term = 1
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{p})
		require.NoError(t, err)
		entry, err := logcodec.DecodeEntry(s.Meta().Index+1, 1, raw)
		require.NoError(t, err)
		v := s.Apply(entry)[0]
		require.Equal(t, want, v.Reason, v.Sentence())
		b := fsm.NewBuilder()
		for section, row := range s.View().Rows() {
			require.NoError(t, b.Add(section, row))
		}
		s, err = b.Finish()
		require.NoError(t, err)
		return v
	}
	do := func(c fsm.Command, want fsm.Reason) fsm.ChangefeedID {
		t.Helper()
		return propose(fsm.Proposal{Command: c}, want).Facts.ChangefeedID
	}
	create, remove := fsm.CreateChangefeed{Name: "f", Source: "postgres://a/d", Sink: "k", SinkFenced: true}, &fsm.RemoveChangefeed{Name: "f"}
	reserve := &fsm.ReserveChangefeed{Create: create}
	do(&fsm.BeginTerm{Server: "s"}, fsm.Accepted)
	do(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap}, fsm.Accepted)
	do(&fsm.AnnounceServer{Server: "s", HighestLevel: fsm.Level3}, fsm.Accepted)

	// Below level 3 a removal frees the name at once.
	do(reserve, fsm.FeatureLevel)
	do(&fsm.AbandonChangefeed{Name: "f"}, fsm.FeatureLevel)
	do(&create, fsm.Accepted)
	do(remove, fsm.Accepted)
	old := do(&create, fsm.Accepted)

	// After the upgrade, an older changefeed waits for the cleanup of all its sources.
	do(&fsm.SetFeatureLevel{Level: fsm.Level3}, fsm.Accepted)
	do(&fsm.PauseChangefeed{Name: "f"}, fsm.Accepted)
	for _, source := range []string{"postgres://b/d", "wal2json:x", create.Source} {
		do(&fsm.UpdateChangefeed{Name: "f", Source: source}, fsm.Accepted)
	}
	do(&fsm.AdvanceCleanup{ID: old, Step: fsm.CleanupDone}, fsm.ChangefeedExists)
	do(remove, fsm.Accepted)
	feed, _ := s.Changefeed("f")
	require.Equal(t, []string{create.Source, "postgres://b/d"}, feed.SlotSources())
	do(&create, fsm.ChangefeedRemoving)
	do(reserve, fsm.ChangefeedRemoving)
	do(&fsm.AdvanceCleanup{ID: old, Step: fsm.CleanupFailed, Reason: "SOURCE_DOWN", Detail: "refused"}, fsm.Accepted)
	feed, _ = s.Changefeed("f")
	require.Equal(t, []string{"SOURCE_DOWN", "refused"}, []string{feed.Reason, feed.Detail})
	do(&fsm.AdvanceCleanup{ID: old, Step: fsm.CleanupDone}, fsm.Accepted)
	do(&fsm.AdvanceCleanup{ID: old, Step: fsm.CleanupDone}, fsm.UnknownChangefeed)

	// Of an abort and a commit, only the first takes effect.
	aborted := do(reserve, fsm.Accepted)
	do(&create, fsm.ChangefeedExists)
	do(&fsm.PauseChangefeed{Name: "f"}, fsm.UnknownChangefeed)
	do(&fsm.AdvanceCleanup{ID: aborted, Step: fsm.CleanupAbort}, fsm.Accepted)
	late := &fsm.CommitChangefeed{ID: aborted, Create: create}
	do(late, fsm.ChangefeedRemoving)
	do(&fsm.AbandonChangefeed{Name: "f", ID: old}, fsm.UnknownChangefeed)
	do(&fsm.AbandonChangefeed{Name: "f", ID: aborted}, fsm.Accepted)
	do(late, fsm.UnknownChangefeed)
	id := do(reserve, fsm.Accepted)
	do(late, fsm.ChangefeedExists)
	commit := fsm.Proposal{
		Level: fsm.Level3, Request: "r", Fingerprint: fsm.Digest{A: 1}, Command: &fsm.CommitChangefeed{ID: id, Create: create},
	}
	propose(commit, fsm.Accepted)
	do(&fsm.AdvanceCleanup{ID: id, Step: fsm.CleanupAbort}, fsm.ChangefeedExists)

	// The fingerprint, not the command, identifies a retry.
	commit.Command = fsm.RecordFailure("UNKNOWN_TABLE", "")
	require.True(t, propose(commit, fsm.Accepted).Replayed)
	commit.Fingerprint.B++
	propose(commit, fsm.RequestIDReused)
}
