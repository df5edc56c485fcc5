package fsm

// Fork returns an independent copy-on-write copy in O(1). Dry runs and all-or-nothing batches use it.
func (s *State) Fork() *State {
	f := &State{data: s.cloneData(), metaDigest: s.metaDigest, trace: s.trace}
	f.ownScratch()
	return f
}

// Fork returns a mutable copy of the view. It may run concurrently with readers, but not with another Fork of the same view.
func (v *View) Fork() *State {
	f := &State{data: v.cloneData()}
	f.ownScratch()
	f.metaDigest = f.digestMeta()
	return f
}

// DryRun returns the verdict that the proposal would get as the next entry of the view's term, without changing the view.
// Requests are deduplicated as in Apply.
func (v *View) DryRun(p Proposal) Verdict {
	verdict, _ := v.Preview(p)
	return verdict
}

// Preview is [View.DryRun], and also returns what the proposal would change.
func (v *View) Preview(p Proposal) (Verdict, Diff) {
	f := v.Fork()
	p.Term = f.meta.Term
	verdict := f.Apply(Entry{Index: f.meta.Index + 1, Term: f.meta.Term, Proposals: []Proposal{p}})[0]
	return verdict, Diff{Before: v, After: f.View()}
}
