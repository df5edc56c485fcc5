package show

import (
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
)

// SourceStatus is the last inspection of a changefeed's objects at its PostgreSQL source.
type SourceStatus struct {
	// ObservedAt and the slot's fields are empty if no inspection has succeeded.
	ObservedAt    string `json:"observed_at"`
	Stale         bool   `json:"stale"`
	Slot          string `json:"slot"`
	WALStatus     string `json:"wal_status"`
	RetainedBytes int64  `json:"retained_bytes"`
	// SafeWALBytes is null if the source sets no limit, or the slot is lost.
	SafeWALBytes *int64          `json:"safe_wal_bytes"`
	Findings     []SourceFinding `json:"findings"`
}

// SourceFinding is a problem at the source.
type SourceFinding struct {
	Severity string `json:"severity"`
	Reason   string `json:"reason"`
	Detail   string `json:"detail"`
	NextStep string `json:"next_step"`
	Command  string `json:"command"`
}

func sourceStatus(s *weirv1.SourceStatus) *SourceStatus {
	if s == nil {
		return nil
	}
	out := &SourceStatus{
		Stale: s.GetStale(), Slot: s.GetSlot(), WALStatus: s.GetWalStatus(), RetainedBytes: s.GetRetainedBytes(), Findings: []SourceFinding{},
		ObservedAt: timestamp(s.GetObservedUnixMs()), SafeWALBytes: s.SafeWalBytes,
	}
	for _, f := range s.GetFindings() {
		out.Findings = append(out.Findings, SourceFinding{
			Severity: Word(f.GetSeverity().String(), "SEVERITY_"), Reason: f.GetReason(), Detail: f.GetDetail(), NextStep: f.GetNextStep(),
			Command: f.GetCommand(),
		})
	}
	return out
}

// SlotFacts returns the lines of weir changefeed get that describe the replication slot. s may be nil.
func (s *SourceStatus) SlotFacts() [][2]string {
	if s == nil || s.ObservedAt == "" {
		return nil
	}
	slot := s.Slot + ": " + s.WALStatus
	if s.Stale {
		slot += " (stale: last inspected at " + s.ObservedAt + ")"
	}
	retained := fmt.Sprintf("%d MiB", s.RetainedBytes>>20)
	switch {
	case s.WALStatus == "lost" || s.WALStatus == "missing":
		retained = "none"
	case s.SafeWALBytes == nil:
		retained += "; no limit (max_slot_wal_keep_size)"
	default:
		retained += fmt.Sprintf("; room for %d MiB more", max(*s.SafeWALBytes, 0)>>20)
	}
	return [][2]string{{"replication slot", slot}, {"retained WAL", retained}}
}

// FindingFacts returns two lines for each finding: the problem and its remedy. s may be nil.
func (s *SourceStatus) FindingFacts() (facts [][2]string) {
	if s == nil {
		return nil
	}
	for _, f := range s.Findings {
		remedy := f.NextStep
		if f.Command != "" {
			remedy += " Run: " + f.Command
		}
		label := "health problem"
		if f.Severity == "warning" {
			label = "health warning"
		}
		facts = append(facts, [2]string{label, f.Reason + ": " + f.Detail}, [2]string{"  next step", remedy})
	}
	return facts
}
