package crashpolicy

import "github.com/weir-project/weir/fsm"

// loss is a lost worker.
type loss struct {
	fsm.WorkerLoss

	// doomed means that workers of its age have crashed even without shards.
	doomed bool
}

// readLosses returns nothing if the latest loss is older than the longest wait and the longest run after it.
func readLosses(view *fsm.View, group fsm.ChangefeedID) (losses []loss) {
	var latestMS uint64
	for l := range view.WorkerLosses(group) {
		latestMS = l.EndedMS
	}
	if view.Meta().TimeMS-latestMS > memoryMS+horizonMS {
		return nil
	}
	for l := range view.WorkerLosses(group) {
		losses = append(losses, loss{WorkerLoss: l})
	}
	markDoomed(losses)
	return losses
}

// markDoomed finds the latest two workers that have crashed without shards, one soon after the other. No shard can have killed those, so
// none is charged for the other workers that have died about as young.
func markDoomed(losses []loss) {
	var previous *loss
	var untilMS, ageMS uint64
	for i := range losses {
		l := &losses[i]
		if l.Shards > 0 || !l.crashedYoung() {
			continue
		}
		if previous != nil && l.repeats(previous) {
			untilMS, ageMS = l.EndedMS+relatedMS, outliveMS(l.lifeMS())
		}
		previous = l
	}
	for i := range losses {
		l := &losses[i]
		l.doomed = l.EndedMS < untilMS && minus(l.EndedMS-l.RegisteredMS, l.undetectedMS()) < ageMS
	}
}

// repeats reports whether two crashes of idle workers have one cause. Workers that are lost together show only that a machine has failed.
func (l *loss) repeats(previous *loss) bool {
	apartMS := l.EndedMS - previous.EndedMS
	return apartMS > marginMS && apartMS < relatedMS
}

// strikes reports whether the loss counts against one of its shards. What the process itself has said overrides any inference.
func (l *loss) strikes(shard fsm.DispatcherID) bool {
	if l.Culprit != 0 {
		return l.Culprit == shard
	}
	return !l.Survived && !l.doomed
}

// undetectedMS returns for how long the worker may have been dead when its loss was recorded. An earlier leader may have waited for almost
// a lease too. Assuming that it did makes runs look too short, so that an election clears no shard.
func (l *loss) undetectedMS() uint64 {
	if l.Inherited {
		return l.SilentMS + uint64(l.LeaseMS) + marginMS
	}
	return l.SilentMS
}

// lifeMS returns the highest age that the worker may have reached.
func (l *loss) lifeMS() uint64 { return minus(l.EndedMS-l.RegisteredMS, l.SilentMS) }

func (l *loss) crashedYoung() bool { return !l.Survived && l.lifeMS() < horizonMS }

func minus(a, b uint64) uint64 { return a - min(a, b) }
