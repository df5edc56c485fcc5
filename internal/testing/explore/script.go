package explore

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// Counterexample is a violation and how to reach it.
type Counterexample struct {
	// Err is the violation.
	Err error
	// Script is input for `weir scenario run`: the log commands, with the nodes' local steps as comments.
	Script string
	// Steps is the number of actions after the initial state.
	Steps int
}

// explain replays the path to a violation on the real state machine and produces the script.
func (s *search) explain(f finding) (*Counterexample, error) {
	path := s.origins.path(f.number)
	if f.action.kind != 0 {
		path = append(path, f.action)
	}
	p, err := s.newReplayer()
	if err != nil {
		return nil, err
	}
	p.emit("# " + s.world.Name + ": " + s.world.Bounds)
	p.emit("# " + strings.ReplaceAll(f.err.Error(), "\n", "\n# "))
	p.emit("")
	p.lines = append(p.lines, p.first...)
	for _, a := range path {
		p.replay(a)
	}
	if f.action.kind == 0 {
		p.emit("# no progress is possible: " + p.waitsFor(&p.now))
	}
	p.emit("state")
	p.emit("check")
	return &Counterexample{Err: f.err, Script: strings.Join(p.lines, "\n") + "\n", Steps: len(path)}, nil
}

// replayer runs a path on the real state machine and on the model in lockstep.
type replayer struct {
	stepper
	now    state
	real   *fsm.State
	backup *fsm.State
	first  []string
	lines  []string
}

func (s *search) newReplayer() (*replayer, error) {
	p := &replayer{stepper: s.stepper}
	var err error
	p.now, p.first, err = s.machine.first()
	if err != nil {
		return nil, err
	}
	p.real, _, err = s.world.begin()
	return p, err
}

func (p *replayer) emit(line string) { p.lines = append(p.lines, line) }

func (p *replayer) run(script string) {
	p.emit(script)
	concrete{state: p.real}.run(script)
}

// replay takes one step and appends it to the script.
func (p *replayer) replay(a action) {
	shape := p.world.shapeOf(p.real)
	switch {
	case a.kind <= lastCommand:
		script := p.world.script(shape, a)
		p.run(script)
		if a.kind == doRepeat {
			p.run(script)
		}
		p.lines = append(p.lines, p.world.forgetFailures(concrete{state: p.real})...)
	case a.kind == takeBackup:
		p.emit("backup " + backupName)
		p.backup = p.real.Fork()
	case a.kind == useBackup:
		p.emit("restore " + backupName)
		p.real = p.backup.Fork()
		p.run(p.world.script(p.world.shapeOf(p.real), doRestore.with(p.now.restored)))
	default:
		p.emit("# " + p.describe(shape, a))
	}
	if a.stale() {
		return
	}
	// The last step is expected to fail, with the violation being explained.
	_, _ = p.take(&p.now, a)
}

// describe returns the script comment for a node's local step.
func (p *replayer) describe(sh *shape, a action) string {
	name := p.world.nodeName(a.node())
	//exhaustive:ignore
	switch a.kind {
	case nodeFenced:
		return fmt.Sprintf("%s loses its lease and stops all work", name)
	case nodeLapses:
		return fmt.Sprintf("%s pauses: its lease has lapsed", name)
	case proposeExpiry:
		return fmt.Sprintf("the leader has waited for %s, and proposes to expire it", name)
	case nodeExits:
		return fmt.Sprintf("the process of %s exits", name)
	case nodeLands:
		return fmt.Sprintf("the in-flight writes of the exited process of %s take effect or are lost", name)
	case nodeRevived:
		return fmt.Sprintf("an earlier process of %s gets an ack, and resumes writing", name)
	}
	return p.describeStep(sh, a, name)
}

// describeStep describes what a node does with one of its placements.
func (p *replayer) describeStep(sh *shape, a action, name fsm.NodeName) string {
	r := &p.now.nodes[a.node()].records[a.record()]
	what := "a placement that has ended, of " + p.world.cellNames(r.cells)
	if r.row >= 0 {
		row := &sh.rows[r.row]
		what = row.under(row.Epoch)
	}
	//exhaustive:ignore
	switch a.kind {
	case nodeStarts:
		return fmt.Sprintf("%s executes an order to start %s", name, what)
	case nodeToldStop:
		return fmt.Sprintf("%s is ordered to stop %s, does not hold it, and remembers it as stopped", name, what)
	case nodeBuilt:
		return fmt.Sprintf("%s runs %s", name, what)
	case nodeFails:
		return fmt.Sprintf("%s fails to start %s", name, what)
	case nodeStops:
		return fmt.Sprintf("%s has stopped %s", name, what)
	case nodeAdvances:
		return fmt.Sprintf("%s writes rows in %s, up to %s", name, what, p.world.Track[r.at+1])
	case nodeWorks:
		return fmt.Sprintf("%s raises the counter of %s in %s", name, p.world.cellNames(1<<a.cell()), what)
	case nodeArrives:
		return fmt.Sprintf("%s arrives at the barrier in %s", name, what)
	case nodeBegins:
		return fmt.Sprintf("%s begins to write the barrier in %s", name, what)
	case nodeWrites:
		return fmt.Sprintf("%s has written the barrier in %s", name, what)
	case nodeUnsure:
		return fmt.Sprintf("%s cannot know whether it wrote the barrier in %s", name, what)
	case nodePasses:
		return fmt.Sprintf("%s passes the barrier in %s", name, what)
	case nodeUnblocks:
		return fmt.Sprintf("%s continues past the barrier in %s", name, what)
	default:
		return fmt.Sprintf("%s forgets %s", name, what)
	}
}
