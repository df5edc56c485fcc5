package soak

import (
	"cmp"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// plan holds the parameters of one run.
type plan struct {
	// number counts the runs from 0.
	number   int
	workload string
	faults   []string
	required []string
	seed     uint64
	aged     bool
}

// progress aggregates the runs so far.
type progress struct {
	// runs includes unfinished runs, so that no seed is reused.
	runs, violations int
	clock            time.Duration
	// runsOf counts the runs of each workload.
	runsOf map[string]int
	// hits counts the faults that hit work in flight, by workload and kind. Every kind that is available for a workload has an
	// entry, even if its count is 0.
	hits map[string]map[string]int
	// required counts the runs that had to include a kind.
	required map[pairing]int
	// rare counts the rare states, by the names of their counts.
	rare map[string]float64
}

func (c *Config) progress() (*progress, error) {
	p := &progress{runsOf: map[string]int{}, hits: map[string]map[string]int{}, required: map[pairing]int{}, rare: map[string]float64{}}
	if found, err := filepath.Glob(filepath.Join(c.Folder, "*", run.SummaryFile)); err != nil || len(found) == 0 {
		return p, err
	}
	all, err := report.ReadMany(c.Folder)
	if err != nil {
		return nil, err
	}
	p.runs = len(all.Unended) + len(all.Repeated)
	for _, b := range all.Runs {
		p.add(b)
	}
	return p, nil
}

func (p *progress) add(b *report.Brief) {
	name := b.Setting.Workload
	p.runs++
	p.count(name, b.Setting.Required)
	p.violations += b.Summary.ViolationCount()
	p.clock += time.Duration(b.Setting.Ended - b.Setting.Begun)
	for _, count := range b.Summary.Counts {
		p.rare[count.Name] += count.Have
	}
	if p.hits[name] == nil {
		p.hits[name] = map[string]int{}
	}
	for _, kind := range b.Setting.Faults {
		p.hits[name][kind] += 0
	}
	for i := range b.Faults {
		if b.Faults[i].Unreal == "" && b.Faults[i].Hit() {
			p.hits[name][b.Faults[i].Kind]++
		}
	}
}

// provoking returns the faults of a case that aims at a rare state which no run has reached yet, if the workload has such a
// case.
func (p *progress) provoking(workload string) []string {
	for _, c := range run.Cases() {
		if c.Workload == workload && slices.ContainsFunc(c.Needs, func(state string) bool { return p.rare[run.Sometimes+state] == 0 }) {
			return c.Faults
		}
	}
	return nil
}

// minKinds and maxKinds bound the number of fault kinds per run, so that each kind occurs often in it.
const minKinds, maxKinds = 4, 8

// next chooses the workload with the fewest runs and the fault kinds that have hit it least. A workload's first run enables
// all kinds, to find out which are compatible.
func (c *Config) next(p *progress) plan {
	r := rand.New(rand.NewPCG(c.Seed, uint64(p.runs)))
	next := plan{number: p.runs, seed: c.Seed + uint64(p.runs)}
	next.workload = slices.MinFunc(c.Workloads, func(a, b string) int { return cmp.Compare(p.runsOf[a], p.runsOf[b]) })
	if run.Scripted(next.workload) { // it has its own fault schedule
		return next
	}
	// Each workload alternates between aged and new clusters, and neighboring workloads start with opposite ones.
	next.aged = (c.Seed+uint64(slices.Index(c.Workloads, next.workload)+p.runsOf[next.workload]))%2 == 0
	provoking := p.provoking(next.workload)
	next.required = c.nextProcedures(p, next.workload, len(provoking) > 0)
	var kinds []string
	for kind := range p.hits[next.workload] {
		if !anyKind([]string{kind}, func(k *fault.Kind) bool { return k.OptIn }) {
			kinds = append(kinds, kind)
		}
	}
	slices.Sort(kinds)
	if len(kinds) == 0 {
		return next
	}
	if len(provoking) > 0 {
		next.faults = provoking
		return next
	}
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	hits := p.hits[next.workload]
	slices.SortStableFunc(kinds, func(a, b string) int { return cmp.Compare(hits[a], hits[b]) })
	next.faults = firstWithOverlap(kinds, minKinds+r.IntN(maxKinds-minKinds+1))
	slices.Sort(next.faults)
	return next
}

// firstWithOverlap returns the first n kinds, plus one that takes no server down if they include none. Faults that each take a
// server down never overlap, so a run of those alone would miss its minimum count of overlapping faults.
func firstWithOverlap(kinds []string, n int) []string {
	i := slices.IndexFunc(kinds, func(name string) bool {
		return anyKind([]string{name}, func(k *fault.Kind) bool { return k.Takes == fault.Nothing && !k.Procedure })
	})
	chosen := slices.Clone(kinds[:min(len(kinds), n)])
	if i >= n {
		chosen = append(chosen, kinds[i])
	}
	return chosen
}
