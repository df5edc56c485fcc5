package scenario

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

var errBatch = errors.New("write batch alone on its line (entry-term= may precede it), and its commands indented below it")

// Options configures Run. The zero value is ready to use.
type Options struct {
	// Cell is called for each cell of the admission table that the script visits; nil is allowed.
	Cell func(cell fsm.Cell)
}

// Result is the outcome of running a script.
type Result struct {
	// Script is the script with its actual output, up to the first error.
	Script string
	// Mismatches lists the blocks whose output differed from the expected output.
	Mismatches []Mismatch
	// Entries counts the log entries.
	Entries uint64
}

// Mismatch is a block whose actual and expected output differ.
type Mismatch struct {
	Name      string // of the script
	Line      int    // where the block begins
	Want, Got []string
}

// Run executes a script. Unexpected output is recorded as a Mismatch, and execution continues. A syntax error or an
// invariant violation ends the run with an error that names the script and line.
func Run(r io.Reader, name string, o Options) (Result, error) {
	pieces, err := readScript(r)
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", name, err)
	}
	run := runner{name: name, world: newWorld(o.Cell)}
	return run.all(pieces)
}

// runner executes one script.
type runner struct {
	name    string
	world   *world
	started bool
	out     printer
	result  Result
}

func (r *runner) all(pieces []piece) (Result, error) {
	var err error
	for _, p := range pieces {
		if p.block == nil {
			r.out.line("%s", p.between.text)
			continue
		}
		err = r.block(p.block)
		if err != nil {
			break
		}
	}
	r.result.Script = r.out.text()
	r.result.Entries = r.world.index
	if at := (lineError{}); errors.As(err, &at) {
		err = fmt.Errorf("%s:%d: %w", r.name, at.number, at.err)
	}
	return r.result, err
}

// block executes a block, copies it to the result, and compares its output.
func (r *runner) block(b *block) error {
	for _, l := range b.commands {
		r.out.line("%s", l.text)
	}
	statements, err := b.statements()
	if err != nil {
		return err
	}
	if len(statements) == 0 && !b.expects {
		return nil
	}
	var p printer
	for _, s := range statements {
		err = r.statement(s, &p)
		if err != nil {
			err = r.annotate(s, err, &p)
			break
		}
	}
	r.out.line("%s", separator)
	r.out.lines = append(r.out.lines, p.lines...)
	if err == nil && b.expects {
		r.compare(b, p.lines)
	}
	return err
}

// annotate adds the statement's line number to err. It also prints invariant violations to the output.
func (r *runner) annotate(s statement, err error, p *printer) error {
	if broken := (violation{}); errors.As(err, &broken) {
		p.line("%s", broken.Error())
	}
	if at := (lineError{}); errors.As(err, &at) {
		return err
	}
	return lineError{s.number, err}
}

func (r *runner) compare(b *block, got []string) {
	var want []string
	for _, l := range b.expected {
		want = append(want, l.text)
	}
	if !slices.Equal(want, got) {
		m := Mismatch{Name: r.name, Want: want, Got: got}
		if len(b.commands) > 0 {
			m.Line = b.commands[0].number
		} else if len(b.expected) > 0 {
			m.Line = b.expected[0].number - 1
		}
		r.result.Mismatches = append(r.result.Mismatches, m)
	}
}

func (r *runner) statement(s statement, p *printer) error {
	c, err := parseCall(s.line)
	if err != nil {
		return err
	}
	if !r.started {
		r.started = true
		if c.verb == bareVerb {
			p.line("bare: no term and no generation yet")
			return nil
		}
		if err := r.world.begin(); err != nil {
			return err
		}
	}
	if c.verb == batchVerb {
		return r.world.batch(c, s.inner, p)
	}
	v, err := verbNamed(c.verb)
	if len(s.inner) > 0 && !v.nests {
		return lineError{s.inner[0].number, errNotBatch}
	}
	if err != nil {
		return err
	}
	for _, l := range s.inner {
		item, err := parseCall(l)
		if err != nil {
			return lineError{l.number, err}
		}
		c.inner = append(c.inner, item)
	}
	if v.build != nil {
		return r.world.command(c, p)
	}
	return r.world.runAction(v, c, p)
}

