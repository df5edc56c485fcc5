package crashpolicy

// A supervisor that backs off soon leaves a small group with one worker at a time, and no move can then separate its shards. They have to
// run at different times instead. That costs work, so it is done only while a single shard can explain all recent crashes.

// holdBack chooses the shards of a crash that wait while the others run: half of those that may be its cause. If some have just missed
// the crash, the remaining ones wait in turn. A bad release then crashes again, which evens out the strikes and ends the search.
func holdBack(struck []*record, someMissed bool) {
	var candidates int
	for _, r := range struck {
		r.heldBack = false
		if r.mayBeOnlyCause() {
			r.heldBack = someMissed || candidates%2 == 1
			candidates++
		}
	}
}

// mayBeOnlyCause leaves the first attempt to the moves of [Shard.Tied], which cost no work.
func (r *record) mayBeOnlyCause() bool {
	return r.Strikes-r.missedAt > tiedStrikes && !r.waitedInVain && !r.Suspect && !r.Isolated()
}

// HoldsBack reports whether an absent shard must stay off the group's only worker, until the other shards have crashed it or been cleared.
// Those may first have had to wait for the worker, so its age counts too.
func (a *Assessment) HoldsBack(s Shard, workerAgeMS uint64) bool {
	return s.heldBack && s.LastMS == a.latestMS && min(a.view.Meta().TimeMS-s.LastMS, workerAgeMS) < s.ClearMS
}
