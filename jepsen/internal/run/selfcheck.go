package run

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// checkHarness detects harness bugs that would let every run pass: faults that have no effect or heal at once, clients that
// use only one server, and ledgers on a different clock.
func checkHarness(_ context.Context, rec *recording, s *Summary) error {
	setting, agents, records := &rec.setting, rec.agents, rec.faults
	checkSameClock(s, setting, agents)
	ops, err := rec.history()
	if err != nil {
		return err
	}
	responded := map[string]bool{}
	for _, op := range ops {
		if op.Answer.Outcome.Acknowledged() && len(op.Tries) > 0 {
			responded[op.Tries[len(op.Tries)-1]] = true
		}
	}
	s.count("servers that returned verdicts", float64(len(responded)), float64(setting.count(cluster.ServerRole)))
	if len(setting.Faults) == 0 {
		return nil
	}
	effects, whole := expectedEffects(records)
	// Faults that are still active at the end of the run are healed early, so only half must have lasted.
	s.count("faults that lasted their minimum duration", float64(whole), float64(len(records))/2)
	if len(effects) > 0 {
		s.add(checker.FaultEffects(effects, agents, setting.Lives, time.Duration(setting.LeaseMS)*time.Millisecond))
	}
	return nil
}

// count returns the number of processes with a role.
func (s *Setting) count(role cluster.Role) (n int) {
	for _, p := range s.Processes {
		if p.Role == role {
			n++
		}
	}
	return n
}

// checkSameClock reports ledgers whose times lie outside the run. Such an agent uses another clock than the checkers assume.
func checkSameClock(s *Summary, setting *Setting, agents *evidence.Agents) {
	begun := setting.Begun
	for i := range setting.Lives {
		begun = min(begun, setting.Lives[i].Started)
	}
	wrong := map[string]bool{}
	for i := range agents.Calls {
		if c := &agents.Calls[i]; (c.Begun < begun || c.Begun > setting.Ended) && !wrong[c.Node] {
			wrong[c.Node] = true
			s.violate("the ledger of %s has a call at %d, and the run lasted from %d to %d: its times are not those of CLOCK_BOOTTIME",
				c.Node, c.Begun, begun, setting.Ended)
		}
	}
}

// expectedEffects returns the observable effects that the faults should have had, and how many faults lasted their minimum
// duration.
func expectedEffects(records []fault.Record) (effects []checker.FaultEffect, whole int) {
	kinds := fault.Catalogue()
	for i := range records {
		f := &records[i]
		at := slices.IndexFunc(kinds, func(k *fault.Kind) bool { return k.Name == f.Kind })
		if at < 0 || f.Mended-f.Begun >= int64(kinds[at].Least) {
			whole++
		}
		for _, target := range f.Targets {
			b := checker.FaultEffect{N: f.N, Kind: f.Kind, Target: target, Begun: f.Begun, Mended: f.Mended}
			b.Kills = strings.HasPrefix(f.Kind, "kill-")
			b.Silences = f.Kind == "one-way-agent" || f.Kind == "isolate-agent" || f.Kind == "relay-cut"
			if b.Kills || b.Silences {
				effects = append(effects, b)
			}
		}
	}
	return effects, whole
}
