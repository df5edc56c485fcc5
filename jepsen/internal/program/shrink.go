package program

import "slices"

// Shrink leaves out the words that a failure does not need. fails runs some programs, perhaps side by side, and says which of them
// have shown the failure. The result has always been seen to fail. A race may keep a word that is not needed.
//
// A run takes half a minute, so each round tries all candidates at once, and then drops as many of the needless ones together as it can.
func Shrink(p Program, fails func([]Program) []bool) Program {
	var candidates []string
	for _, w := range p {
		candidates = append(candidates, w.Name)
	}
	for {
		candidates = slices.DeleteFunc(candidates, func(name string) bool { return !p.Has(name) || !p.Without(name).Has(loops...) })
		var trials []Program
		for _, name := range candidates {
			trials = append(trials, p.Without(name))
		}
		var needless []string
		for i, failed := range fails(trials) {
			if failed {
				needless = append(needless, candidates[i])
			}
		}
		if len(needless) == 0 {
			return p
		}
		count := len(needless)
		for count > 1 && !stillFails(p.Without(needless[:count]...), fails) {
			count /= 2
		}
		p, candidates = p.Without(needless[:count]...), needless[count:]
	}
}

func stillFails(p Program, fails func([]Program) []bool) bool {
	return p.Has(loops...) && fails([]Program{p})[0]
}
