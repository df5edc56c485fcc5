// Package program generates whole applications of a shard group, together with what happens to them, and shrinks those that fail.
//
// Features of groups pass their own tests and fail in combination. A program is therefore a plain list of words from one vocabulary, in
// which any words can meet unless a rule forbids it:
//
//	python named poll every requests action fail@3+16 kill@8+2
//
// A feature is a word that the worker reads. An operation also says at which second of the run it begins, and for how many it lasts.
// Without any word, the program is in Go, has counted shards, and uses PostgreSQL.
package program

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Word is a feature or an operation. Only an operation has times.
type Word struct {
	Name      string
	At, Lasts time.Duration
}

// IsOperation reports whether the word happens to a program, instead of being part of it.
func (w Word) IsOperation() bool { return w.Lasts > 0 }

func (w Word) String() string {
	if !w.IsOperation() {
		return w.Name
	}
	return fmt.Sprintf("%s@%d+%d", w.Name, w.At/time.Second, w.Lasts/time.Second)
}

// Program has each name at most once.
type Program []Word

// Has reports whether the program has any of the words.
func (p Program) Has(names ...string) bool {
	return slices.ContainsFunc(p, func(w Word) bool { return slices.Contains(names, w.Name) })
}

// Features returns the names that the worker reads.
func (p Program) Features() (names []string) {
	for _, w := range p {
		if !w.IsOperation() {
			names = append(names, w.Name)
		}
	}
	return names
}

func (p Program) String() string {
	texts := make([]string, len(p))
	for i, w := range p {
		texts[i] = w.String()
	}
	return strings.Join(texts, " ")
}

// Without leaves out some words, and then all that cannot do without those.
func (p Program) Without(names ...string) Program {
	rest := slices.DeleteFunc(slices.Clone(p), func(w Word) bool { return slices.Contains(names, w.Name) })
	for _, w := range rest {
		if rest.unmet(w.Name) != nil {
			return rest.Without(w.Name)
		}
	}
	return rest
}

// unmet returns a choice of which the word needs one, and the program has none.
func (p Program) unmet(name string) []string {
	for _, choice := range meaningOf(name).needs {
		if names := strings.Split(choice, "|"); !p.Has(names...) {
			return names
		}
	}
	return nil
}

// conflict returns a word of the program that cannot be combined with the given one.
func (p Program) conflict(name string) (other string, found bool) {
	for _, w := range p {
		if slices.Contains(meaningOf(name).excludes, w.Name) || slices.Contains(meaningOf(w.Name).excludes, name) {
			return w.Name, true
		}
	}
	return "", false
}

// Parse is the inverse of [Program.String]. Commas may stand for the spaces, so that a command line needs no quotes.
func Parse(text string) (Program, error) {
	var p Program
	for field := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		w, err := parseWord(field)
		if err != nil {
			return nil, err
		}
		if p.Has(w.Name) {
			return nil, fmt.Errorf("the program has %s twice; remove one", w.Name)
		}
		if other, found := p.conflict(w.Name); found {
			return nil, fmt.Errorf("%s cannot be combined with %s; remove one", w.Name, other)
		}
		p = append(p, w)
	}
	for _, w := range p {
		if names := p.unmet(w.Name); names != nil {
			return nil, fmt.Errorf("%s needs %s", w.Name, strings.Join(names, " or "))
		}
	}
	if !p.Has(loops...) {
		return nil, fmt.Errorf("the program does no work; add %s", strings.Join(loops, " or "))
	}
	return p, nil
}

func parseWord(text string) (Word, error) {
	name, times, _ := strings.Cut(text, "@")
	w, m := Word{Name: name}, meaningOf(name)
	if m.name == "" {
		return w, fmt.Errorf("%q is no word of a program; `jepsen list` has them", name)
	}
	if m.most == 0 {
		if text != name {
			return w, fmt.Errorf("%s is a feature, so it takes no times", name)
		}
		return w, nil
	}
	var at, lasts uint8
	_, err := fmt.Sscanf(times, "%d+%d", &at, &lasts)
	w.At, w.Lasts = time.Duration(at)*time.Second, time.Duration(lasts)*time.Second
	if err != nil || w.String() != text {
		return w, fmt.Errorf("%q does not say when the operation begins and how long it lasts; write %s@3+5 for seconds 3 to 8", text, name)
	}
	return w, nil
}
