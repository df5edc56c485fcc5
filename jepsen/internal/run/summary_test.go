package run

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
)

// ended finishes a run after applying a change to its summary.
func ended(t *testing.T, change func(*Summary)) (out, dir string, err error) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "run")
	require.NoError(t, os.Mkdir(dir, 0o700))
	var printed bytes.Buffer
	s := &Summary{Run: "lockout", Seed: 7, Rerun: "jepsen lockout --seed 7", Folder: dir, Reports: []*checker.Report{{Check: "one", Looked: 3}}}
	s.count("kills", 5, 5)
	change(s)
	err = s.finish(&Options{Out: &printed})
	return printed.String(), dir, err
}

func TestACleanRunPassesAndLeavesNothing(t *testing.T) {
	out, dir, err := ended(t, func(*Summary) {})
	require.NoError(t, err)
	require.Contains(t, out, "violations: 0")
	require.Contains(t, out, "rerun: jepsen lockout --seed 7")
	require.NoDirExists(t, dir)
}

func TestViolationsAndMissedMinimumsFailARun(t *testing.T) {
	for name, change := range map[string]func(*Summary){
		"a count below its minimum": func(s *Summary) { s.count("rows", 1, 2) },
		"a checker without data":    func(s *Summary) { s.add(&checker.Report{Check: "two"}) },
		"a violation of a check": func(s *Summary) {
			s.add(&checker.Report{Check: "one", Looked: 1, Count: 1, Violations: []string{"v"}})
		},
		"a violation outside of all checks": func(s *Summary) { s.violate("a server crashed") },
	} {
		out, dir, err := ended(t, change)
		require.ErrorIs(t, err, ErrFailed, name)
		require.Regexp(t, "BELOW MINIMUM|VIOLATION", out, name)
		require.FileExists(t, filepath.Join(dir, "summary.json"), name)
	}
}

func TestAnInconclusiveShortRunIsRetried(t *testing.T) {
	for name, c := range map[string]struct {
		first, second func(*Summary)
		runs          int
		fails         bool
	}{
		"passes":              {first: func(*Summary) {}, runs: 1},
		"below minimum once":  {func(s *Summary) { s.count("rows", 1, 2) }, func(*Summary) {}, 2, false},
		"below minimum twice": {func(s *Summary) { s.count("rows", 1, 2) }, func(s *Summary) { s.count("rows", 1, 2) }, 2, true},
		"violation":           {func(s *Summary) { s.violate("two owners") }, nil, 1, true},
		"violation and below minimum": {func(s *Summary) {
			s.violate("two owners")
			s.count("rows", 1, 2)
		}, nil, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			var printed bytes.Buffer
			runs, kept := 0, 0
			err := RetryInconclusive(t.Context(), &Options{Out: &printed, Kept: func(string) error {
				kept++
				return nil
			}},
				func(_ context.Context, o *Options) error {
					runs++
					s := &Summary{Run: "lockout", Folder: t.TempDir()}
					if runs == 1 {
						c.first(s)
					} else {
						c.second(s)
					}
					return s.finish(o)
				})
			require.Equal(t, c.fails, errors.Is(err, ErrFailed), printed.String())
			require.Equal(t, c.runs, runs)
			require.Equal(t, c.fails || c.runs > 1, kept > 0, "a failed run is kept")
		})
	}
}

func TestReportsOfOneCheckAddUp(t *testing.T) {
	s := &Summary{}
	s.add(&checker.Report{Check: "a", Looked: 1, Count: 1, Violations: []string{"x"}, Figures: map[string]int64{"least gap": 5, "n": 1}})
	s.add(&checker.Report{Check: "a", Looked: 2, Figures: map[string]int64{"least gap": 3, "n": 1}}, &checker.Report{Check: "b"})
	require.Len(t, s.Reports, 2)
	require.Equal(t, 3, s.Reports[0].Looked)
	require.Equal(t, map[string]int64{"least gap": 3, "n": 2}, s.Reports[0].Figures)
	require.Equal(t, 1, s.ViolationCount())
}

func TestOnlyTimeoutsAreInconclusive(t *testing.T) {
	late := &Summary{}
	late.recordTimeout(errors.New("a server did not respond"))
	late.add(&checker.Report{Check: "liveness", Looked: 1, Count: 1, Timely: true})
	require.True(t, late.Inconclusive())
	require.Equal(t, 2, late.ViolationCount(), "timeouts count until a retry passes")
	late.violate("a server panicked")
	require.False(t, late.Inconclusive())
}

func TestARunWithoutALeaderOrConvergenceIsNotRetried(t *testing.T) {
	late := int64(2 * checker.LeaderBound)
	for name, c := range map[string]struct {
		report  *checker.Report
		retried bool
	}{
		"no leader":        {checker.Availability([]checker.LeaderChange{{Leader: "s1"}, {At: 1}}, 2), false},
		"a late leader":    {checker.Availability([]checker.LeaderChange{{}, {At: late, Leader: "s1"}}, 2), true},
		"no convergence":   {checker.Progress(&checker.Convergence{Ended: 2, Bound: 1, Left: []checker.PendingWork{{What: "a barrier"}}}), false},
		"late convergence": {checker.Progress(&checker.Convergence{Ended: 2, Bound: 1}), true},
	} {
		s := &Summary{}
		s.add(c.report)
		require.Equal(t, 1, s.ViolationCount(), name)
		require.Equal(t, c.retried, s.Inconclusive(), name)
	}
}

func TestAViolationInAnEarlierPhaseIsNotRetried(t *testing.T) {
	runs := 0
	err := RetryInconclusive(t.Context(), &Options{Out: io.Discard}, func(_ context.Context, o *Options) error {
		runs++
		normal, control := &Summary{Folder: t.TempDir()}, &Summary{Folder: t.TempDir()}
		normal.violate("two owners")
		control.count("stale writes", 0, 1)
		return errors.Join(normal.finish(o), control.finish(o))
	})
	require.ErrorIs(t, err, ErrFailed)
	require.Equal(t, 1, runs)
}
