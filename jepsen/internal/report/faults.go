package report

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/nemesis"
)

// effective reports whether a fault was verified and affected work in flight.
func effective(f *fault.Record) bool { return f.Unreal == "" && f.Hit() }

// describeFault returns a one-line description of a fault and its impact.
func describeFault(f *fault.Record) string {
	text := f.Detail
	if text == "" {
		text = f.Kind + " " + strings.Join(f.Targets, ", ")
	}
	if f.Trigger != "" {
		text += "; trigger: " + f.Trigger
	}
	if effective(f) {
		text += fmt.Sprintf("; hit %d operations and %d sink calls in flight", f.Operations, f.Calls)
	}
	if f.Unreal != "" {
		text += "; not verified: " + f.Unreal
	}
	return text
}

// readFaults reads faults.jsonl. The scripted workloads of release 0.1.0 wrote only nemesis.jsonl, which is converted.
func (r *Run) readFaults() error {
	if err := readLines(r.path("faults.jsonl"), &r.Faults); err != nil {
		return err
	}
	var lines []json.RawMessage
	if len(r.Faults) == 0 {
		if err := readLines(r.path("nemesis.jsonl"), &lines); err != nil {
			return err
		}
	}
	for _, raw := range lines {
		var kill nemesis.Kill
		var addAgentFault nemesis.AgentFault
		if json.Unmarshal(raw, &kill) == nil && kill.Signalled != 0 {
			r.kill(&kill)
		} else if err := json.Unmarshal(raw, &addAgentFault); err != nil {
			return err
		} else {
			r.addAgentFault(&addAgentFault)
		}
	}
	slices.SortStableFunc(r.Faults, func(a, b fault.Record) int { return int(min(max(a.Begun-b.Begun, -1), 1)) })
	return nil
}

func (r *Run) kill(k *nemesis.Kill) {
	r.Faults = append(r.Faults, fault.Record{
		N: k.N, Kind: "kill", Family: fault.Processes, Targets: []string{k.Victim}, Detail: "kill -9 of a " + string(k.Class) + ", " + k.Victim,
		Begun: k.Signalled, Mended: max(k.Restarted, k.Gone), Operations: k.Operations, Calls: k.Calls,
	})
	if len(r.Setting.Lives) == 0 || r.Setting.Lives[len(r.Setting.Lives)-1].Status == ofKills {
		r.Setting.Lives = append(r.Setting.Lives, cluster.Incarnation{Process: k.Victim, Signalled: k.Signalled, Gone: k.Gone, Status: ofKills})
	}
}

// ofKills marks incarnations reconstructed from kill records, whose start time is unknown.
const ofKills = "killed"

func (r *Run) addAgentFault(t *nemesis.AgentFault) {
	if t.Cut != 0 {
		r.Faults = append(r.Faults, fault.Record{
			N: t.N, Kind: "cut", Family: fault.Network, Targets: []string{t.Victim}, Detail: t.Victim + " is partitioned, " + t.Way, Begun: t.Cut,
			Mended: t.Healed,
		})
	}
	if t.Stopped != 0 {
		r.Faults = append(r.Faults, fault.Record{
			N: t.N, Kind: "stop", Family: fault.Processes, Targets: []string{t.Victim}, Detail: t.Victim + " is paused (SIGSTOP)",
			Begun: t.Stopped, Mended: t.Resumed,
		})
	}
}
