package schedbench

import (
	"fmt"
	"math/rand/v2"

	"github.com/weir-project/weir/fsm"
)

const (
	group = "tenants"
	// A busy tenant handles about busyRate items a second, and one that trickles up to trickleRate.
	busyRate, trickleRate = 200, 20
	// A poisoned shard kills its worker after fuseMS. Its last lateCrashes of poisonCrashes are measured.
	fuseMS                     = 30_000
	poisonCrashes, lateCrashes = 16, 4
)

// TenantResult holds the figures of a group that has one shard for each tenant, most of them idle.
type TenantResult struct {
	// TrickleMoves counts the moves in five minutes in which only a few tenants at a time have a little work.
	TrickleMoves int
	// Imbalance is as in Result, once a few tenants have become busy.
	Imbalance float64
	// Aborted counts the shards that were moved during a long transaction, after a worker has joined.
	Aborted int
	// Bystanders is the most healthy shards that one of the late crashes of a poisoned shard has stopped.
	Bystanders int
}

// measureTenants takes a group of 3 to 6 workers through a trickle of load, busy tenants, a new worker, and a shard that crashes slowly.
func measureTenants(seed uint64) (r TenantResult) {
	w := &world{cluster: newCluster(), random: rand.New(rand.NewPCG(seed, 1))} //nolint:gosec // worlds must be reproducible
	workers := 3 + w.random.IntN(4)
	w.must(&fsm.CreateGroup{Name: group, Count: uint32(workers * (15 + w.random.IntN(30)))})
	for range workers {
		w.addWorker()
	}
	for row := range w.state.Dispatchers() {
		w.tables = append(w.tables, row.ID)
	}
	w.settle()

	before := w.moves
	for range watchSeconds / 20 {
		w.drawTenants(workers, 1, trickleRate)
		w.run(20)
	}
	r.TrickleMoves = w.moves - before

	w.drawTenants(workers*(1+w.random.IntN(2)), busyRate*0.95, busyRate*1.05)
	w.settle()
	r.Imbalance = w.imbalance()

	w.longWrites = make(map[fsm.DispatcherID]bool)
	for _, i := range w.random.Perm(len(w.tables))[:len(w.tables)/4] {
		w.longWrites[w.tables[i]] = true
	}
	w.addWorker()
	w.settle()
	r.Aborted, w.longWrites = w.aborted, nil

	r.Bystanders = w.poison(w.tables[w.random.IntN(len(w.tables))])
	return r
}

// addWorker starts a worker under a new name.
func (w *world) addWorker() fsm.NodeName {
	name := fsm.WorkerName(group, fmt.Sprint("p", w.index))
	w.must(&fsm.RegisterNode{Node: name, Group: group, LeaseMS: leaseMS, ClockClass: fsm.ClockBootRaw, Protocol: 1, BootID: string(name)})
	return name
}

// drawTenants gives some random shards a rate within a range, and the others none.
func (w *world) drawTenants(count int, lowest, highest uint64) {
	clear(w.loads.rates)
	clear(w.loads.nodes)
	for _, i := range w.random.Perm(len(w.tables))[:count] {
		w.loads.rates[w.tables[i]] = lowest + w.random.Uint64N(highest-lowest+1)
	}
}

// poison lets a shard kill one worker after another, each of which is replaced after a second. It returns TenantResult.Bystanders.
func (w *world) poison(id fsm.DispatcherID) (bystanders int) {
	for crashes := 0; crashes < poisonCrashes; w.run(1) {
		row, _ := w.state.Dispatcher(id)
		if row.Phase != fsm.Running || w.nowMS()-row.PhaseMS < fuseMS {
			continue
		}
		crashes++
		if crashes > poisonCrashes-lateCrashes {
			bystanders = max(bystanders, int(w.state.Load(row.Incarnation).Placements)-1)
		}
		n, _ := w.state.NodeOf(row.Incarnation)
		w.must(&fsm.ReportExit{Node: n.Name, BootID: n.BootID, Exit: fsm.Exit{Incarnation: n.Incarnation}})
		w.run(1)
		w.addWorker()
	}
	return bystanders
}
