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
type step func(w *world) []fsm.Proposal

// sequence is a series of steps on one dispatcher or table.
type sequence []step

// wave generates sequences to interleave. Most dispatchers move; some have their move canceled or crash, and are added
// again. One table is replaced by another with as many spans.
func (w *world) wave() []sequence {
	dropped := w.rng.IntN(len(w.tables))
	sequences := []sequence{w.replaceTable(&w.tables[dropped])}
	taken := map[place]bool{}
	for range waveSize {
		p := w.places[w.rng.IntN(len(w.places))]
		if p.table == dropped || taken[p] {
			continue
		}
		taken[p] = true
		id := w.tables[p.table].dispatchers[p.span]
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
		one(func(w *world) fsm.Proposal { return w.policy(w.move(id)) }),
		stopped(id), running(id),
	}
}

func canceledMove(id fsm.DispatcherID) sequence {
	return sequence{
		one(func(w *world) fsm.Proposal { return w.request(w.move(id)) }),
		one(func(w *world) fsm.Proposal {
			row, _ := w.state.Dispatcher(id)
			return w.request(&fsm.CancelOperator{Op: row.Slot})
		}),
		stopped(id), added(id), running(id),
	}
}

func crash(id fsm.DispatcherID) sequence { return sequence{stopped(id), added(id), running(id)} }

func (w *world) replaceTable(t *table) sequence {
	return sequence{
		one(func(w *world) fsm.Proposal {
			return w.request(&fsm.DropTables{Changefeed: feedName, Tables: []fsm.TableRef{{Schema: schemaName, Name: t.name}}})
		}),
		each(t, stopped),
		one(func(w *world) fsm.Proposal {
			t.name, t.keys = w.newName(), w.newKeys(len(t.keys))
			return w.request(&fsm.AddTables{Changefeed: feedName, Start: fsm.At(1), Tables: []fsm.TableSpec{t.spec()}})
		}),
		func(w *world) []fsm.Proposal {
			w.loadDispatchers(t)
			return each(t, added)(w)
		},
		each(t, running),
	}
}

func one(f func(*world) fsm.Proposal) step {
	return func(w *world) []fsm.Proposal { return []fsm.Proposal{f(w)} }
}

func each(t *table, f func(fsm.DispatcherID) step) step {
	return func(w *world) []fsm.Proposal {
		var all []fsm.Proposal
		for _, id := range t.dispatchers {
			all = append(all, f(id)(w)...)
		}
		return all
	}
}

func stopped(id fsm.DispatcherID) step {
	return one(func(w *world) fsm.Proposal { return w.policy(w.report(id, fsm.ReportStopped)) })
}

func running(id fsm.DispatcherID) step {
	return one(func(w *world) fsm.Proposal { return w.policy(w.report(id, fsm.ReportRunning)) })
}

func added(id fsm.DispatcherID) step {
	return one(func(w *world) fsm.Proposal { return w.policy(w.add(id)) })
}

// move moves a dispatcher to a random other node.
func (w *world) move(id fsm.DispatcherID) fsm.Command {
	row, _ := w.state.Dispatcher(id)
	from := slices.Index(w.incs, row.Incarnation)
	to := (from + 1 + w.rng.IntN(nodeCount-1)) % nodeCount
	return &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: id, From: w.nodes[from], To: w.nodes[to]}
}

// policy wraps a command as the scheduler's proposal. request wraps it as a user's, whose response is cached.
func (w *world) policy(c fsm.Command) fsm.Proposal {
	return fsm.Proposal{Term: term, WallMS: int64(w.index), By: "scheduler", Command: c}
}

func (w *world) request(c fsm.Command) fsm.Proposal {
	p := w.policy(c)
	p.By, p.RequestTimeMS = "alice", w.state.Meta().TimeMS
	p.Request = fsm.RequestID(fmt.Sprintf("%016x%016x", w.rng.Uint64(), w.rng.Uint64()))
	return p
}

func (w *world) tick() fsm.Proposal {
	bits := make([]byte, (nodeCount+7)/8)
	for i := range nodeCount {
		bits[i/8] |= 1 << (i % 8)
	}
	return w.policy(&fsm.Tick{ElapsedMS: tickMS, Base: w.incs[0], Bits: bits})
}

// round returns the entries for one step of all sequences. Commands are shuffled so that adjacent spans are not adjacent in
// the log.
func (w *world) round(sequences []sequence, at, batch int) []fsm.Entry {
	var all []fsm.Proposal
	for _, s := range sequences {
		if at < len(s) {
			all = append(all, s[at](w)...)
		}
	}
	w.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for i := tickEvery / 2; i < len(all); i += tickEvery {
		all = slices.Insert(all, i, w.tick())
	}
	var entries []fsm.Entry
	for proposals := range slices.Chunk(all, batch) {
		w.index++
		entries = append(entries, roundTrip(w.index, proposals))
	}
	return entries
}

// maxSteps is the length of the longest sequence.
const maxSteps = 5
