package main

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

const (
	// waveSize is the number of random dispatchers whose commands are interleaved, so that a command does not benefit from a
	// CPU cache warmed by the previous one.
	waveSize = 256
	// tickEvery is the number of commands between ticks, which name every node: 100 ms at 500 commands per second.
	tickEvery = 50
	tickMS    = 100
	// The number of sequences per wave that are not plain moves.
	canceledMoves = 48
	crashes       = 32
)

// step builds the next commands of a sequence from the current state.
type step func(fx *fixture) []fsm.Proposal

// sequence is a series of steps on one dispatcher or table.
type sequence []step

// wave generates sequences to interleave. Most dispatchers move; some have their move canceled or crash, and are added
// again. One table is replaced by another with as many spans.
func (fx *fixture) wave() []sequence {
	dropped := fx.rng.IntN(len(fx.tables))
	sequences := []sequence{fx.replaceTable(&fx.tables[dropped])}
	taken := map[location]bool{}
	for range waveSize {
		p := fx.locations[fx.rng.IntN(len(fx.locations))]
		if p.table == dropped || taken[p] {
			continue
		}
		taken[p] = true
		id := fx.tables[p.table].dispatchers[p.span]
		switch n := len(taken); {
		case n <= canceledMoves:
			sequences = append(sequences, canceledMove(id))
		case n <= canceledMoves+crashes:
			sequences = append(sequences, crash(id))
		default:
			sequences = append(sequences, move(id))
		}
	}
	return sequences
}

func move(id fsm.DispatcherID) sequence {
	return sequence{
		one(func(fx *fixture) fsm.Proposal { return fx.internalProposal(fx.move(id)) }),
		stopped(id), running(id),
	}
}

func canceledMove(id fsm.DispatcherID) sequence {
	return sequence{
		one(func(fx *fixture) fsm.Proposal { return fx.request(fx.move(id)) }),
		one(func(fx *fixture) fsm.Proposal {
			row, _ := fx.state.Dispatcher(id)
			return fx.request(&fsm.CancelOperator{Op: row.Slot})
		}),
		stopped(id), added(id), running(id),
	}
}

func crash(id fsm.DispatcherID) sequence { return sequence{stopped(id), added(id), running(id)} }

func (fx *fixture) replaceTable(t *table) sequence {
	return sequence{
		one(func(fx *fixture) fsm.Proposal {
			return fx.request(&fsm.DropTables{Changefeed: feedName, Tables: []fsm.TableRef{{Schema: schemaName, Name: t.name}}})
		}),
		each(t, stopped),
		one(func(fx *fixture) fsm.Proposal {
			t.name, t.keys = fx.newName(), fx.newKeys(len(t.keys))
			return fx.request(&fsm.AddTables{Changefeed: feedName, Start: fsm.At(1), Tables: []fsm.TableSpec{t.spec()}})
		}),
		func(fx *fixture) []fsm.Proposal {
			fx.loadDispatchers(t)
			return each(t, added)(fx)
		},
		each(t, running),
	}
}

func one(f func(*fixture) fsm.Proposal) step {
	return func(fx *fixture) []fsm.Proposal { return []fsm.Proposal{f(fx)} }
}

func each(t *table, f func(fsm.DispatcherID) step) step {
	return func(fx *fixture) []fsm.Proposal {
		var all []fsm.Proposal
		for _, id := range t.dispatchers {
			all = append(all, f(id)(fx)...)
		}
		return all
	}
}

func stopped(id fsm.DispatcherID) step {
	return one(func(fx *fixture) fsm.Proposal { return fx.internalProposal(fx.report(id, fsm.ReportStopped)) })
}

func running(id fsm.DispatcherID) step {
	return one(func(fx *fixture) fsm.Proposal { return fx.internalProposal(fx.report(id, fsm.ReportRunning)) })
}

func added(id fsm.DispatcherID) step {
	return one(func(fx *fixture) fsm.Proposal { return fx.internalProposal(fx.add(id)) })
}

// move moves a dispatcher to a random other node.
func (fx *fixture) move(id fsm.DispatcherID) fsm.Command {
	row, _ := fx.state.Dispatcher(id)
	from := slices.Index(fx.incs, row.Incarnation)
	to := (from + 1 + fx.rng.IntN(nodeCount-1)) % nodeCount
	return &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: id, From: fx.nodes[from], To: fx.nodes[to]}
}

// internalProposal wraps a command of the leader or the scheduler, which has no request id.
func (fx *fixture) internalProposal(c fsm.Command) fsm.Proposal {
	return fsm.Proposal{Term: term, WallMS: int64(fx.index), By: "scheduler", Command: c}
}

// request wraps a command as a user's request, whose response is cached.
func (fx *fixture) request(c fsm.Command) fsm.Proposal {
	p := fx.internalProposal(c)
	p.By, p.RequestTimeMS = "alice", fx.state.Meta().TimeMS
	p.Request = fsm.RequestID(fmt.Sprintf("%016x%016x", fx.rng.Uint64(), fx.rng.Uint64()))
	return p
}

func (fx *fixture) tick() fsm.Proposal {
	bits := make([]byte, (nodeCount+7)/8)
	for i := range nodeCount {
		bits[i/8] |= 1 << (i % 8)
	}
	return fx.internalProposal(&fsm.Tick{ElapsedMS: tickMS, Base: fx.incs[0], Bits: bits})
}

// round returns the entries for one step of all sequences. Commands are shuffled so that adjacent spans are not adjacent in
// the log.
func (fx *fixture) round(sequences []sequence, at, batch int) []fsm.Entry {
	var all []fsm.Proposal
	for _, s := range sequences {
		if at < len(s) {
			all = append(all, s[at](fx)...)
		}
	}
	fx.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for i := tickEvery / 2; i < len(all); i += tickEvery {
		all = slices.Insert(all, i, fx.tick())
	}
	var entries []fsm.Entry
	for proposals := range slices.Chunk(all, batch) {
		fx.index++
		entries = append(entries, roundTrip(fx.index, proposals))
	}
	return entries
}

// maxSteps is the length of the longest sequence.
const maxSteps = 5
