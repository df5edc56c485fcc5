package fsm

import (
	"cmp"
	"iter"
	"slices"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A barrier in a stream has a marker in each shard's log, and a shard finds that marker whenever it reads that part of the log: after a
// restart, after a failover of its store, or as a new shard that starts at the beginning. It must pass the marker if the barrier has
// completed, because the other shards will never come back to it, and must not pass it otherwise. What proves completion depends on the group:
//
//   - If the barrier has had an action, the proof is that action's commit. The worker asks the store, and reports the marker only if
//     the commit is missing. The state's record of a completion is then outdated, and the shards meet again. A worker that lacks the
//     action cannot ask, so it is refused. It then gives the shard up, and the scheduler prefers a worker with the action.
//   - Without an action, no store knows of the barrier. The state therefore keeps its name for as long as the group exists.

// Marker is the name of a barrier in a stream that has completed without an action, and whose record has been evicted.
type Marker struct {
	Group ChangefeedID
	Name  string
}

func (m Marker) key() Marker { return m }

func compareMarkers(x, y Marker) int {
	return cmp.Or(cmp.Compare(x.Group, y.Group), cmp.Compare(x.Name, y.Name))
}

func (m *Marker) code(c *wire.Coder) {
	wire.Uint(c, &m.Group)
	wire.Str(c, &m.Name)
}

// answerFound answers a shard that has found a barrier in its stream. A shard cannot continue past such a barrier, so it may open it
// again after a cancellation. It must not do that to a client's, at which it has merely been late.
//
// If the store lacks the action's commit, the report has the key of the newest barrier that the worker knows. That dates the claim, so a
// delayed report cannot reopen the barrier that it has brought about.
func (d *data) answerFound(group *Changefeed, finder Dispatcher, r *checkedReport) Reason {
	if len(r.Pairs) != 1 || CheckBarrierName(r.Name) != nil {
		return Malformed
	}
	b, known := d.stoppingBarrierNamed(group, r.Name)
	_, hasPassed := d.markers.get(Marker{group.ID, r.Name})
	provenByStore := d.letsStoresDecide() && b.Result == BarrierWritten && b.Begun()
	contradictsStore := provenByStore && r.Key.Valid()
	worker, _ := d.NodeOf(finder.Incarnation)
	cannotAskStore := group.HasAction && worker.Barriers != BarriersAct && !r.Key.Valid()
	switch {
	case known && b.Status != BarrierEnded:
		return ReportInert
	case hasPassed && !known:
		return BarrierPass
	case provenByStore && cannotAskStore && !b.Requested():
		return BarrierUnwritten
	case contradictsStore && compareBarrierKeys(r.Key, b.Key) < 0:
		return ReportInert
	case known && !contradictsStore && (b.Result == BarrierWritten || b.Requested()):
		return b.finalAnswer()
	case group.Status != ChangefeedRunning || !d.BarrierObstacle(group).OK():
		return EarlierEventOpen
	default:
		return ReportCounted
	}
}

// MarkerTurnMS is how long after a client's barrier only a marker that it has delayed may open one. A worker repeats its report each second.
const MarkerTurnMS = 1_500

// noteDelayedMarker reserves the next turn for a marker at which an arriving shard stands. That shard cannot continue, and a client that
// requests one barrier after another is quicker than its worker. The interval's checkpoints leave a gap instead.
func (s *State) noteDelayedMarker(b *Barrier, arrival *BarrierReport) {
	isClients := b.Requested() && !b.OfInterval()
	if isNews := arrival.Name != "" && !b.DelaysMarker; isNews && isClients && s.givesMarkersATurn() {
		b.DelaysMarker = true
		s.setBarrier(*b)
	}
}

// BarrierInTheWay returns the barrier that keeps a request or the interval from opening another. That is the open one, or the last if
// it is a marker's turn.
func (d *data) BarrierInTheWay(group *Changefeed) (Barrier, bool) {
	b, found := d.GroupBarrier(group.BarrierKey(group.Chain.TS))
	isMarkersTurn := b.DelaysMarker && d.meta.TimeMS < b.EndedMS+MarkerTurnMS
	return b, found && (b.Status != BarrierEnded || isMarkersTurn)
}

// stoppingBarrierNamed ignores checkpoints. The shards have not met at one, so its name says nothing about a marker.
func (d *data) stoppingBarrierNamed(group *Changefeed, name string) (Barrier, bool) {
	for b := range d.GroupBarriers(group) {
		if b.Name == name && b.StopsShards() {
			return b, true
		}
	}
	return Barrier{}, false
}

// evictGroupBarrier deletes the record of an ended barrier.
func (s *State) evictGroupBarrier(key BarrierKey) {
	b, _ := s.endedBarriers.drop(&s.hash, key)
	s.deleteRecord(key)
	if hasNoOtherProof := b.Result == BarrierWritten && !b.Requested() && !b.Begun(); hasNoOtherProof && s.letsStoresDecide() {
		s.markers.put(&s.hash, Marker{key.Changefeed, b.Name})
	}
}

func (d *data) markersOf(group ChangefeedID) iter.Seq[Marker] {
	return func(yield func(Marker) bool) {
		d.markers.from(Marker{Group: group})(func(m Marker) bool { return m.Group == group && yield(m) })
	}
}

func (s *State) forgetMarkers(group ChangefeedID) {
	for _, m := range slices.Collect(s.markersOf(group)) {
		s.markers.drop(&s.hash, m)
	}
}
