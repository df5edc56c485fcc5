package soak

import (
	"cmp"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/fault"
	"github.com/weir-project/weir/jepsen/report"
	"github.com/weir-project/weir/jepsen/run"
)

// plan is what the next run is.
type plan struct {
	// number counts the runs from 0.
	number   int
	workload string
	faults   []string
	seed     uint64
	aged     bool
}

// past is what the runs so far have been.
type past struct {
	// runs counts those without an end, too: the next one must be another one.
	runs, violations int
	clock            time.Duration
	// played counts the runs of each workload.
	played map[string]int
	// hits counts the faults that hit, by workload and kind; a kind that works with a workload is there with 0.
	hits map[string]map[string]int
}

func (c *Config) past() (*past, error) {
	p := &past{played: map[string]int{}, hits: map[string]map[string]int{}}
	if found, err := filepath.Glob(filepath.Join(c.Folder, "*", run.SummaryFile)); err != nil || len(found) == 0 {
		return p, err
	}
	all, err := report.ReadMany(c.Folder)
	if err != nil {
		return nil, err
	}
	p.runs = len(all.Unended) + len(all.Repeated)
	for _, b := range all.Runs {
		name := b.Setting.Workload
		p.runs++
		p.played[name]++
		p.violations += b.Summary.Broken()
		p.clock += time.Duration(b.Setting.Ended - b.Setting.Begun)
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
	return p, nil
}

// fewest and most say how many kinds of faults a run has: not all, so that each comes often.
const fewest, most = 4, 8

// next chooses the workload that was played least, and the kinds of faults that have hit it least. The first run of a
// workload has all kinds, which tells which of them work with it.
func (c *Config) next(p *past) plan {
	r := rand.New(rand.NewPCG(c.Seed, uint64(p.runs)))
	next := plan{number: p.runs, seed: c.Seed + uint64(p.runs)}
	next.workload = slices.MinFunc(c.Workloads, func(a, b string) int { return cmp.Compare(p.played[a], p.played[b]) })
	// Half of each round is aged, and each workload alternates.
	next.aged = (c.Seed+uint64(slices.Index(c.Workloads, next.workload)+p.played[next.workload]))%2 == 0
	var kinds []string
	for kind := range p.hits[next.workload] {
		kinds = append(kinds, kind)
	}
	slices.Sort(kinds)
	if len(kinds) == 0 {
		return next
	}
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	hits := p.hits[next.workload]
	slices.SortStableFunc(kinds, func(a, b string) int { return cmp.Compare(hits[a], hits[b]) })
	next.faults = firstWithOverlap(kinds, fewest+r.IntN(most-fewest+1))
	slices.Sort(next.faults)
	return next
}

// firstWithOverlap returns the first n kinds, plus one that takes no server down if they include none. Faults that each take a
// server down never overlap, so a run of those alone would miss its minimum count of overlapping faults.
func firstWithOverlap(kinds []string, n int) []string {
	catalogue := fault.Catalogue()
	i := slices.IndexFunc(kinds, func(name string) bool {
		return slices.ContainsFunc(catalogue, func(k *fault.Kind) bool { return k.Name == name && k.Takes == fault.Nothing })
	})
	chosen := slices.Clone(kinds[:min(len(kinds), n)])
	if i >= n {
		chosen = append(chosen, kinds[i])
	}
	return chosen
}
