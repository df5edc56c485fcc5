package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// SummaryFile is the name of the [Summary] in a run directory.
const SummaryFile = "summary.json"

// ReadSummary reads the summary of a run directory.
func ReadSummary(dir string) (*Summary, error) {
	raw, err := os.ReadFile(filepath.Join(dir, SummaryFile))
	if err != nil {
		return nil, fmt.Errorf("read run summary: %w", err)
	}
	s := &Summary{}
	if err := json.Unmarshal(raw, s); err != nil {
		return nil, fmt.Errorf("read run summary of %s: %w", dir, err)
	}
	return s, nil
}

// Inconclusive reports whether a failed run is inconclusive: it only missed minimum counts or deadlines, which machine load can
// cause. A safety violation is never inconclusive, nor is a run that elected no leader or did not converge.
func (s *Summary) Inconclusive() bool {
	broken := s.ViolationCount() - s.Late
	for _, r := range s.Reports {
		if r.Timely {
			broken -= r.Count
		}
	}
	return broken == 0 && (s.ViolationCount() > 0 || len(s.MissedMinimums()) > 0)
}

// RetryInconclusive executes a short run, and repeats it once if it is inconclusive; see [Summary.Inconclusive].
func RetryInconclusive(ctx context.Context, o *Options, execute func(context.Context, *Options) error) error {
	first := *o
	var dirs []string // a workload can consist of several runs
	first.Kept = func(in string) error {
		dirs = append(dirs, in)
		if o.Kept == nil {
			return nil
		}
		return o.Kept(in)
	}
	err := execute(ctx, &first)
	if !errors.Is(err, ErrFailed) || len(dirs) == 0 || ctx.Err() != nil {
		return err
	}
	for _, dir := range dirs {
		if s, rerr := ReadSummary(dir); rerr != nil || (s.ViolationCount() > 0 && !s.Inconclusive()) {
			return errors.Join(err, rerr)
		}
	}
	o.printf("the run missed a minimum count or a deadline, possibly because of machine load; retrying once")
	return execute(ctx, o)
}

// MarkRetried records in an inconclusive run's summary that its retry passed.
func MarkRetried(dir, again string) error {
	s, err := ReadSummary(dir)
	if err != nil {
		return err
	}
	s.Again = again
	return s.write(dir)
}

// write replaces the summary atomically, because a soak reads the summaries while other runs end.
func (s *Summary) write(dir string) error {
	path := filepath.Join(dir, SummaryFile)
	if err := jsonfile.Write(path+".new", s); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// Add adds reports, merging those of the same checker.
func (s *Summary) Add(reports ...*checker.Report) { s.add(reports...) }
