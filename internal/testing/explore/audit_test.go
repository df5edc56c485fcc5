package explore

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// The model checker memoizes each command's result per equivalence class. Long random walks on real states, with real ids
// and encoded entries, must produce the same verdict and shape at every step.
func TestAuditRememberedSteps(t *testing.T) {
	seed, walks := testflag.Seed(), testflag.Runs(10)
	t.Logf("rerun: go test ./internal/testing/explore -run '^TestAuditRememberedSteps$' -seed %d -runs %d", seed, walks)
	for _, w := range Worlds() {
		t.Run(w.Name, func(t *testing.T) {
			require.NoError(t, w.prepare())
			m := newMachine(w)
			r := rand.New(rand.NewPCG(seed, 0))
			steps := 0
			for range walks {
				steps += audit(t, m, r)
			}
			require.Greater(t, steps, walks*10)
		})
	}
}

// auditLength bounds a walk.
const auditLength = 150

// audit compares one random walk with the memoized edges, and returns the number of commands compared.
func audit(t *testing.T, m *machine, r *rand.Rand) int {
	t.Helper()
	w := m.world
	walker := stepper{world: w, machine: m}
	now, _, err := m.first()
	require.NoError(t, err)
	real, _, err := w.begin()
	require.NoError(t, err)
	compared := 0
	var kept *fsm.State
	issued := numbers{}
	for range auditLength {
		choices := walker.actions(&now, nil)
		if len(choices) == 0 {
			return compared
		}
		a := choices[r.IntN(len(choices))]
		next := now
		var v fsm.Verdict
		var e *edge
		if a.kind <= lastCommand {
			e = m.step(now.at, a)
		}
		moved, err := walker.take(&next, a)
		require.NoError(t, err)
		switch a.kind {
		case takeBackup:
			kept = real.Fork()
		case useBackup:
			real = kept.Fork()
			require.Equal(t, fsm.Accepted, through(t, real, w.script(w.shapeOf(real), doRestore.with(now.restored))).Reason)
			require.Equal(t, canonOf(next.at.shape), canonOf(w.shapeOf(real)), "after a restore")
		}
		if e != nil {
			v = through(t, real, w.script(w.shapeOf(real), a))
			w.forgetFailures(concrete{state: real})
			compared++
			require.Equal(t, e.verdict, v.Reason)
			require.Len(t, v.Reports, len(e.reports))
			for i := range e.reports {
				require.Equal(t, e.reports[i], v.Reports[i])
			}
			require.Equal(t, canonOf(e.to.shape), canonOf(w.shapeOf(real)), "after %+v", a)
		}
		issued.check(t, w.shapeOf(real), next.restored)
		switch {
		case moved:
			now = next
		case e != nil && !e.unchanged:
			return compared // the real state exceeds the world's bounds
		}
	}
	return compared
}

// numbers maps each epoch and incarnation to the restore in which it was first used.
type numbers map[uint64]uint8

// check fails if a live node or a placement reuses a number from another generation.
func (n numbers) check(t *testing.T, sh *shape, generation uint8) {
	t.Helper()
	use := func(number uint64, what string) {
		if _, known := n[number]; !known {
			n[number] = generation
		}
		require.Equal(t, n[number], generation, "%s %s is issued in two generations", what, fsm.Epoch(number))
	}
	for i := range sh.nodes {
		if live(sh.nodes[i].status) {
			use(uint64(sh.nodes[i].incarnation)|1<<63, "incarnation")
		}
	}
	for i := range sh.rows {
		if sh.rows[i].placed() {
			use(uint64(sh.rows[i].Epoch), "epoch")
		}
	}
}

// through encodes, decodes and applies a command, as a server does.
func through(t *testing.T, s *fsm.State, script string) fsm.Verdict {
	t.Helper()
	meta := s.Meta()
	proposals := concrete{state: s}.parse(script)
	for i := range proposals {
		proposals[i].Term = meta.Term
	}
	data, err := logcodec.AppendEntry(nil, proposals)
	require.NoError(t, err)
	entry, err := logcodec.DecodeEntry(meta.Index+1, meta.Term, data)
	require.NoError(t, err)
	return s.Apply(entry)[len(proposals)-1]
}
