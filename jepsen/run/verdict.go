package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// SummaryFile is the name of the [Summary] in a run directory.
const SummaryFile = "summary.json"

// ReadSummary reads the summary of a run directory.
func ReadSummary(folder string) (*Summary, error) {
	raw, err := os.ReadFile(filepath.Join(folder, SummaryFile))
	if err != nil {
		return nil, fmt.Errorf("read run summary: %w", err)
	}
	s := &Summary{}
	if err := json.Unmarshal(raw, s); err != nil {
		return nil, fmt.Errorf("read run summary of %s: %w", folder, err)
	}
	return s, nil
}

// Broken returns the total number of violations.
func (s *Summary) Broken() int { return s.violations() }

// Lacks describes the minimum counts that the run missed.
func (s *Summary) Lacks() []string { return s.short() }

// Doubtful reports whether a failed run is inconclusive: it only missed minimum counts or deadlines, which machine load can
// cause. A safety violation is never inconclusive, nor is a run that elected no leader or did not converge.
func (s *Summary) Doubtful() bool {
	broken := s.violations() - s.Late
	for _, r := range s.Reports {
		if r.Timely {
			broken -= r.Count
		}
	}
	return broken == 0 && (s.violations() > 0 || len(s.short()) > 0)
}

// Share executes a short CI run and retries it once if it is inconclusive.
func Share(ctx context.Context, o *Options, play func(context.Context, *Options) error) error {
	first := *o
	var folders []string // one per phase
	first.Kept = func(in string) error {
		folders = append(folders, in)
		if o.Kept == nil {
			return nil
		}
		return o.Kept(in)
	}
	err := play(ctx, &first)
	if !errors.Is(err, ErrFailed) || len(folders) == 0 || ctx.Err() != nil {
		return err
	}
	for _, folder := range folders {
		if s, rerr := ReadSummary(folder); rerr != nil || (s.Broken() > 0 && !s.Doubtful()) {
			return errors.Join(err, rerr)
		}
	}
	o.printf("the run missed a minimum count or a deadline, possibly because of machine load; retrying once")
	return play(ctx, o)
}

// Excuse records in an inconclusive run's summary that its retry passed.
func Excuse(folder, again string) error {
	s, err := ReadSummary(folder)
	if err != nil {
		return err
	}
	s.Again = again
	return s.write(folder)
}

// write replaces the summary atomically, because a soak reads the summaries while other runs end.
func (s *Summary) write(folder string) error {
	path := filepath.Join(folder, SummaryFile)
	if err := jsonfile.Write(path+".new", s); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// Add adds reports, merging those of the same checker.
func (s *Summary) Add(reports ...*checker.Report) { s.add(reports...) }
