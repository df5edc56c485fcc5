package grouphealth

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// In a group with one shard for each tenant, some shard nearly always has a problem that only its tenant can fix. Such problems
// require action only once more shards have one than the group tolerates. Until then they are warnings, and the metrics name the
// shards, so that each can have an alert of its own. A lack of workers or of room is never tolerated: it is not a shard's problem.

const (
	// WorstShown bounds Health.Worst and Health.HighestLags, and thereby the time series of a group.
	WorstShown = 10
	// toleratedShare makes the default a tenth. Named shards are often single jobs in a small group, which then tolerates none.
	toleratedShare = 10
)

// Trouble is a shard's own problem.
type Trouble struct {
	Shard, Reason string

	id fsm.DispatcherID
	// sinceMS is zero if the shard has failed more often than its history reaches back. failures then orders it.
	sinceMS  int64
	failures uint32
}

// newerTrouble orders the newest first, so that a shard that breaks is named however many are broken already.
func newerTrouble(a, b Trouble) int {
	return cmp.Or(cmp.Compare(b.sinceMS, a.sinceMS), cmp.Compare(a.failures, b.failures), cmp.Compare(a.id, b.id))
}

// addTroubled adds a shard to the tally of one of its own problems. A shard with two problems counts once, with the first.
func (c *census) addTroubled(to *tally, reason string, t fsm.Shard, row fsm.Dispatcher, sinceMS int64) {
	to.add(t, row, sinceMS)
	c.noteTrouble(reason, t, row, sinceMS)
}

func (c *census) noteTrouble(reason string, t fsm.Shard, row fsm.Dispatcher, sinceMS int64) {
	if c.lastTroubled == row.ID {
		return
	}
	c.lastTroubled = row.ID
	c.troubled++
	c.worst = keepFirst(c.worst, Trouble{Shard: t.Name, Reason: reason, id: row.ID, sinceMS: sinceMS, failures: row.Failures}, newerTrouble)
}

// addFailing is addTroubled for a run of failures.
func (e *Evaluator) addFailing(c *census, to *tally, reason string, t fsm.Shard, row fsm.Dispatcher) {
	records, sinceMS := failures(e.View, row), e.wall(row.FailedMS)
	if len(records) > 0 {
		sinceMS = e.wall(records[0].EndedMS)
	}
	to.add(t, row, sinceMS)
	if len(records) < int(row.Failures) {
		sinceMS = 0
	}
	c.noteTrouble(reason, t, row, sinceMS)
}

// keepFirst inserts an item into a sorted list of at most WorstShown.
func keepFirst[T any](list []T, item T, compare func(a, b T) int) []T {
	if len(list) == WorstShown && compare(item, list[WorstShown-1]) >= 0 {
		return list
	}
	i, _ := slices.BinarySearchFunc(list, item, compare)
	list = slices.Insert(list, i, item)
	return list[:min(len(list), WorstShown)]
}

// tolerated returns how many shards may have a problem. That is never all of those that should run. A numbered shard has the keys
// of many tenants, so its group tolerates none by default.
func (e *Evaluator) tolerated(c *census) int {
	shouldRun := c.shards - c.parkedOnRequest
	switch setting := e.group.Tolerance; {
	case setting.Set:
		return max(0, min(int(setting.Shards), shouldRun-1))
	case e.group.Group.Kind == fsm.GroupNamed:
		return shouldRun / toleratedShare
	default:
		return 0
	}
}

func (e *Evaluator) tolerates(c *census) bool { return c.troubled <= e.tolerated(c) }

// tolerate turns the finding about some shards' own problem into a warning that does not escalate.
func (e *Evaluator) tolerate(c *census, f concern.Concern) problem {
	f.NeedsAction = false
	f.NextStep += fmt.Sprintf(" The group requires action when more than %d of its shards fail.", e.tolerated(c))
	return problem{f, neverByAge}
}
