package checker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// In failsafe mode an owner also writes without a lease. Such a call has no time in Allowed.

// The figures of [Succession] and [Continuity].
const (
	LostClaims      = "claims that a failover lost"
	RevivedOwners   = "owners that committed again after a failover had lost their successor's claim"
	ContinuedOwners = "owners that worked through an outage"
	RenewedOwners   = "owners that had a lease again after an outage"
)

// StoreFailover is the promotion of an asynchronous standby.
type StoreFailover struct {
	// Lagging lasts from when the standby stopped receiving until the workers lost the old primary.
	Lagging Window `json:"lagging"`
	// Kept is the highest id among the standby's writes. Lost has the writes that only the old primary had.
	Kept int64            `json:"kept"`
	Lost []evidence.Entry `json:"lost"`
}

// Abandoned returns the end of the old primary's history: each shard's last write that was kept, and then the lost ones.
func (f *StoreFailover) Abandoned(surviving []evidence.Entry) []evidence.Entry {
	last := map[string]evidence.Entry{}
	for _, e := range surviving {
		if e.ID <= f.Kept {
			last[e.Table] = e
		}
	}
	return append(slices.Collect(maps.Values(last)), f.Lost...)
}

// tenure holds the calls of one owner for one shard, in order.
type tenure []*evidence.Call

// tenures returns the owners of each shard, in the order of their tokens.
func tenures(agents *evidence.Agents) map[string][]tenure {
	byOwner := map[Owner]tenure{}
	for i := range agents.Calls {
		c := &agents.Calls[i]
		o := Owner{Table: c.Table, Epoch: c.Epoch}
		byOwner[o] = append(byOwner[o], c)
	}
	byShard := map[string][]tenure{}
	for _, o := range slices.SortedFunc(maps.Keys(byOwner), func(a, b Owner) int { return cmp.Compare(a.Epoch, b.Epoch) }) {
		byShard[o.Table] = append(byShard[o.Table], byOwner[o])
	}
	return byShard
}

// after returns the calls that began after the given time.
func (t tenure) after(at int64) tenure {
	i, _ := slices.BinarySearchFunc(t, at+1, func(c *evidence.Call, at int64) int { return cmp.Compare(c.Begun, at) })
	return t[i:]
}

func wasAccepted(c *evidence.Call) bool { return c.Outcome == "accepted" }
func hadLease(c *evidence.Call) bool    { return c.Allowed != 0 }

// Succession checks that once a successor's handler has begun, no earlier owner passes its lease check or begins a write that commits.
//
// If a failover has lost the successor's claim, the earlier owner may commit at the new primary. The successor must then have no write
// among surviving, which is the history of the last primary.
func Succession(agents *evidence.Agents, surviving []evidence.Entry, failovers []StoreFailover) *Report {
	r := &Report{Check: "a successor shuts out earlier owners"}
	owners := tenures(agents)
	lostAt, revived := lostClaims(owners, surviving, failovers), map[evidence.Epoch]bool{}
	follow := func(earlier tenure, next *evidence.Call) {
		failover, lost := lostAt[next.Epoch]
		for _, c := range earlier.after(next.Begun) {
			late := time.Duration(c.Begun - next.Begun)
			switch {
			case hadLease(c):
				r.violateAt(c.Begun, "shard %s: Check succeeded for token %v on %s, %v after token %v had begun", c.Table, c.Epoch, c.Node, late, next.Epoch)
			case !wasAccepted(c):
			case lost && c.Returned > failover:
				revived[c.Epoch] = true
			default:
				r.violateAt(c.Begun, "shard %s: token %v on %s committed a write, %v after token %v had begun", c.Table, c.Epoch, c.Node, late, next.Epoch)
			}
		}
	}
	for _, list := range owners {
		for i, next := range list {
			r.Looked++
			for _, earlier := range list[:i] {
				follow(earlier, next[0])
			}
		}
	}
	r.figure(LostClaims, int64(len(lostAt)))
	r.figure(RevivedOwners, int64(len(revived)))
	return r
}

// lostClaims returns the time of the failover for each owner that claimed while the standby lagged, and of which no write has survived.
func lostClaims(owners map[string][]tenure, surviving []evidence.Entry, failovers []StoreFailover) map[evidence.Epoch]int64 {
	const warmUp = int64(time.Second) // between a claim and its handler's first call
	lostAt := map[evidence.Epoch]int64{}
	for _, list := range owners {
		for _, t := range list {
			for _, f := range failovers {
				if f.Lagging.From < t[0].Begun && t[0].Begun < f.Lagging.To+warmUp {
					lostAt[t[0].Epoch] = f.Lagging.To
				}
			}
		}
	}
	for i := range surviving {
		delete(lostAt, surviving[i].Epoch)
	}
	return lostAt
}

// Continuity checks that each owner that commits during an outage of the cluster does so until the outage ends, with no gap above
// bound. The outages must begin after the last stop order has taken effect, and overlap no fault of the workers or the store.
func Continuity(agents *evidence.Agents, outages []Window, bound time.Duration) *Report {
	r := &Report{Check: "work continues without the cluster"}
	continued, renewed := map[[2]int64]bool{}, map[[2]int64]bool{} // by outage and token, because an owner can have several keys
	for _, t := range slices.Concat(slices.Collect(maps.Values(tenures(agents)))...) {
		for _, outage := range outages {
			gap, worked := t.longestGap(outage)
			if !worked {
				continue
			}
			r.Looked++
			if length := time.Duration(gap.To - gap.From); length > bound {
				r.violateAt(gap.From, "shard %s: token %v on %s committed nothing for %v of an outage", t[0].Table, t[0].Epoch, t[0].Node, length)
				continue
			}
			id := [2]int64{outage.From, int64(t[0].Epoch)}
			continued[id] = true
			if slices.ContainsFunc(t.after(outage.To), hadLease) {
				renewed[id] = true
			}
		}
	}
	r.figure(ContinuedOwners, int64(len(continued)))
	r.figure(RenewedOwners, int64(len(renewed)))
	return r
}

// longestGap returns the longest time without an accepted call, between the first one in w and the end of w.
func (t tenure) longestGap(w Window) (longest Window, worked bool) {
	next := w.To
	for _, c := range slices.Backward(t.after(w.From)) {
		if c.Begun > w.To || !wasAccepted(c) {
			continue
		}
		if next-c.Begun > longest.To-longest.From {
			longest = Window{From: c.Begun, To: next}
		}
		next, worked = c.Begun, true
	}
	return longest, worked
}
