package crashpolicy

// A supervisor that backs off, or an isolated shard, can leave the shards of a small group with one worker, and no move can then separate
// them. They have to run at different times instead. That costs work, so it is done only while one of them can explain all their crashes.

// holdBack chooses the shards of a crash that wait while the others run: half of those that may be its cause. If some have just missed
// the crash, the remaining ones wait in turn. A bad release then crashes again, which evens out the strikes and ends the search.
func (a *Assessment) holdBack(struck []*record, l *loss) {
	var candidates int
	pays := l.promptRestarts < tiedStrikes // a single worker that is always back at once loses less to its crashes than to the search
	for _, r := range struck {
		r.heldBack = false
		if pays && r.mayBeOnlyCause() && r.futileMS <= a.isolationMS { // an isolation may have removed the other cause
			r.heldBack = l.Shards < a.unexplained.Shards || candidates%2 == 1
			candidates++
		}
	}
}

// countPromptRestarts finds the workers that have started right after the crash of the one before.
func countPromptRestarts(losses []loss) {
	for i := 1; i < len(losses); i++ {
		l, previous := &losses[i], &losses[i-1]
		if l.RegisteredMS+previous.undetectedMS()+marginMS >= previous.EndedMS && l.RegisteredMS <= previous.EndedMS+HoldMS {
			l.promptRestarts = previous.promptRestarts + 1
		}
	}
}

func (r *record) noteMissedCrash(nowMS uint64) {
	r.missedAt = r.Strikes
	if r.heldBack {
		r.futileMS = nowMS
	}
}

// mayBeOnlyCause leaves the first attempt to the moves of [Shard.Tied], which cost no work.
func (r *record) mayBeOnlyCause() bool {
	return r.Strikes-r.missedAt > tiedStrikes && !r.Suspect && !r.Isolated()
}

// HoldsBack reports whether an absent shard must stay off its only worker, until the other shards have crashed it or been cleared.
// Those may first have had to wait for the worker, so its age counts too.
func (a *Assessment) HoldsBack(s Shard, workerAgeMS uint64) bool {
	return s.heldBack && s.LastMS >= a.unexplained.EndedMS && min(a.view.Meta().TimeMS-s.LastMS, workerAgeMS) < s.ClearMS
}
