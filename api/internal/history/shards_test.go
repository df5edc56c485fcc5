package history

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// runShards starts a worker of group g, and runs the given shards on it.
func (r *rig) runShards(worker fsm.NodeName, ids ...fsm.DispatcherID) {
	inc := r.apply(&fsm.RegisterNode{Node: worker, Group: "g", LeaseMS: 3000, ClockClass: 1, Protocol: 1}).Incarnation
	for _, id := range ids {
		r.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: worker})
		row, _ := r.state.Dispatcher(id)
		r.apply(&fsm.ReportPlacements{Node: worker, Incarnation: inc, Reports: []fsm.PlacementReport{
			{Dispatcher: id, Epoch: row.Epoch, What: fsm.ReportRunning},
		}})
	}
}

func TestAFailoverNamesItsShards(t *testing.T) {
	r := newRig(t)
	r.apply(&fsm.CreateGroup{Name: "g", Shards: []string{"acme", "beta", "core"}})
	r.runShards("g/a", 1, 3)
	lost, _ := r.state.Node("g/a")
	r.apply(&fsm.ExpireNode{Node: lost.Name, Incarnation: lost.Incarnation, ExpectTick: lost.LastTick})
	r.runShards("g/b", 3, 1, 2)
	events := r.events(kindNode)
	failover := events[len(events)-1]
	require.Equal(t, "Group g failed over 2 shards from worker g/a to worker g/b.", failover.GetSummary())
	require.Equal(t, []string{"acme", "core"}, failover.GetShards())
}

func TestRequestsForShardsAreSentences(t *testing.T) {
	r := newRig(t)
	r.apply(&fsm.CreateGroup{Name: "g", Shards: []string{"acme", "beta"}})
	r.apply(&fsm.ChangeShards{Group: "g", Add: []string{"core", "dune"}, Remove: []string{"beta"}})
	r.apply(&fsm.ChangeShards{Group: "g", Park: []string{"acme"}})
	r.apply(&fsm.ResumeGroup{Name: "g", Shards: []string{"acme"}})
	r.apply(&fsm.PauseGroup{Name: "g"})
	r.apply(&fsm.ResumeGroup{Name: "g"})
	var summaries []string
	for _, e := range r.events(kindRequest) {
		summaries = append(summaries, e.GetSummary())
	}
	require.Equal(t, []string{
		"Group g added shards core, dune, and dropped shard beta.", "Group g parked shard acme.", "Group g resumed shard acme.",
		"Group g was paused.", "Group g was resumed.",
	}, summaries[len(summaries)-5:])
}

func TestAnEventKeepsABoundedListOfShards(t *testing.T) {
	many, large := &event{}, &event{}
	setShards(many, make([]string, 10_000))
	require.Len(t, many.GetShards(), maxShards)
	require.EqualValues(t, 10_000, many.GetShardCount())
	long := strings.Repeat("x", maxShardBytes/2)
	setShards(large, []string{long, long, long})
	require.Len(t, large.GetShards(), 2)
}
