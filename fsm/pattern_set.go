package fsm

import (
	"slices"
	"strings"
)

// patternSet finds out whether any of many patterns matches a table, without trying them all. A command can carry thousands of
// patterns and thousands of tables.
//
// A pattern can match only if each piece of text between its wildcards occurs in SCHEMA.NAME. Each pattern is therefore filed
// under its rarest piece, and a lookup tries the patterns that are filed under some substring of the table's name.
type patternSet struct {
	patterns []string
	// scanned is set after the first lookup, which tries every pattern because that is cheaper than building the index.
	scanned bool
	byPiece map[string][]string
	// lengths lists the distinct lengths of byPiece's keys.
	lengths []int
}

func (p *patternSet) matches(ref TableRef) bool {
	if !p.scanned || len(p.patterns) == 0 {
		p.scanned = true
		return slices.ContainsFunc(p.patterns, ref.Matches)
	}
	if p.byPiece == nil {
		p.buildIndex()
	}
	text := ref.Schema + "." + ref.Name
	for _, length := range p.lengths {
		for start := 0; start+length <= len(text); start++ {
			if slices.ContainsFunc(p.byPiece[text[start:start+length]], ref.Matches) {
				return true
			}
		}
	}
	return false
}

func (p *patternSet) buildIndex() {
	uses := make(map[string]int, len(p.patterns))
	for _, pattern := range p.patterns {
		for piece := range strings.SplitSeq(pattern, "*") {
			uses[piece]++
		}
	}
	p.byPiece = make(map[string][]string, len(p.patterns))
	for _, pattern := range p.patterns {
		piece := rarestPiece(pattern, uses)
		p.byPiece[piece] = append(p.byPiece[piece], pattern)
		p.lengths = append(p.lengths, len(piece))
	}
	slices.Sort(p.lengths)
	p.lengths = slices.Compact(p.lengths)
}

// rarestPiece returns the empty string, which occurs in every name, only for a pattern that consists of wildcards.
func rarestPiece(pattern string, uses map[string]int) (rarest string) {
	for piece := range strings.SplitSeq(pattern, "*") {
		if piece != "" && (rarest == "" || uses[piece] < uses[rarest]) {
			rarest = piece
		}
	}
	return rarest
}

// setOf returns the items as a set. The state machine may look items up, but must not iterate over the set, whose order is
// random.
func setOf[T comparable](items []T) map[T]bool {
	set := make(map[T]bool, len(items))
	for _, item := range items {
		set[item] = true
	}
	return set
}
