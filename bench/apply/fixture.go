package main

import (
	"fmt"
	"math/rand/v2"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

const (
	// nodeCount is the same at every size: only the dispatchers grow.
	nodeCount  = 20
	feedName   = "orders"
	schemaName = "shop"
	// maxSpans is the upper end of the uniform distribution of spans per table.
	maxSpans = 64
	term     = 1
	// buildBatch is the number of commands per entry during setup.
	buildBatch = 256
)

// table is the harness's record of a table.
type table struct {
	name        string
	keys        []string // split keys
	dispatchers []fsm.DispatcherID
}

// fixture is a state machine, together with the benchmark's own record of its contents. All randomness derives from one seed.
type fixture struct {
	state     *fsm.State
	index     uint64
	nodes     []fsm.NodeName
	incs      []fsm.Incarnation
	tables    []table
	locations []location // one for each dispatcher
	rng       *rand.Rand
	made      int // tables created so far, for unique names
}

// location locates a dispatcher in fixture.tables.
type location struct{ table, span int }

// newFixture builds n dispatchers, each running on a random node.
func newFixture(n int, seed uint64) *fixture {
	w := &fixture{state: fsm.New(), rng: rand.New(rand.NewPCG(seed, uint64(n)))}
	w.do(&fsm.BeginTerm{Server: "s1"})
	w.do(&fsm.BeginGeneration{Generation: 1000, Cluster: "bench", Why: fsm.GenerationBootstrap})
	w.setPolicy(func(p *fsm.Policy) { p.KeepRequests, p.KeepOperators, p.KeepHistory = 1, 1, 1 })
	w.do(&fsm.Tick{})
	for i := range nodeCount {
		name := fsm.NodeName(fmt.Sprintf("worker-%02d.example", i))
		v := w.do(&fsm.RegisterNode{
			Node: name, Address: fmt.Sprintf("10.0.0.%d:7400", i), LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: 1,
			BootID: fmt.Sprintf("boot-%02d", i), LockDevice: 1, LockInode: uint64(i),
		})
		w.nodes, w.incs = append(w.nodes, name), append(w.incs, v[0].Facts.Incarnation)
	}
	w.addDispatchers(n)
	w.placeAll()
	return w
}

// setPolicy applies a modified default policy, with a placement limit high enough for every size.
func (fx *fixture) setPolicy(change func(*fsm.Policy)) {
	p := fsm.DefaultPolicy()
	p.MaxPlacementsPerNode = 1 << 20
	change(&p)
	fx.do(&fsm.SetPolicy{Policy: p})
}

// addDispatchers adds tables until there are n dispatchers. The changefeed begins with the first table.
func (fx *fixture) addDispatchers(n int) {
	for left := n; left > 0; {
		spans := min(left, 1+fx.rng.IntN(maxSpans))
		left -= spans
		t := table{name: fx.newName(), keys: fx.newKeys(spans - 1)}
		specs := []fsm.TableSpec{t.spec()}
		if len(fx.tables) == 0 {
			fx.do(&fsm.CreateChangefeed{
				Name: feedName, Source: "wal:main", Sink: "sqlite:warehouse.db", SinkFenced: true, Start: fsm.At(1), Tables: specs,
			})
		} else {
			fx.do(&fsm.AddTables{Changefeed: feedName, Start: fsm.At(1), Tables: specs})
		}
		fx.loadDispatchers(&t)
		for i := range t.dispatchers {
			fx.locations = append(fx.locations, location{len(fx.tables), i})
		}
		fx.tables = append(fx.tables, t)
	}
}

func (fx *fixture) newName() string {
	fx.made++
	return fmt.Sprintf("orders_%07d", fx.made)
}

// newKeys generates n ascending 16-byte keys.
func (fx *fixture) newKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf("%04d%012x", i, fx.rng.Uint64()>>16)
	}
	return keys
}

func (t *table) spec() fsm.TableSpec {
	return fsm.TableSpec{Schema: schemaName, Name: t.name, SplitKeys: t.keys}
}

