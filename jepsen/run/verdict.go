package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weir-project/weir/jepsen/checker"
)

// SummaryFile is what a run did and found, in its folder.
const SummaryFile = "summary.json"

// ReadSummary reads the summary of a kept run's folder.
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

// Broken is how many violations there are in all.
func (s *Summary) Broken() int { return s.violations() }

// Lacks says what the run did too little of; a run that lacks anything proves nothing.
func (s *Summary) Lacks() []string { return s.short() }

// Doubtful says that the run failed, but that a machine with too much to do may be the whole reason: it did too little, or
// something took too long. No promise about ownership or data is ever among it.
func (s *Summary) Doubtful() bool {
	broken := s.violations() - s.Late
	for _, r := range s.Reports {
		if r.Timely {
			broken -= r.Count
		}
	}
	return broken == 0 && (s.violations() > 0 || len(s.short()) > 0)
}

// Share plays a run of the share of a continuous build, and once more if a busy machine may be the whole reason why it failed.
func Share(ctx context.Context, o *Options, play func(context.Context, *Options) error) error {
	first, folder := *o, ""
	first.Kept = func(in string) error {
		folder = in
		if o.Kept == nil {
			return nil
		}
		return o.Kept(in)
	}
	err := play(ctx, &first)
	if !errors.Is(err, ErrFailed) || folder == "" || ctx.Err() != nil {
		return err
	}
	s, rerr := ReadSummary(folder)
	if rerr != nil || !s.Doubtful() {
		return errors.Join(err, rerr)
	}
	o.say("it did too little or took too long, for which a busy machine can be the reason: once more")
	return play(ctx, o)
}

// Excuse writes into the summary of a doubtful run's folder that the same run, played again, was all right.
func Excuse(folder, again string) error {
	s, err := ReadSummary(folder)
	if err != nil {
		return err
	}
	s.Again = again
	return s.write(folder)
}

func (s *Summary) write(folder string) error {
	raw, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return fmt.Errorf("write summary: %w", err)
	}
	// A soak reads the summaries while other runs end.
	path := filepath.Join(folder, SummaryFile)
	if err = os.WriteFile(path+".new", append(raw, '\n'), 0o600); err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return fmt.Errorf("write summary: %w", err)
	}
	return nil
}

// Add takes reports; those of one check become one.
func (s *Summary) Add(reports ...*checker.Report) { s.add(reports...) }
