package checker

import (
	"fmt"
	"slices"
	"time"
)

// A generated program is judged by three rules, which describe what its users would see and know no feature's design. This file has
// the two about time, and programs_once.go the third. docs/internals/availability.md explains the bounds.

// The rules.
const (
	RuleOnce      = "once"
	RuleIsolation = "isolation"
	RuleTruth     = "truth"
)

const (
	// longestWait bounds the wait of a healthy shard's work. It has room for an action, or for a slow handler's move.
	longestWait = 6 * time.Second
	// A healthy shard is behind while its work has waited for usualWait, and may be so for half of a run, or for behindAlwaysFine.
	usualWait        = 3 * time.Second
	behindAlwaysFine = 10 * time.Second
	// OverdueAfter is when health has to know of a wait, and falseFor how long a report may be wrong.
	OverdueAfter = 10 * time.Second
	falseFor     = 3 * time.Second
	// reportLasts lets a report of overdue work stand for a while. If the work then waits for another cause, Weir has as long again.
	reportLasts = OverdueAfter + falseFor
	// AlarmAfterTrouble is how long health may remember trouble.
	AlarmAfterTrouble = time.Minute
)

// Finding is a violation of a rule. Two findings with the same rule and subject count as the same failure.
type Finding struct {
	Rule    string `json:"rule"`
	Subject string `json:"subject"`
	Detail  string `json:"detail"`
}

func (f Finding) String() string { return fmt.Sprintf("%s (%s): %s", f.Rule, f.Subject, f.Detail) }

// The kinds of work that can wait.
const (
	WaitOfEvent     = "event"
	WaitOfPeriod    = "period"
	WaitOfBarrier   = "barrier"
	WaitOfWatermark = "watermark"
)

// Wait is the oldest piece of some work that is due. All times are measured from the start of the run.
type Wait struct {
	Kind string `json:"kind"`
	// Of names the work, such as a tenant's outbox. It stays the same while that work advances.
	Of  string        `json:"of"`
	Due time.Duration `json:"due"`
	// Healthy marks the work of a shard that has no trouble of its own.
	Healthy bool `json:"healthy,omitempty"`
	// StarvedUntil ends the last time in which the work could get no connection, by a limit that Weir states. Its wait counts from then.
	StarvedUntil time.Duration `json:"starved_until,omitempty"`
	// Hidden marks a wait that health need not report: an operator has asked for it, or the program has given Weir no means to see it.
	Hidden bool `json:"hidden,omitempty"`
}

// ProgramSample is what the store and Weir's health have said at one moment.
type ProgramSample struct {
	At time.Duration `json:"at"`
	// Health is empty if no server has responded.
	Health  string   `json:"health"`
	Reasons []string `json:"reasons,omitempty"`
	Waits   []Wait   `json:"waits,omitempty"`
	// Excused is set while healthy shards may wait, as after the loss of a worker, of the leader or of the store.
	Excused bool `json:"excused,omitempty"`
	// Troubled is set while any fault or trouble lasts.
	Troubled bool `json:"troubled,omitempty"`
}

// Isolation checks that a healthy shard keeps its share of working time, whatever another shard does.
func Isolation(samples []ProgramSample) []Finding {
	fair, behind := make([]time.Duration, len(samples)), map[string]time.Duration{}
	for i := 1; i < len(samples); i++ {
		s, step := &samples[i], time.Duration(0)
		if !s.Excused && !samples[i-1].Excused {
			step = s.At - samples[i-1].At
		}
		fair[i] = fair[i-1] + step
		for _, w := range s.Waits {
			due := slices.IndexFunc(samples[:i+1], func(s ProgramSample) bool { return s.At >= max(w.Due, w.StarvedUntil) })
			if !w.Healthy || due < 0 {
				continue
			}
			waited := fair[i] - fair[due]
			if waited > longestWait {
				return []Finding{{RuleIsolation, w.Kind, fmt.Sprintf("%s has waited without an excuse for %s at %s; %s",
					w.Of, tenths(waited), tenths(s.At), s.report())}}
			}
			if waited > usualWait {
				behind[w.Of] += step
			}
			if behind[w.Of] > max(behindAlwaysFine, samples[len(samples)-1].At/2) {
				return []Finding{{RuleIsolation, w.Kind, fmt.Sprintf("%s has been more than %v behind for %s", w.Of, usualWait, tenths(behind[w.Of]))}}
			}
		}
	}
	return nil
}

// Truth checks that health is not ok while work is overdue, and that it is ok unless something waits or there has been trouble.
func Truth(samples []ProgramSample) []Finding {
	var wasTrue, wasCalm, quietFrom time.Duration
	for i := range samples {
		s := &samples[i]
		if s.Troubled {
			quietFrom = s.At + AlarmAfterTrouble
		}
		overdue := slices.IndexFunc(s.Waits, func(w Wait) bool { return isOverdue(w, samples[:i+1]) })
		if s.Health != "ok" {
			wasTrue = s.At + reportLasts - falseFor
		} else if overdue < 0 {
			wasTrue = max(wasTrue, s.At)
		}
		if s.At-wasTrue > falseFor {
			w := s.Waits[overdue]
			return []Finding{{RuleTruth, w.Kind, fmt.Sprintf("%s has waited for %s at %s, and health is ok", w.Of, tenths(s.At-w.Due), tenths(s.At))}}
		}
		alarms := s.Health != "ok" && s.Health != ""
		if !alarms || s.At < quietFrom || !s.IsCalm() {
			wasCalm = s.At
		}
		if s.At-wasCalm > falseFor {
			return []Finding{{RuleTruth, "false alarm", fmt.Sprintf("nothing waits at %s, and %s", tenths(s.At), s.report())}}
		}
	}
	return nil
}

// isOverdue is asked about the last sample. Work that catches up is not overdue, however old it is.
func isOverdue(w Wait, samples []ProgramSample) bool {
	now := samples[len(samples)-1].At
	if w.Hidden || now-w.Due <= OverdueAfter {
		return false
	}
	for _, s := range slices.Backward(samples) {
		if now-s.At >= 2*falseFor {
			i := slices.IndexFunc(s.Waits, func(earlier Wait) bool { return earlier.Of == w.Of })
			return i >= 0 && s.At-s.Waits[i].Due < now-w.Due
		}
	}
	return false
}

// IsCalm reports whether no work has waited for longer than it usually does.
func (s *ProgramSample) IsCalm() bool {
	return !slices.ContainsFunc(s.Waits, func(w Wait) bool {
		if w.Kind == WaitOfWatermark { // it follows the shards by two seconds
			return s.At-w.Due > longestWait
		}
		return s.At-w.Due > usualWait
	})
}

func (s *ProgramSample) report() string { return fmt.Sprintf("health is %q %v", s.Health, s.Reasons) }

func tenths(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