// loadDispatchers reads the table's dispatcher ids from the state.
func (fx *fixture) loadDispatchers(t *table) {
	feed, _ := fx.state.Changefeed(feedName)
	row, ok := fx.state.TableNamed(feed, schemaName, t.name)
	if !ok {
		panic("table " + t.name + " does not exist")
	}
	t.dispatchers = nil
	for d := range fx.state.DispatchersOfTable(row.ID) {
		t.dispatchers = append(t.dispatchers, d.ID)
	}
	if len(t.dispatchers) != len(t.keys)+1 {
		panic(fmt.Sprintf("table %s has %d dispatchers, want %d", t.name, len(t.dispatchers), len(t.keys)+1))
	}
}

// placeAll gives each dispatcher a random node and reports it running.
func (fx *fixture) placeAll() {
	for first := 0; first < len(fx.locations); first += buildBatch {
		locations := fx.locations[first:min(first+buildBatch, len(fx.locations))]
		adds := make([]fsm.Command, len(locations))
		reports := make([]fsm.Command, len(locations))
		for i, p := range locations {
			adds[i] = fx.add(fx.tables[p.table].dispatchers[p.span])
		}
		fx.do(adds...)
		for i, p := range locations {
			reports[i] = fx.report(fx.tables[p.table].dispatchers[p.span], fsm.ReportRunning)
		}
		fx.do(reports...)
	}
}

func (fx *fixture) add(id fsm.DispatcherID) fsm.Command {
	return &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: fx.nodes[fx.rng.IntN(nodeCount)]}
}

// report builds a report for the dispatcher's current placement.
func (fx *fixture) report(id fsm.DispatcherID, what fsm.ReportKind) fsm.Command {
	row, _ := fx.state.Dispatcher(id)
	node, _ := fx.state.NodeOf(row.Incarnation)
	p := fsm.PlacementPosition{Dispatcher: id, Epoch: row.Epoch}
	if what == fsm.ReportStopped {
		p.HasPosition, p.Position = true, fsm.At(fx.index)
	}
	return &fsm.ReportPlacements{
		Node: node.Name, Incarnation: row.Incarnation, Reports: []fsm.PlacementReport{{PlacementPosition: p, What: what}},
	}
}

// do applies the commands as one entry; each must take effect.
func (fx *fixture) do(commands ...fsm.Command) []fsm.Verdict {
	e := fx.entry(commands)
	verdicts := fx.state.Apply(e)
	mustAccept(e, verdicts)
	return verdicts
}

func (fx *fixture) entry(commands []fsm.Command) fsm.Entry {
	fx.index++
	var proposals []fsm.Proposal
	for _, c := range commands {
		proposals = append(proposals, fx.internalProposal(c))
	}
	return roundTrip(fx.index, proposals)
}

// roundTrip encodes and decodes an entry as a server does, so that the state shares no memory with the harness.
func roundTrip(index uint64, proposals []fsm.Proposal) fsm.Entry {
	raw, err := logcodec.AppendEntry(nil, proposals)
	if err != nil {
		panic(err)
	}
	e, err := logcodec.DecodeEntry(index, term, raw)
	if err != nil {
		panic(err)
	}
	return e
}

// mustAccept panics if a command or report was rejected, which would invalidate the measurement.
func mustAccept(e fsm.Entry, verdicts []fsm.Verdict) {
	for i, v := range verdicts {
		if !v.OK() {
			panic(fmt.Sprintf("entry %d: %s: %s", e.Index, e.Proposals[i].Command.Kind(), v.Sentence()))
		}
		for _, r := range v.Reports {
			if r != fsm.ReportCounted {
				panic(fmt.Sprintf("entry %d: report got verdict %s", e.Index, r))
			}
		}
		if len(v.RefusedNames) > 0 {
			panic(fmt.Sprintf("entry %d: the tick rejected %v", e.Index, v.RefusedNames))
		}
	}
}