// runAction executes a verb that does not append to the log.
func (w *world) runAction(v verb, c call, p *printer) error {
	if len(c.envelope) > 0 || c.name != "" {
		return fmt.Errorf("%s takes nothing before it: it is not a log command", c.verb)
	}
	a := newArgs(w, c)
	err := v.act(w, a, p)
	if usageErr := a.finish(); usageErr != nil {
		return fmt.Errorf("%w; usage: %s", usageErr, strings.TrimSpace(v.name+" "+v.usage))
	}
	return err
}

// entryOptions consumes the envelope parameters that apply to the whole entry.
func (w *world) entryOptions(c *call) (term, times uint64, err error) {
	a := &args{world: w, keys: c.envelope}
	term, times = a.number("entry-term", 0, 64), a.number("times", 1, 32)
	c.envelope = a.keys
	if times == 0 {
		a.fail("times=0: want at least one")
	}
	return term, times, a.err
}

// command applies one command in its own entry, repeated as often as times= specifies.
func (w *world) command(c call, p *printer) error {
	entryTerm, times, err := w.entryOptions(&c)
	if err != nil {
		return err
	}
	done := appliedEntry{calls: []call{c}, before: w.state.View()}
	for done.times < times {
		again := c
		again.envelope = slices.Clone(c.envelope)
		proposal, err := w.proposal(again)
		if err != nil {
			return err
		}
		done.verdicts, err = w.propose(entryTerm, []fsm.Proposal{proposal})
		if err != nil {
			return err
		}
		done.times++
		err = w.checkInvariants()
		if err != nil {
			w.printEntry(p, done)
			return err
		}
	}
	w.printEntry(p, done)
	return nil
}

// batch applies several commands in one entry. All are built from the state before that entry.
func (w *world) batch(outer call, inner []line, p *printer) error {
	entryTerm, times, err := w.entryOptions(&outer)
	switch {
	case err != nil:
		return err
	case len(inner) == 0 || times != 1 || outer.name != "" || len(outer.envelope) > 0 || len(outer.params) > 0:
		return errBatch
	}
	done := appliedEntry{before: w.state.View(), times: 1, batch: true}
	var proposals []fsm.Proposal
	for _, l := range inner {
		c, err := parseCall(l)
		if err != nil {
			return lineError{l.number, err}
		}
		proposal, err := w.proposal(c)
		if err != nil {
			return lineError{l.number, err}
		}
		done.calls, proposals = append(done.calls, c), append(proposals, proposal)
	}
	done.verdicts, err = w.propose(entryTerm, proposals)
	if err != nil {
		return err
	}
	w.printEntry(p, done)
	return w.checkInvariants()
}

// propose fills in default terms and applies the entry.
func (w *world) propose(entryTerm uint64, proposals []fsm.Proposal) ([]fsm.Verdict, error) {
	if entryTerm == 0 {
		entryTerm = w.term
	}
	for i := range proposals {
		if proposals[i].Term == 0 {
			proposals[i].Term = w.term
		}
	}
	return w.apply(entryTerm, proposals)
}

// Proposals returns the log commands of a script's lines, for one entry. It resolves their names against a state, which it does not
// change, and leaves their terms to the caller.
func Proposals(state *fsm.State, lines string) ([]fsm.Proposal, error) {
	w := &world{state: state, rules: fsm.HighestLevel}
	var all []fsm.Proposal
	for text := range strings.SplitSeq(lines, "\n") {
		c, err := parseCall(line{text: text})
		if err != nil {
			return nil, err
		}
		_, times, optionErr := w.entryOptions(&c)
		p, err := w.proposal(c)
		if err := errors.Join(optionErr, err); err != nil {
			return nil, err
		}
		all = append(all, slices.Repeat([]fsm.Proposal{p}, int(times))...)
	}
	return all, nil
}
