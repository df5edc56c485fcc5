package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// loggedSeed returns the seed, and logs the command to reproduce the test.
func loggedSeed(t *testing.T) uint64 {
	t.Helper()
	s := testflag.Seed()
	t.Logf("again: go test ./fsm -run '^%s$' -seed %d", t.Name(), s)
	return s
}

// randomEntries generates entries with the given total of commands.
func randomEntries(seed uint64, commands int) []fsm.Entry {
	l := newRandomLog(seeded(seed))
	var entries []fsm.Entry
	for n := 0; n < commands; {
		e := l.Next()
		n += len(e.Proposals)
		entries = append(entries, e)
	}
	return entries
}

// decoded returns a copy of the entry by encoding and decoding it.
func decoded(t require.TestingT, e fsm.Entry) fsm.Entry {
	data, err := logcodec.AppendEntry(nil, e.Proposals)
	require.NoError(t, err)
	d, err := logcodec.DecodeEntry(e.Index, e.Term, data)
	require.NoError(t, err)
	require.Equal(t, e, d)
	return d
}

// TestRandomLogsKeepTheInvariants lets rapid choose the log, so that a failure shrinks to a short one.
func TestRandomLogsKeepTheInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := newRandomLog(func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "pick") })
		s := fsm.New()
		for range rapid.IntRange(1, 60).Draw(t, "entries") {
			e := decoded(t, l.Next())
			s.Apply(e)
			require.NoError(t, s.CheckInvariants(), "after entry %d", e.Index)
			require.Equal(t, l.State().Hash(), s.Hash())
		}
	})
}

// TestALongRandomLogKeepsTheInvariants goes deeper than rapid's short logs.
func TestALongRandomLogKeepsTheInvariants(t *testing.T) {
	s := fsm.New()
	for _, e := range randomEntries(loggedSeed(t), 5000) {
		s.Apply(e)
		require.NoError(t, s.CheckInvariants(), "after entry %d", e.Index)
	}
}

// The generators of the replay digests reach the rules of groups and of table identities. Here they run at the highest level, with any seed.
func TestTheLogsOfTheDigestsKeepTheInvariants(t *testing.T) {
	first := loggedSeed(t)
	for seed := first; seed < first+uint64(testflag.Runs(2)); seed++ {
		for _, log := range []func(uint64, uint32) []fsm.Entry{mixedLog, resizeLog, parkingLog, warmUpLog, crashLog, tableIdentityLog, groupBarrierLog} {
			s := fsm.New()
			for _, e := range log(seed, fsm.HighestLevel) {
				s.Apply(e)
				require.NoError(t, s.CheckInvariants(), "seed %d, after entry %d", seed, e.Index)
			}
		}
	}
}

func TestADryRunPredictsTheVerdictAndChangesNothing(t *testing.T) {
	s := fsm.New()
	for _, e := range randomEntries(loggedSeed(t), 2000) {
		view, hash := s.View(), s.Hash()
		predicted := view.DryRun(e.Proposals[0])
		require.Equal(t, hash, s.Hash(), "entry %d", e.Index)
		require.NoError(t, view.CheckInvariants(), "entry %d", e.Index)
		verdicts := s.Apply(e)
		if term := view.Meta().Term; e.Term == term && e.Proposals[0].Term == term { // a dry run is always in the view's term
			require.Equal(t, verdicts[0], predicted, "entry %d", e.Index)
		}
	}
}

func TestRandomLogsCoverAllOutcomes(t *testing.T) {
	cells, reasons, verdicts, results := map[fsm.Cell]int{}, map[fsm.Reason]int{}, map[string]int{}, map[fsm.OpResult]int{}
	for n := range uint64(60) {
		s := fsm.New()
		s.TraceAdmissions(func(c fsm.Cell) { cells[c]++ })
		for _, e := range randomEntries(n, 3000) {
			for i, v := range s.Apply(e) {
				reasons[v.Reason]++
				for _, r := range v.Reports {
					reasons[r]++
				}
				verdicts[fmt.Sprintf("%s %v", e.Proposals[i].Command.Kind(), v.OK())]++
			}
		}
		for op := range s.FinishedOperators() {
			results[op.Result]++
		}
	}
	t.Logf("cells %v, reasons %v, results %v", cells, reasons, results)
	for _, c := range fsm.AdmissionCells() {
		if c != (fsm.Cell{Slot: fsm.SlotHeld, Ask: fsm.RequestCancel}) && c.Slot != fsm.SlotMoveWarming { // these logs have no groups
			assert.NotZero(t, cells[c], "%s", c)
		}
	}
	// Unreachable reasons: a random log bootstraps in its first entry and never changes its level.
	never := map[fsm.Reason]bool{
		fsm.NotBootstrapped: true, fsm.FeatureLevel: true, fsm.RewindAcrossDDL: true,
		fsm.UnknownServer: true, fsm.ServerExists: true, fsm.ServerRemoved: true,
		fsm.CertRevoked: true, fsm.NotRevoked: true, fsm.RevocationUnsafe: true, fsm.DispatcherPinned: true, fsm.LabelsMissing: true,
	}
	for r := fsm.UnknownGroup; r <= fsm.StateChanged; r++ { // these logs are of earlier levels; see TestTheLogsOfTheDigestsKeepTheInvariants
		never[r] = true
	}
	for _, r := range fsm.Reasons() {
		if !never[r] {
			assert.NotZero(t, reasons[r], "%s", r)
		}
	}
	for kind := fsm.KindBeginTerm; kind <= fsm.KindReportExit; kind++ {
		require.NotZero(t, verdicts[kind.String()+" true"], "no %s was accepted", kind)
	}
	for _, r := range []fsm.OpResult{fsm.OpDone, fsm.OpFailed, fsm.OpCanceled, fsm.OpReplaced} {
		require.NotZero(t, results[r], "%s", r)
	}
}

