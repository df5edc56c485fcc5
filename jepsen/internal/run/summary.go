package run

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/figure"
)

// Count is a measured value, Have, and its required minimum, Floor.
type Count struct {
	Name  string  `json:"name"`
	Have  float64 `json:"have"`
	Floor float64 `json:"floor"`
}

// Summary is the result of a run. Folder is the run's directory, and Rerun the command that repeats it.
type Summary struct {
	Run      string            `json:"run"`
	Seed     uint64            `json:"seed"`
	Rerun    string            `json:"rerun"`
	Folder   string            `json:"folder"`
	Notes    []string          `json:"notes"`
	Outcomes map[string]int    `json:"outcomes"`
	Counts   []Count           `json:"counts"`
	Reports  []*checker.Report `json:"reports"`
	// Violations holds the violations found outside the checkers.
	Violations []string `json:"violations,omitempty"`
	// Late counts the Violations that are only timeouts.
	Late int `json:"late,omitempty"`
	// Again is the directory of the successful retry of an inconclusive run.
	Again string `json:"again,omitempty"`

	mu sync.Mutex // guards Violations during the run
}

func (s *Summary) note(format string, args ...any) {
	s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
}

func (s *Summary) count(name string, have, minimum float64) {
	s.Counts = append(s.Counts, Count{name, have, minimum})
}

func (s *Summary) violate(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Violations = append(s.Violations, fmt.Sprintf(format, args...))
}

// recordTimeout records a timeout that occurred after all faults were healed.
func (s *Summary) recordTimeout(err error) {
	s.violate("after the faults: %v", err)
	s.Late++
}

// explain adds the violations found so far to an error that aborts the run: they are often its cause.
func (s *Summary) explain(err error) error {
	for _, v := range s.Violations {
		err = fmt.Errorf("%w\n    VIOLATION %s", err, v)
	}
	return err
}

// add adds reports, merging those of the same checker.
func (s *Summary) add(reports ...*checker.Report) {
	for _, r := range reports {
		at := slices.IndexFunc(s.Reports, func(o *checker.Report) bool { return o.Check == r.Check })
		if at < 0 {
			s.Reports = append(s.Reports, r)
			continue
		}
		merge(s.Reports[at], r)
	}
}

// merge adds r to into. Figures are summed, except that "least" keeps the minimum, and "median" and "longest" keep the
// maximum.
func merge(into, r *checker.Report) {
	into.Looked += r.Looked
	into.Count += r.Count
	into.Timely = into.Timely && r.Timely
	into.Violations = append(into.Violations, r.Violations...)
	into.Instants = append(into.Instants, r.Instants...)
	for name, value := range r.Figures {
		old, there := into.Figures[name]
		switch {
		case !there:
			if into.Figures == nil {
				into.Figures = map[string]int64{}
			}
			into.Figures[name] = value
		case strings.HasPrefix(name, "least "):
			into.Figures[name] = min(old, value)
		case strings.HasPrefix(name, "median "), strings.HasPrefix(name, "longest "):
			into.Figures[name] = max(old, value)
		default:
			into.Figures[name] = old + value
		}
	}
}

// outcomes counts operations by outcome and reason.
func (s *Summary) outcomes(ops []*history.Operation) {
	s.Outcomes = map[string]int{}
	for _, op := range ops {
		key := op.Answer.Outcome.String()
		if op.Answer.Reason != "" {
			key += " " + op.Answer.Reason
		}
		s.Outcomes[key]++
	}
}

// ViolationCount returns the total number of violations.
func (s *Summary) ViolationCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.Violations)
	for _, r := range s.Reports {
		n += r.Count
	}
	return n
}

// MissedMinimums describes the missed minimum counts and the checkers that examined nothing.
func (s *Summary) MissedMinimums() []string {
	var list []string
	for _, c := range s.Counts {
		if c.Have < c.Floor {
			list = append(list, fmt.Sprintf("%s: %.6g, at least %.6g are needed", c.Name, c.Have, c.Floor))
		}
	}
	for _, r := range s.Reports {
		if r.Looked == 0 {
			list = append(list, fmt.Sprintf("check %q had no data", r.Check))
		}
	}
	return list
}

// finish saves and prints the summary, and returns ErrFailed if the run failed. It removes a successful run's directory
// unless Keep is set.
func (s *Summary) finish(o *Options) error {
	if err := s.write(s.Folder); err != nil {
		return err
	}
	missed := s.MissedMinimums()
	s.print(o, missed)
	if kept := o.Keep || s.ViolationCount() > 0 || len(missed) > 0; kept && o.Kept != nil {
		if err := o.Kept(s.Folder); err != nil {
			o.printf("process the run directory: %v", err)
		}
	}
	if s.ViolationCount() > 0 || len(missed) > 0 {
		return ErrFailed
	}
	if !o.Keep {
		if err := os.RemoveAll(s.Folder); err != nil {
			return fmt.Errorf("remove run directory: %w", err)
		}
	}
	return nil
}

func (s *Summary) print(o *Options, missed []string) {
	p := o.printf
	p("")
	p("%s, seed %d", s.Run, s.Seed)
	for _, n := range s.Notes {
		p("  %s", n)
	}
	p("operations by outcome")
	for _, name := range slices.Sorted(maps.Keys(s.Outcomes)) {
		p("  %7d  %s", s.Outcomes[name], name)
	}
	p("counts")
	for _, c := range s.Counts {
		p("  %10.6g  %s (minimum %.6g)", c.Have, c.Name, c.Floor)
	}
	p("checks")
	for _, r := range s.Reports {
		p("  %7d examined, %d violations: %s", r.Looked, r.Count, r.Check)
		for _, name := range slices.Sorted(maps.Keys(r.Figures)) {
			p("           %s: %d", figure.Label(name), r.Figures[name])
		}
		for _, v := range r.Violations {
			p("    VIOLATION %s", v)
		}
	}
	for _, v := range s.Violations {
		p("    VIOLATION %s", v)
	}
	for _, v := range missed {
		p("    BELOW MINIMUM %s", v)
	}
	p("violations: %d", s.ViolationCount())
	if o.Keep || s.ViolationCount() > 0 || len(missed) > 0 {
		p("directory: %s", s.Folder)
	} else {
		p("directory: removed because the run passed; use --keep to retain it")
	}
	p("rerun: %s", s.Rerun)
}
