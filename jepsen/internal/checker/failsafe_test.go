package checker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

const oneSecond = int64(time.Second)

func unleasedWrite(token evidence.Epoch, second int64, outcome string) evidence.Call {
	return evidence.Call{Table: "0", Epoch: token, Begun: second * oneSecond, Returned: second*oneSecond + 1, Outcome: outcome}
}

func leasedWrite(token evidence.Epoch, second int64, outcome string) evidence.Call {
	c := unleasedWrite(token, second, outcome)
	c.Allowed = c.Begun
	return c
}

func TestSuccession(t *testing.T) {
	lagging := func(from, to int64) []StoreFailover {
		return []StoreFailover{{Lagging: Window{From: from * oneSecond, To: to * oneSecond}}}
	}
	commit := unleasedWrite(1, 20, "accepted")
	for name, test := range map[string]struct {
		last       evidence.Call
		failovers  []StoreFailover
		surviving  []evidence.Entry
		violations int
		revived    int64
	}{
		"a commit before the successor":      {last: unleasedWrite(1, 9, "accepted")},
		"a rejected write":                   {last: unleasedWrite(1, 20, "fenced")},
		"a stale commit":                     {last: commit, violations: 1},
		"a lost claim":                       {last: commit, failovers: lagging(5, 15), revived: 1},
		"both commit after the failover":     {last: commit, failovers: lagging(5, 15), surviving: []evidence.Entry{{Epoch: 2}}, violations: 1},
		"a stale commit at the old primary":  {last: commit, failovers: lagging(5, 25), violations: 1},
		"a claim that the standby has":       {last: commit, failovers: lagging(12, 15), violations: 1},
		"a claim at the new primary":         {last: commit, failovers: lagging(2, 5), violations: 1},
		"a lost claim does not excuse Check": {last: leasedWrite(1, 20, "fenced"), failovers: lagging(5, 15), violations: 1},
	} {
		agents := &evidence.Agents{Calls: []evidence.Call{leasedWrite(1, 1, "accepted"), test.last, unleasedWrite(2, 10, "accepted")}}
		r := Succession(agents, test.surviving, test.failovers)
		require.Equal(t, test.violations, r.Count, name)
		require.Equal(t, test.revived, r.Figures[RevivedOwners], name)
	}
}

func TestAStaleWriteIsFoundAlthoughAFailoverHasLostIt(t *testing.T) {
	surviving := []evidence.Entry{{ID: 1, Epoch: 2, At: 1}, {ID: 2, Epoch: 9, At: 9}}
	for token, violations := range map[evidence.Epoch]int{1: 1, 3: 0} {
		f := StoreFailover{Kept: 1, Lost: []evidence.Entry{{ID: 2, Epoch: token, At: 2}}}
		require.Equal(t, violations, SinkOrder("old", f.Abandoned(surviving)).Count)
	}
}

func TestContinuity(t *testing.T) {
	commit := func(second int64) evidence.Call { return unleasedWrite(1, second, "accepted") }
	for name, test := range map[string]struct {
		calls              []evidence.Call
		violations         int
		continued, renewed int64
	}{
		"stopped before": {calls: []evidence.Call{commit(9)}},
		"renewed":        {calls: []evidence.Call{commit(11), commit(14), commit(17), leasedWrite(1, 21, "accepted")}, continued: 1, renewed: 1},
		"replaced":       {calls: []evidence.Call{commit(11), commit(14), commit(17), leasedWrite(2, 21, "accepted")}, continued: 1},
		"stopped":        {calls: []evidence.Call{commit(11), commit(14)}, violations: 1},
		"failing":        {calls: []evidence.Call{commit(11), unleasedWrite(1, 14, "failed"), commit(17)}, violations: 1},
	} {
		r := Continuity(&evidence.Agents{Calls: test.calls}, []Window{{From: 10 * oneSecond, To: 20 * oneSecond}}, 3*time.Second)
		require.Equal(t, test.violations, r.Count, name)
		require.Equal(t, map[string]int64{ContinuedOwners: test.continued, RenewedOwners: test.renewed}, r.Figures, name)
	}
}
