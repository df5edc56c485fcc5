package explore

import "github.com/weir-project/weir/fsm"

// Backup and restore. A backup is taken at any time and restored repeatedly at later times. Processes of earlier generations
// keep executing their orders until their leases lapse, which must happen before the new generation places anything. The
// model stops them at the last possible moment.

// backupName names the one backup of a world in scripts.
const backupName = "before"

// restoreActions appends the enabled cluster-wide actions.
func (t *stepper) restoreActions(s *state, buf []action) []action {
	switch {
	case t.world.Restores == 0:
		return buf
	case s.backup == nil:
		buf = append(buf, action{kind: takeBackup})
	case int(s.restored) < t.world.Restores:
		buf = append(buf, action{kind: useBackup})
	}
	if s.at.shape.onHold {
		buf = append(buf, action{kind: doWait})
	}
	return buf
}

// restoreStep takes or restores the backup. The model stores a backup as the state that restoring it will produce. A restore ends
// all placements and operators, so many backups produce the same state, and the search has far fewer states to visit.
func (t *stepper) restoreStep(s *state, a action) error {
	if a.kind == takeBackup {
		e := t.machine.step(s.at, action{kind: doRestore})
		s.backup = e.to
		return e.err
	}
	s.at = s.backup
	s.restored++
	for i := range t.world.Nodes {
		n := &s.nodes[i]
		old := n.old | n.zombie | n.sent
		for j := range n.count {
			if r := &n.records[j]; r.phase.writes() || r.phase == unseen && r.mayStart() {
				old |= r.cells
			}
		}
		*n = node{old: old}
	}
	return nil
}

// waited stops the processes of earlier generations, at the end of the hold.
func (s *state) waited() {
	for i := range s.nodes {
		s.nodes[i].old = 0
	}
}

// checkGeneration checks that a restore begins a higher generation with nothing placed, and that epochs, incarnations and
// runs carry that generation, so that none is issued twice.
func checkGeneration(before, after *shape) error {
	g := after.meta.Generation
	switch {
	case g <= before.meta.Generation:
		return violation("every restore begins a new generation", "%d follows %d", g, before.meta.Generation)
	case after.meta.LastEpoch.Generation() != g || after.meta.LastIncarnation.Generation() != g ||
		fsm.Epoch(after.meta.LastRun).Generation() != g:
		return violation("no number is issued in two generations", "generation %d begins at epoch %s, incarnation %s, run %d",
			g, after.meta.LastEpoch, after.meta.LastIncarnation, after.meta.LastRun)
	}
	for i := range after.rows {
		if after.rows[i].placed() {
			return violation("a new generation begins with nothing placed", "dispatcher %d is %s", after.rows[i].ID, after.rows[i].Phase)
		}
	}
	return nil
}
