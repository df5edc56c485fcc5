package scenario

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// world is a script's environment: the state machine, the log's last index and term, and the $NAME bindings.
type world struct {
	state *fsm.State
	cell  func(fsm.Cell)
	index uint64
	term  uint64
	names map[string]binding
	last  binding
	// rules is the feature level whose rules the script runs under. It is simulated (see fsm.State.SimulateLevel) instead of
	// recorded, because the recorded level appears in a script's output and state hash, which must not change with a new release.
	rules uint32
	// backups holds the states saved by the backup verb.
	backups map[string]*fsm.View
	// invariants is called after every entry.
	invariants func(v *fsm.View) error
}

// binding is the value of a $NAME: a verdict and the dispatchers that its entry created. The context of each use selects the
// operator, epoch, node, index or dispatcher.
type binding struct {
	verdict fsm.Verdict
	created []fsm.DispatcherID
}

func newWorld(cell func(fsm.Cell)) *world {
	w := &world{
		state: fsm.New(), cell: cell, term: firstTerm, names: map[string]binding{}, backups: map[string]*fsm.View{},
		invariants: (*fsm.View).CheckInvariants,
	}
	w.rules = fsm.HighestLevel
	w.configure()
	return w
}

func (w *world) rulesInForce() uint32 { return max(w.rules, w.state.Meta().Level) }

// configure gives the state the settings that snapshots do not hold.
func (w *world) configure() {
	w.state.SimulateLevel(w.rules)
	if w.cell != nil {
		w.state.TraceAdmissions(w.cell)
	}
}

// begin opens the first term and generation in one entry, as bootstrap does.
func (w *world) begin() error {
	_, err := w.apply(w.term, []fsm.Proposal{
		{Term: w.term, Command: &fsm.BeginTerm{Server: firstServer}},
		{Term: w.term, Command: &fsm.BeginGeneration{
			Generation: firstGeneration, Cluster: clusterName, Why: fsm.GenerationBootstrap,
		}},
	})
	return err
}

// apply encodes, decodes and applies an entry, as a server does.
func (w *world) apply(term uint64, proposals []fsm.Proposal) ([]fsm.Verdict, error) {
	data, err := logcodec.AppendEntry(nil, proposals)
	if err != nil {
		return nil, fmt.Errorf("encode the entry: %w", err)
	}
	w.index++
	entry, err := logcodec.DecodeEntry(w.index, term, data)
	if err != nil {
		return nil, fmt.Errorf("read the entry back: %w", err)
	}
	return w.state.Apply(entry), nil
}

// violation is a broken invariant.
type violation struct{ err error }

func (v violation) Error() string { return "an invariant is broken: " + v.err.Error() }

// Unwrap returns the underlying error.
func (v violation) Unwrap() error { return v.err }

func (w *world) checkInvariants() error {
	if err := w.invariants(w.state.View()); err != nil {
		return violation{err}
	}
	return nil
}

// proposal builds a command with its envelope. The term is set after the whole entry is built, since a begin-term changes it
// for every command in the entry.
func (w *world) proposal(c call) (fsm.Proposal, error) {
	v, err := verbNamed(c.verb)
	if err != nil {
		return fsm.Proposal{}, err
	}
	if v.build == nil {
		return fsm.Proposal{}, fmt.Errorf("%s is not a log command: batch and dry-run require one", c.verb)
	}
	a := newArgs(w, c)
	p := fsm.Proposal{Command: v.build(a)}
	if err := a.finish(); err != nil {
		return fsm.Proposal{}, fmt.Errorf("%w; usage: %s", err, strings.TrimSpace(v.name+" "+v.usage))
	}
	return p, w.stamp(&p, c.envelope)
}

// stamp sets the proposal's metadata from the envelope.
func (w *world) stamp(p *fsm.Proposal, envelope []parameter) error {
	a := &args{world: w, keys: envelope}
	p.Term = a.number("term", 0, 64)
	p.Level = uint32(a.number("level", 0, 32))
	p.Request = fsm.RequestID(a.text("req", ""))
	p.RequestTimeMS = a.number("time", w.state.RequestTimeMS(), 64)
	p.WallMS = int64(a.number("wall", 0, 63))
	p.By = a.text("by", "")
	if p.SeenIndex = a.number("seen", 0, 64); p.SeenIndex != 0 {
		p.Level = fsm.Level9
	}
	if p.Request == "" {
		p.RequestTimeMS = 0
	}
	if a.err == nil && len(a.keys) > 0 {
		a.fail("%s= is not known before a verb: want term, level, req, time, wall, by or seen (entry-term and times outside a batch)", a.keys[0].key)
	}
	return a.err
}