// restored returns the state after a snapshot round trip.
func restored(t *testing.T, v *fsm.View) *fsm.State {
	t.Helper()
	var stream bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&stream, v))
	s, err := logcodec.ReadSnapshot(&stream)
	require.NoError(t, err)
	return s
}

// The number of entries replayed on each snapshot. Some snapshots, and all in a log of 2,000 commands or more, replay the
// rest of the log.
const (
	replayNear     = 40
	replayAllEvery = 12
)

// TestReplayFromEverySnapshot takes a snapshot at every index of a random log: each restores to the same
// hash, and gives the same verdicts and hashes for the later entries. -runs sets the number of commands.
func TestReplayFromEverySnapshot(t *testing.T) {
	commands := testflag.Runs(500)
	full := commands >= 2000
	entries := randomEntries(loggedSeed(t), commands)
	type step struct {
		verdicts []fsm.Verdict
		hash     fsm.Digest
	}
	var steps []step
	var views []*fsm.View
	s := fsm.New()
	for _, e := range entries {
		verdicts := s.Apply(e)
		steps = append(steps, step{verdicts, s.Hash()})
		views = append(views, s.View())
	}
	replayed := 0
	for i, v := range views {
		r := restored(t, v)
		require.Equal(t, steps[i].hash, r.Hash(), "restored at entry %d", i+1)
		require.Equal(t, steps[i].hash, v.Hash(), "the view of entry %d has changed", i+1)
		require.NoError(t, r.CheckInvariants(), "restored at entry %d", i+1)
		end := min(i+1+replayNear, len(entries))
		if full || i%replayAllEvery == 0 {
			end = len(entries)
		}
		for j := i + 1; j < end; j++ {
			requireSameVerdicts(t, steps[j].verdicts, r.Apply(entries[j]), entries[j].Index)
			if steps[j].hash != r.Hash() {
				require.Equal(t, steps[j].hash, r.Hash(), "entry %d after a restore at entry %d", j+1, i+1)
			}
			replayed++
		}
	}
	t.Logf("%d snapshots, %d entries replayed on them", len(views), replayed)
	require.Greater(t, replayed, replayNear*(len(views)-replayNear))
}

// requireSameVerdicts compares verdicts field by field. There are a million, so it uses reflection only to print a difference.
func requireSameVerdicts(t *testing.T, want, got []fsm.Verdict, index uint64) {
	t.Helper()
	require.Len(t, got, len(want))
	for i := range want {
		w, g := want[i], got[i]
		if w.Reason != g.Reason || w.Facts != g.Facts || w.Index != g.Index || w.Replayed != g.Replayed ||
			!slices.Equal(w.RefusedNames, g.RefusedNames) || !slices.Equal(w.Reports, g.Reports) || !slices.Equal(w.Items, g.Items) {
			require.Equal(t, w, g, "entry %d, command %d", index, i)
		}
	}
}

// TestEightReplicasAreEqual applies one log to eight replicas, each of which reads its own copy, restores itself from a
// snapshot at other times, and is read from at other times: after every entry all are equal.
func TestEightReplicasAreEqual(t *testing.T) {
	const replicas = 8
	entries := randomEntries(loggedSeed(t), 1000)
	var states [replicas]*fsm.State
	for i := range states {
		states[i] = fsm.New()
	}
	for _, e := range entries {
		var first []fsm.Verdict
		for i, s := range states {
			verdicts := s.Apply(decoded(t, e))
			if i == 0 {
				first = verdicts
				continue
			}
			require.Equal(t, first, verdicts, "entry %d on replica %d", e.Index, i)
			require.Equal(t, states[0].Hash(), s.Hash(), "entry %d on replica %d", e.Index, i)
			if e.Index%uint64(20+i*7) == 0 {
				states[i] = restored(t, s.View())
			}
		}
	}
	for i, s := range states {
		require.NoError(t, s.CheckInvariants(), "replica %d", i)
	}
}

func TestEqualSeedsGiveEqualLogs(t *testing.T) {
	first, again, other := randomEntries(7, 500), randomEntries(7, 500), randomEntries(8, 500)
	require.Equal(t, first, again)
	require.NotEqual(t, first, other)
}
