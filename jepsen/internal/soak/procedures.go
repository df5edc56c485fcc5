package soak

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// procedureSets returns the groups of procedures. Each run is required to include one group.
//
// The first two groups are restores, which take over a minute each. One round of the workloads covers one of them, chosen by
// the seed, and all the other groups. The last group is the only one that every workload allows.
func procedureSets(seed uint64) [][]string {
	restores := []string{"restore", "quorum-loss"}
	return [][]string{
		{restores[seed%2]},
		{restores[1-seed%2]},
		{"join", "slow-dns"},
		{"replace", "corruption"},
		{"remove-leader", "rotate-certificate"},
		{"upgrade", "rollback"},
		{"change-addresses", "transfer", "load-balancer"},
		{"expire-certificate", "remove-follower"},
		{"rotate-ca", "backup"},
	}
}

// nextProcedures returns the group of procedures that was required least often, among those that the workload allows. With
// wholeLog it leaves out restores. It does so too for a workload's first run, unless that is the first run of the soak.
func (c *Config) nextProcedures(p *progress, workload string, wholeLog bool) []string {
	all := run.Workloads()
	at := slices.IndexFunc(all, func(w *run.Workload) bool { return w.Name == workload })
	if at < 0 {
		return nil
	}
	noRestore := wholeLog || (p.runsOf[workload] == 0 && p.runs > 0)
	sets := slices.DeleteFunc(procedureSets(c.Seed), func(set []string) bool {
		return anyKind(set, func(k *fault.Kind) bool { return !all[at].Allows(k) || (noRestore && k.Needs&fault.Rewinds != 0) })
	})
	chosen := slices.MinFunc(sets, func(a, b []string) int {
		return cmp.Or(
			cmp.Compare(p.required[pairing{kind: a[0]}], p.required[pairing{kind: b[0]}]),
			cmp.Compare(p.required[pairing{workload, a[0]}], p.required[pairing{workload, b[0]}]),
		)
	})
	if c.Each > 0 && c.Each < time.Minute {
		// A run is extended until its required kinds have begun, and the short suite has a time budget. These three kinds are
		// therefore not required there, but may still be injected at random.
		return slices.DeleteFunc(chosen, func(kind string) bool { return kind == "corruption" || kind == "slow-dns" || kind == "load-balancer" })
	}
	return chosen
}

// pairing is a kind of fault together with a workload. An empty workload stands for all workloads.
type pairing struct{ workload, kind string }

// count adds a run that has ended or is going on.
func (p *progress) count(workload string, required []string) {
	p.runsOf[workload]++
	for _, kind := range required {
		p.required[pairing{kind: kind}]++
		p.required[pairing{workload, kind}]++
	}
}

func anyKind(names []string, holds func(*fault.Kind) bool) bool {
	return slices.ContainsFunc(fault.Catalogue(), func(k *fault.Kind) bool { return slices.Contains(names, k.Name) && holds(k) })
}

// reportProcedures prints how often each procedure was completed. It reports whether each one that was possible came at least
// once per hour.
func (c *Config) reportProcedures(all *report.Many) bool {
	done, possible, clock := map[string]int{}, map[string]bool{}, time.Duration(0)
	for _, b := range all.Runs {
		clock += time.Duration(b.Setting.Ended - b.Setting.Begun)
		for _, kind := range b.Setting.Faults {
			possible[kind] = true
			done[kind] += fault.Completed(b.Faults, kind)
		}
	}
	enough, minimum := true, int(clock/max(time.Hour, 30*c.Each))
	c.printf("procedures completed and verified (minimum %d)", minimum)
	for _, kind := range slices.Concat(procedureSets(0)...) {
		remark := ""
		if !possible[kind] {
			remark = ": not part of any run"
		} else if done[kind] < minimum {
			enough, remark = false, ": BELOW MINIMUM"
		}
		c.printf("  %6d  %s%s", done[kind], kind, remark)
	}
	return enough
}
