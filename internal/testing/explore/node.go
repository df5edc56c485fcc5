package explore

import (
	"cmp"
	"slices"
)

// localPhase is the phase of a placement on its node.
type localPhase uint8

const (
	unseen   localPhase = iota // no order received, or the placement was forgotten
	building                   // executing a start order
	running
	stopped // reported until acknowledged
	failed  // the start failed
)

// writes reports whether the placement may write.
func (l localPhase) writes() bool { return l == building || l == running }

// ended reports whether the node has a final report to send.
func (l localPhase) ended() bool { return l == stopped || l == failed }

// barrierPhase is a placement's progress through a barrier.
type barrierPhase uint8

const (
	waits  barrierPhase = iota // waiting for an order, or not at a barrier
	writes                     // executing the write order
	wrote                      // written; reported until acknowledged
	unsure                     // the outcome of the write is unknown
	passes                     // passed; reported until acknowledged
)

// mark is a log position relative to one node. Real log indexes grow without bound, so the model keeps only their order. Mark 0
// is the position of the latest order that the node has executed, and later positions are numbered consecutively. The node
// ignores orders from before mark 0.
type mark uint8

// open marks the end of an interval that has not ended.
const open mark = 255

// record is the state of one placement on a node, including the messages about it that may be in flight.
type record struct {
	// row is the dispatcher's rank while the placement is current in the state machine, -1 afterwards.
	row   int8
	cells cells
	phase localPhase
	// ran is set once the placement has run; its running report may arrive at any later time.
	ran bool
	// reported is the phase in a final report that is still in flight after the node forgot the placement.
	reported localPhase
	// from and at are the starting and current track indexes. hasPosition is set if the stop report includes the position.
	from, at    uint8
	hasPosition bool
	// barrier is the progress through the barrier at the current position. write and pass are the barriers (index + 1) for
	// which a write or pass order may be in flight.
	barrier     barrierPhase
	write, pass uint8
	shard       shardRecord
	// Start orders were issued in [starts, startsEnd) and stop orders in [stops, stopsEnd). ended is the first mark at which
	// the placement was no longer current.
	starts, startsEnd, stops, stopsEnd, ended mark
}

// maxRecords bounds the placements tracked per node.
const maxRecords = 5

// expiryState tracks whether an expiry is in flight, and whether it still expects the latest tick.
type expiryState uint8

const (
	notProposed expiryState = iota
	proposedFresh
	proposedStale
)

// node models the latest process with a node's name, and the writes that its predecessors may still make.
type node struct {
	// registered is set while the node has an incarnation that has not ended.
	registered bool
	// fenced is set once the lease is permanently lost. The node runs nothing and ignores orders; its reports may still
	// arrive.
	fenced bool
	// paused is set while the lease has lapsed and an ack could reopen it. Both fields are used only with World.Leases.
	paused bool
	expiry expiryState
	// late holds the cells that earlier, paused incarnations would resume writing if they received an ack.
	late cells
	// zombie holds the cells that earlier incarnations are still writing.
	zombie cells
	// sent holds the cells where an exited process's writes may still take effect.
	sent cells
	// old holds the cells that processes of earlier generations may write until their leases lapse.
	old     cells
	count   uint8
	records [maxRecords]record
}

// latest is the newest mark in use.
func (n *node) latest() mark {
	top := mark(0)
	for i := range n.count {
		r := &n.records[i]
		for _, m := range [...]mark{r.starts, r.startsEnd, r.stops, r.stopsEnd, r.ended} {
			if m != open {
				top = max(top, m)
			}
		}
	}
	return top
}

// add appends a record. It returns false if the node has maxRecords.
func (n *node) add(r record) bool {
	if n.count == maxRecords {
		return false
	}
	n.records[n.count] = r
	n.count++
	return true
}

func (n *node) drop(i uint8) {
	n.count--
	n.records[i] = n.records[n.count]
	n.records[n.count] = record{}
}

// past counts the records of placements that are not current any more.
func (n *node) past() int {
	past := 0
	for i := range n.count {
		if n.records[i].row < 0 {
			past++
		}
	}
	return past
}

// mayStart and mayStop report whether such an order can still arrive and be executed.
func (r *record) mayStart() bool { return r.starts < r.startsEnd }
func (r *record) mayStop() bool  { return r.stops < r.stopsEnd }

// execute records the execution of an order at mark m by rebasing all marks on m, which invalidates older orders.
func (n *node) execute(m mark) {
	for i := range n.count {
		r := &n.records[i]
		for _, p := range [...]*mark{&r.starts, &r.startsEnd, &r.stops, &r.stopsEnd, &r.ended} {
			switch {
			case *p == open:
			case *p > m:
				*p -= m
			default:
				*p = 0
			}
		}
	}
}

