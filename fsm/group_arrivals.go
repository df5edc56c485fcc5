package fsm

import (
	"cmp"
	"iter"
	"slices"
	"unicode/utf8"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// This file has the exchange between a group's barrier (group_barrier.go) and its workers: the orders that announce it, and the
// reports with which shards arrive. answerPair has already checked that a report comes from the shard's current owner.

const (
	// MaxArrivalValue is the limit of a shard's value in bytes.
	MaxArrivalValue = 4096
	// MaxArrivalValueAtLevel8 is that limit below level 9.
	MaxArrivalValueAtLevel8 = 256
	// MaxArrivalBytes limits the sum of a barrier's values, which one order and one response carry.
	MaxArrivalBytes = MaxBarrierShards * MaxArrivalValueAtLevel8
	// MaxServerRuns is the limit of [Arrival.ServerRuns] in bytes.
	MaxServerRuns = 4096
)

// Arrival is the value with which a shard has arrived at a barrier. It names the shard itself, because a split may replace that
// while the value is still needed.
type Arrival struct {
	Key        BarrierKey
	Dispatcher DispatcherID
	Epoch      Epoch
	Shard      string
	// Count is the shard's own count, or zero for a named shard.
	Count uint32
	Value string
	// ServerRuns names the runs of the database servers in which the owner has worked. Only the workers interpret it.
	ServerRuns string
}

type arrivalKey struct {
	barrier    BarrierKey
	dispatcher DispatcherID
}

func (a Arrival) key() arrivalKey { return arrivalKey{a.Key, a.Dispatcher} }

func compareArrivalKeys(x, y arrivalKey) int {
	return cmp.Or(compareBarrierKeys(x.barrier, y.barrier), cmp.Compare(x.dispatcher, y.dispatcher))
}

func (a *Arrival) code(c *wire.Coder) {
	a.Key.code(c)
	wire.Uint(c, &a.Dispatcher)
	wire.Uint(c, &a.Epoch)
	wire.Str(c, &a.Shard)
	wire.Uint32(c, &a.Count)
	wire.Str(c, &a.Value)
	wire.Optional(c, func(c *wire.Coder) { wire.Str(c, &a.ServerRuns) })
}

// IsArrivalValue reports whether a shard can arrive with the text, given the limit that applies.
func IsArrivalValue(value string, limit int) bool {
	return len(value) <= limit && utf8.ValidString(value)
}

func (d *data) arrivalValueLimit() int {
	if d.allowsLargeValues() {
		return MaxArrivalValue
	}
	return MaxArrivalValueAtLevel8
}

// HasArrived reports whether the shard's current placement waits at a barrier of its group.
func (d *Dispatcher) HasArrived(key BarrierKey) bool { return d.Waits && d.Position == key.Before() }

// Arrivals yields the values of a barrier that has begun or completed, oldest shard first. It yields nothing for any other barrier,
// or once [KeptArrivals] later ones have ended. Barrier.Arrived tells these cases apart.
func (d *data) Arrivals(b Barrier) iter.Seq[Arrival] {
	return func(yield func(Arrival) bool) {
		if b.Arrived > 0 {
			d.storedArrivals(b.Key)(yield)
		}
	}
}

// storedArrivals includes the values of former owners, until pruneArrivals.
func (d *data) storedArrivals(key BarrierKey) iter.Seq[Arrival] {
	return func(yield func(Arrival) bool) {
		d.arrivals.from(arrivalKey{barrier: key})(func(a Arrival) bool { return a.Key == key && yield(a) })
	}
}

func (s *State) dropArrivals(key BarrierKey) {
	for _, a := range slices.Collect(s.storedArrivals(key)) {
		s.arrivals.drop(&s.hash, a.key())
	}
}

// pruneArrivals deletes the values of former owners, and of shards that were replaced or removed. It returns the number and the size
// of the others.
func (s *State) pruneArrivals(key BarrierKey) (count uint32, bytes int) {
	runBytes := 0
	for _, a := range slices.Collect(s.storedArrivals(key)) {
		if row, exists := s.Dispatcher(a.Dispatcher); exists && !row.Leaving && row.HasArrived(key) {
			count, bytes, runBytes = count+1, bytes+len(a.Value), runBytes+len(a.ServerRuns)
		} else {
			s.arrivals.drop(&s.hash, a.key())
			s.dropLatestReport(s.ReportsOf(key, a.Dispatcher))
		}
	}
	return count, max(bytes, runBytes)
}

// answerShard answers the report of a shard's current placement.
func (d *data) answerShard(group *Changefeed, row Dispatcher, r *checkedReport, value string) Reason {
	switch {
	case !d.hasGroupBarriers():
		return BarrierForget
	case r.What == BarrierReportFound:
		return d.answerFound(group, row, r)
	}
	b, known := d.GroupBarrier(r.Key)
	switch {
	case !known || r.Key.Changefeed != group.ID:
		return BarrierForget
	case b.Status == BarrierEnded:
		return b.finalAnswer()
	case r.What == BarrierReportWritten || d.reportsNamesake(r.What) || (r.What == BarrierReportStoreRestarted && d.comparesServerRuns()):
		return d.answerHolder(row, r.BarrierReport)
	case r.What != BarrierReportWaiting || !IsArrivalValue(value, d.arrivalValueLimit()):
		return Malformed
	case b.Checkpoint && b.Begun():
		return ReportInert
	case row.Phase == Starting:
		return BarrierRetry
	case row.Phase != Running || row.HasArrived(b.Key):
		return ReportInert
	default:
		return ReportCounted
	}
}

func (b *Barrier) finalAnswer() Reason {
	if b.Result == BarrierWritten {
		return BarrierPass
	}
	return BarrierCanceled
}

// reportsNamesake includes the encoding of level 8, which the workers of that release keep sending.
func (d *data) reportsNamesake(what BarrierReportKind) bool {
	return what == BarrierReportNotBegun || (what == BarrierReportAlreadyCommitted && d.letsStoresDecide())
}

// recordShardReport records a report that answerShard has counted.
func (s *State) recordShardReport(group Changefeed, row Dispatcher, r *BarrierReport, value, serverRuns string, x entryContext) {
	if r.What == BarrierReportFound {
		s.openGroupBarrier(group, Barrier{Name: r.Name, OpenedBy: row.ID}, 0, x)
		return
	}
	b, _ := s.Barrier(r.Key)
	if r.What == BarrierReportStoreRestarted {
		s.restartAfterStore(b, x)
		return
	}
	if !s.comparesServerRuns() {
		serverRuns = ""
	}
	if s.reportsNamesake(r.What) {
		// The holder's store says that a forgotten barrier of this name has committed the action. The shards may pass, but no client
		// must take these values for the ones that were committed.
		b.Repeated = true
		s.dropArrivals(b.Key)
	}
	if r.What != BarrierReportWaiting {
		s.completeGroupBarrier(b, x)
		return
	}
	if !b.Begun() { // a held placement has done no work, so the value of its predecessor stands
		t, _ := s.Table(row.Table)
		s.arrivals.put(&s.hash, Arrival{
			Key: b.Key, Dispatcher: row.ID, Epoch: row.Epoch, Shard: t.Name, Count: group.KeysOf(&t).Count, Value: value,
			ServerRuns: serverRuns,
		})
		s.recordReport(&b, row)
	}
	s.noteDelayedMarker(&b, r)
	row.Position, row.Waits = b.Key.Before(), true
	s.setDispatcher(row)
	s.limitArrivals(b, max(len(value), len(serverRuns)), x)
}

// limitArrivals cancels a barrier as soon as its values exceed their limit. It reads them only when their upper bound does.
func (s *State) limitArrivals(b Barrier, added int, x entryContext) {
	if b.Begun() || added == 0 || !s.allowsLargeValues() {
		return
	}
	bytes := int(b.StoredBytes) + added
	if bytes > MaxArrivalBytes {
		_, bytes = s.pruneArrivals(b.Key)
	}
	if bytes > MaxArrivalBytes {
		s.cancelGroupBarrier(b, Cancellation{Code: CancelValuesTooLarge}, x)
		return
	}
	b.StoredBytes = uint32(bytes)
	s.setBarrier(b)
}

// BarrierNotice tells a shard that starts of its group's open barrier. It is zero if there is none.
type BarrierNotice struct {
	Key  BarrierKey
	Name string
	// Action is ActionArrive, ActionFind or ActionHold.
	Action     BarrierAction
	Checkpoint bool
}

func (d *data) noticeOf(group ChangefeedID) BarrierNotice {
	b, open := d.OpenGroupBarrier(group)
	switch {
	case !open || (b.Checkpoint && b.Begun()):
		return BarrierNotice{}
	case b.AsksOnlyLateShards(): // only an order can name them
		return BarrierNotice{}
	case b.Begun():
		return BarrierNotice{Key: b.Key, Name: b.Name, Action: ActionHold}
	case b.Requested():
		return BarrierNotice{Key: b.Key, Name: b.Name, Action: ActionArrive, Checkpoint: b.Checkpoint}
	default:
		return BarrierNotice{Key: b.Key, Name: b.Name, Action: ActionFind}
	}
}

// groupBarrierOrder returns the state of the newest barrier of a worker's group, as one order. Its Action is zero if there is nothing to
// say. The leader adds the arrivals and the owners to a write order when it sends that.
func (d *data) groupBarrierOrder(n *Node) BarrierOrder {
	group, _ := d.groupRow(n.Group)
	b, known := d.GroupBarrier(group.BarrierKey(group.Chain.TS))
	o := BarrierOrder{Key: b.Key, Name: b.Name, Checkpoint: b.Checkpoint}
	switch {
	case !known || n.Supports(&b) == 0:
	case b.Result == BarrierWritten:
		o.Action = ActionPass
	case b.Result == BarrierVoid:
		o.Action = ActionCancel
	case b.Status == BarrierInWriting && b.WriterIncarnation == n.Incarnation:
		o.Action, o.Permission, o.Pairs = ActionWrite, b.Permission, []Pair{{b.Writer, b.WriterEpoch}}
		o.Token, o.Watermark = b.Token, b.Watermark
	case b.AsksOnlyLateShards():
		o.Action, o.Pairs = ActionArrive, b.latePairs()
	case !b.Begun():
		o.Action = d.noticeOf(group.ID).Action
	}
	return o
}
