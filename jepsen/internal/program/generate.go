package program

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	maxOperations = 6
	// latestStart makes most operations of a program overlap.
	latestStart = 9
)

// Generate returns the program of a seed. It chooses the operations first and adds the features that they need, because an operation
// would otherwise seldom meet its feature. It leaves out one word of each excluded combination that the seed has chosen.
func Generate(seed uint64, excluded []Combination) Program {
	r := rand.New(rand.NewPCG(seed, 0x9e3779b9))
	for {
		p := draw(r)
		for again := true; again; {
			again = false
			for _, c := range excluded {
				if names := c.in(p); names != nil {
					p, again = p.Without(names[r.IntN(len(names))]), true
				}
			}
		}
		if p.Has(loops...) {
			return p
		}
	}
}

func draw(r *rand.Rand) (p Program) {
	for range 2 + r.IntN(maxOperations-1) {
		p, _ = p.with(drawOperation(r), r)
	}
	for _, m := range vocabulary {
		if fits := len(m.needs) == 0 || p.Has(strings.Split(m.needs[0], "|")...); fits && m.most == 0 && r.IntN(100) < m.share {
			p, _ = p.with(m.name, r)
		}
		if isLastLoop := m.name == loops[len(loops)-1]; isLastLoop && !p.Has(loops...) {
			p, _ = p.with(loops[r.IntN(len(loops))], r)
		}
	}
	position := func(w Word) int {
		return slices.IndexFunc(vocabulary, func(m meaning) bool { return m.name == w.Name })
	}
	slices.SortFunc(p, func(a, b Word) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(position(a), position(b))) })
	return p
}

func drawOperation(r *rand.Rand) string {
	var lots []string
	for _, name := range Operations() {
		lots = append(lots, slices.Repeat([]string{name}, meaningOf(name).share)...)
	}
	return lots[r.IntN(len(lots))]
}

// with adds a word and what it needs. If that is not possible, it returns the program unchanged.
func (p Program) with(name string, r *rand.Rand) (_ Program, added bool) {
	if _, conflicts := p.conflict(name); conflicts || p.Has(name) {
		return p, false
	}
	w := Word{Name: name}
	if m := meaningOf(name); m.most > 0 {
		w.At, w.Lasts = time.Duration(1+r.IntN(latestStart))*time.Second, time.Duration(m.least+r.IntN(m.most-m.least+1))*time.Second
	}
	grown := append(slices.Clone(p), w)
	for names := grown.unmet(name); names != nil; names = grown.unmet(name) {
		if grown, added = grown.with(names[r.IntN(len(names))], r); !added {
			return p, false
		}
	}
	return grown, true
}
