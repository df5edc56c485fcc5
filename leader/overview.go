package leader

import (
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Overview describes the leader's work in progress, for diagnostics. Each list has at most overviewLimit entries.
type Overview struct {
	Term       uint64
	Watermarks []WatermarkInfo
	Barriers   []BarrierInfo
	Drains     []DrainInfo
	Stuck      []StuckInfo
}

// WatermarkInfo describes a changefeed's watermark and what holds it back.
type WatermarkInfo struct {
	Changefeed string
	ID         fsm.ChangefeedID
	Watermark  fsm.Position
	Holder     Holder
	// For is how long Holder has been the holder, at any position.
	For time.Duration
	// Still is how long the watermark has been stalled: the time since this leader last saw it advance.
	Still time.Duration
	// Incomplete is the part of that time in which some shard of a group has always lacked a number.
	Incomplete time.Duration
}

// BarrierInfo describes the progress of an open barrier.
type BarrierInfo struct {
	Barrier fsm.Barrier
	// Members counts the barrier's dispatchers, Behind those that have not reached it, and Unpassed those that have not
	// passed it. Missing is a sample of the dispatchers that it is waiting for.
	Members, Behind, Unpassed int
	Missing                   []fsm.DispatcherID
	// OpenMS is how long it has been open, in state-machine time.
	OpenMS uint64
}

// DrainInfo describes the progress of a drain.
type DrainInfo struct {
	Node        fsm.NodeName
	Incarnation fsm.Incarnation
	// From is the node's placement count when the drain began. Left counts its current and incoming placements.
	From, Left uint64
	// Told is the dispatcher count in the node's latest heartbeat.
	Told uint64
	// Done is true once the state has no placements on the node and its current incarnation has confirmed that.
	Done bool
	// Stays is true if no other node can take work, so the dispatchers keep running where they are.
	Stays bool
}

// StuckInfo is an operator past its deadline and what it waits for.
type StuckInfo struct {
	Operator fsm.Operator
	// WaitsFor is the placement that must stop or start; zero for none.
	WaitsFor fsm.Dispatcher
	Node     fsm.NodeName
	// StuckMS is how long it has been past its deadline, in state-machine time.
	StuckMS uint64
}

const (
	overviewLimit = 1_000
	missingShown  = 16
)

// Overview returns the leader's work in progress, or false if this server is not the leader.
func (l *Leader) Overview() (Overview, bool) {
	r := l.current()
	if r == nil {
		return Overview{}, false
	}
	view := r.fresh()
	o := Overview{Term: r.term, Watermarks: r.watermarks(view), Drains: r.drainInfos(view), Stuck: stuckInfos(view)}
	for feed := range view.Changefeeds() {
		for b := range view.Barriers(feed.ID) {
			if len(o.Barriers) < overviewLimit {
				o.Barriers = append(o.Barriers, barrierInfo(view, b))
			}
		}
	}
	return o, true
}

// Watermarks returns Overview.Watermarks, or nil if this server is not the leader.
func (l *Leader) Watermarks() []WatermarkInfo {
	r := l.current()
	if r == nil {
		return nil
	}
	return r.watermarks(r.recentOrFresh())
}

func (r *leaderTerm) watermarks(view *fsm.View) (out []WatermarkInfo) {
	for feed := range view.Changefeeds() {
		if w, ok := r.watermark(feed); ok && len(out) < overviewLimit {
			out = append(out, w)
		}
	}
	return out
}

// Watermark describes one changefeed's watermark. It returns false if the holder is unknown or this server is not the
// leader.
func (l *Leader) Watermark(id fsm.ChangefeedID) (WatermarkInfo, bool) {
	r := l.current()
	if r == nil {
		return WatermarkInfo{}, false
	}
	feed, ok := r.recentOrFresh().ChangefeedByID(id)
	if !ok {
		return WatermarkInfo{}, false
	}
	return r.watermark(feed)
}

func (r *leaderTerm) watermark(feed fsm.Changefeed) (WatermarkInfo, bool) {
	h, ok := r.heldBy(feed.ID)
	if !ok {
		return WatermarkInfo{}, false
	}
	now := r.cfg.Clock.Now()
	return WatermarkInfo{
		Changefeed: feed.Name, ID: feed.ID, Watermark: feed.Watermark, Holder: h.Holder,
		For: clock.MaxElapsed(h.since, now), Still: clock.MaxElapsed(h.advancedAt, now), Incomplete: clock.MaxElapsed(h.completeAt, now),
	}, true
}

func barrierInfo(view *fsm.View, b fsm.Barrier) BarrierInfo {
	i := BarrierInfo{Barrier: b, OpenMS: view.Meta().TimeMS - b.OpenedMS}
	i.Members, i.Behind, i.Unpassed = view.BarrierProgress(b.Key)
	if waits := (b.Status == fsm.BarrierCollecting && i.Behind > 0) || (b.Status == fsm.BarrierPassing && i.Unpassed > 0); !waits {
		return i
	}
	for row := range view.BarrierMissing(b) {
		if len(i.Missing) == missingShown {
			break
		}
		i.Missing = append(i.Missing, row.ID)
	}
	return i
}

func (r *leaderTerm) drainInfos(view *fsm.View) (out []DrainInfo) {
	available := make(map[string]bool) // by group, or under "" for changefeeds
	for n := range view.Nodes() {
		if n.Status == fsm.NodeStatusLive && !n.Draining {
			available[n.Group] = true
		}
	}
	for n := range view.Nodes() {
		if !n.Draining || len(out) == overviewLimit {
			continue
		}
		d := DrainInfo{
			Node: n.Name, Incarnation: n.Incarnation, From: uint64(n.DrainFrom), Left: view.DrainLeft(n), Done: n.DrainedAt != 0,
			Stays: !available[n.Group],
		}
		if c := r.peer(n.Incarnation); c != nil {
			_, reported := c.drainState()
			d.Told = uint64(reported)
		}
		out = append(out, d)
	}
	return out
}

func stuckInfos(view *fsm.View) (out []StuckInfo) {
	budget := overviewScanLimit
	for op := range view.Operators() {
		if budget == 0 || len(out) == overviewLimit {
			break
		}
		budget--
		if op.StuckAt == 0 {
			continue
		}
		s := StuckInfo{Operator: op, StuckMS: view.Meta().TimeMS - op.DeadlineMS}
		if row, waits := view.WaitsFor(op); waits {
			s.WaitsFor = row
			if n, ok := view.NodeOf(row.Incarnation); ok && row.Phase != fsm.Absent {
				s.Node = n.Name
			}
		}
		out = append(out, s)
	}
	return out
}

// overviewScanLimit limits the operators scanned for stuck ones, oldest first.
const overviewScanLimit = 1 << 14