// normalize puts the node in canonical form: irrelevant state is cleared, marks are consecutive and records are sorted.
func (n *node) normalize(rules *NodeRules) {
	if !n.registered {
		*n = node{zombie: n.zombie, late: n.late, sent: n.sent, old: n.old}
		return
	}
	for i := uint8(0); i < n.count; {
		r := &n.records[i]
		n.clear(r, rules)
		if r.row < 0 && r.phase == unseen && !r.mayStart() && !r.mayStop() {
			n.drop(i)
			continue
		}
		i++
	}
	n.renumber()
	slices.SortFunc(n.records[:n.count], compareRecords)
}

// clear zeroes the fields that cannot affect future behavior. These include orders that the node would ignore, and orders
// for a placement that it has already seen, unless NodeRules lets it forget that.
func (n *node) clear(r *record, rules *NodeRules) {
	if r.phase != unseen && !rules.ForgetsMark && !rules.ForgetsOnReport || n.fenced {
		r.starts, r.startsEnd, r.stops, r.stopsEnd = 0, 0, 0, 0
	}
	if !r.mayStart() {
		r.starts, r.startsEnd = 0, 0
	}
	if !r.mayStop() {
		r.stops, r.stopsEnd = 0, 0
	}
	if r.row >= 0 {
		r.ended = open
	} else {
		*r = record{
			row: -1, cells: r.cells, phase: r.phase, starts: r.starts, startsEnd: r.startsEnd, stops: r.stops, stopsEnd: r.stopsEnd,
			ended: r.ended,
		}
	}
	if n.fenced && r.row < 0 {
		*r = record{row: -1}
	}
	if r.phase.ended() || n.fenced {
		r.write, r.pass, r.shard.waitsAt = 0, 0, 0
	}
}

// renumber closes the gaps between marks, so that two nodes whose marks are in the same order have the same encoding. Only the
// marks that can be passed to execute matter. The end of an interval is rounded up to the next such mark, which does not change the
// orders that fall within the interval.
func (n *node) renumber() {
	var marks [3 * maxRecords]mark
	used := 0
	for i := range n.count {
		r := &n.records[i]
		for _, m := range [...]mark{r.starts, r.stops, r.ended} {
			if m != 0 && m != open && !slices.Contains(marks[:used], m) {
				marks[used] = m
				used++
			}
		}
	}
	known := marks[:used]
	slices.Sort(known)
	for i := range n.count {
		r := &n.records[i]
		for _, p := range [...]*mark{&r.starts, &r.stops, &r.ended} {
			if *p != 0 && *p != open {
				*p = mark(below(known, *p) + 1)
			}
		}
		for _, p := range [...]*mark{&r.startsEnd, &r.stopsEnd} {
			if *p != 0 && *p != open {
				*p = mark(below(known, *p) + 1)
			}
		}
	}
}

// below counts the marks in known, which is sorted, that are less than m.
func below(known []mark, m mark) int {
	for i, s := range known {
		if s >= m {
			return i
		}
	}
	return len(known)
}

func compareRecords(x, y record) int {
	return cmp.Or(
		cmp.Compare(x.row, y.row), cmp.Compare(x.cells, y.cells), cmp.Compare(x.phase, y.phase), cmp.Compare(x.at, y.at),
		cmp.Compare(x.from, y.from), cmp.Compare(x.barrier, y.barrier), cmp.Compare(x.write, y.write), cmp.Compare(x.pass, y.pass),
		cmp.Compare(b2i(x.hasPosition), b2i(y.hasPosition)), cmp.Compare(b2i(x.ran), b2i(y.ran)), cmp.Compare(x.reported, y.reported),
		cmp.Compare(x.starts, y.starts), cmp.Compare(x.startsEnd, y.startsEnd),
		cmp.Compare(x.stops, y.stops), cmp.Compare(x.stopsEnd, y.stopsEnd), cmp.Compare(x.ended, y.ended),
	)
}

// encode appends the node's encoding to c.
func (n *node) encode(c []byte) []byte {
	c = append(c, b2i(n.registered)|b2i(n.fenced)<<1|b2i(n.paused)<<2|byte(n.expiry)<<3|n.count<<5,
		byte(n.zombie), byte(n.late), byte(n.sent), byte(n.old))
	for i := range n.count {
		r := &n.records[i]
		c = append(c, byte(r.row), byte(r.cells), byte(r.cells>>8),
			byte(r.phase)|b2i(r.ran)<<3|byte(r.reported)<<4|b2i(r.hasPosition)<<7, r.from|r.at<<4,
			byte(r.barrier)|r.write<<4, r.pass,
			byte(r.starts), byte(r.startsEnd), byte(r.stops), byte(r.stopsEnd), byte(r.ended))
	}
	return c
}
