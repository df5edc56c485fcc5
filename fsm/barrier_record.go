package fsm

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/weir-project/weir/fsm/internal/tree"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// A barrier advances by the positions of its participants, which do not say whose reports have moved them. So that people can see that
// only current owners count, each barrier also has a record of the reports that it has counted. No decision reads it.
//
// A change of owner drops a report, in a way that differs by kind:
//
//   - A shard's arrival ends with its placement, unless the action has begun.
//   - A changefeed's dispatcher keeps its position. The report stands until a successor's replaces it.

const (
	// MaxCountedReports is the number of participants after which a barrier's record ends.
	MaxCountedReports = MaxBarrierShards
	// KeptReportsEach is the number of one participant's reports that a record has. It bounds that of a barrier that is stuck.
	KeptReportsEach = 4
	// KeptReportRecords is the number of ended barriers of a changefeed or a group that keep their records, as long as those have no more
	// than keptReports in all. Sync points and the interval's checkpoints count apart, or they would push out the others.
	KeptReportRecords = 16
	keptReports       = 2 * MaxCountedReports
)

// CountedReport is an owner's report that it has reached a barrier.
type CountedReport struct {
	Key        BarrierKey
	Dispatcher DispatcherID
	Epoch      Epoch
	Node       NodeName
	// Table is the name of the shard or the table, and empty for a trigger.
	Table string
	// At is the log index of the report. DroppedAt is the one from which it no longer counted, or zero.
	At, DroppedAt uint64
}

type reportKey struct {
	arrivalKey

	epoch Epoch
}

func (r CountedReport) key() reportKey { return reportKey{arrivalKey{r.Key, r.Dispatcher}, r.Epoch} }

func compareReportKeys(x, y reportKey) int {
	return cmp.Or(compareArrivalKeys(x.arrivalKey, y.arrivalKey), cmp.Compare(x.epoch, y.epoch))
}

func (r *CountedReport) code(c *wire.Coder) {
	r.Key.code(c)
	wire.Uint(c, &r.Dispatcher)
	wire.Uint(c, &r.Epoch)
	wire.Str(c, &r.Node)
	wire.Str(c, &r.Table)
	c.Uint64(&r.At)
	c.Uint64(&r.DroppedAt)
}

// ReportRecord says what the state knows of a barrier's reports. It is zero for a barrier that was opened below [Level9].
type ReportRecord struct {
	Started bool
	// Truncated means that more than [MaxCountedReports] participants have reported.
	Truncated bool
	// Size is the number of reports that the record had when the barrier ended.
	Size uint32
	// WriterNode is the node of Barrier.WriterIncarnation, which the state forgets when that node registers again.
	WriterNode NodeName
}

func (r *ReportRecord) code(c *wire.Coder) {
	c.Bool(&r.Started)
	c.Bool(&r.Truncated)
	wire.Uint32(c, &r.Size)
	wire.Str(c, &r.WriterNode)
}

// CountedReports yields a barrier's record by dispatcher, and the reports of each in order.
func (d *data) CountedReports(key BarrierKey) iter.Seq[CountedReport] {
	return func(yield func(CountedReport) bool) {
		d.countedReports.from(reportKey{barrier: key})(func(r CountedReport) bool { return r.Key == key && yield(r) })
	}
}

// ReportsOf returns the reports of one participant.
func (d *data) ReportsOf(key BarrierKey, id DispatcherID) (reports []CountedReport) {
	for r := range d.countedReports.from(reportKey{barrier: key, dispatcher: id}) {
		if r.Key != key || r.Dispatcher != id {
			break
		}
		reports = append(reports, r)
	}
	return reports
}

// recordReport is called before the dispatcher's position moves to the barrier. It updates b if it stores that.
func (s *State) recordReport(b *Barrier, row Dispatcher) {
	if !b.Record.Started || b.Status != BarrierCollecting {
		return
	}
	earlier := s.ReportsOf(b.Key, row.ID)
	if len(earlier) == 0 && s.tallies.get(b.Key).blocked >= MaxCountedReports {
		if !b.Record.Truncated {
			b.Record.Truncated = true
			s.setBarrier(*b)
		}
		return
	}
	s.dropLatestReport(earlier)
	if len(earlier) == KeptReportsEach {
		s.countedReports.drop(&s.hash, earlier[0].key())
	}
	n, _ := s.NodeOf(row.Incarnation)
	r := CountedReport{Key: b.Key, Dispatcher: row.ID, Epoch: row.Epoch, Node: n.Name, At: s.meta.Index}
	if t, _ := s.Table(row.Table); !t.Trigger {
		r.Table, _ = tree.Get(&s.tableNames, t.ID)
	}
	s.countedReports.put(&s.hash, r)
}

func (s *State) dropLatestReport(reports []CountedReport) {
	if len(reports) == 0 {
		return
	}
	if r := reports[len(reports)-1]; r.DroppedAt == 0 {
		r.DroppedAt = s.meta.Index
		s.countedReports.put(&s.hash, r)
	}
}

// dropArrivalOf is called when a placement ends.
func (s *State) dropArrivalOf(row Dispatcher) {
	if !row.Waits {
		return
	}
	if b, open := s.OpenGroupBarrier(ChangefeedID(s.feedOf(row))); open && !b.Begun() {
		s.dropLatestReport(s.ReportsOf(b.Key, row.ID))
	}
}

// closeRecord is called for a barrier that ends, before that is stored.
func (d *data) closeRecord(b *Barrier) {
	for range d.CountedReports(b.Key) {
		b.Record.Size++
	}
}

func (s *State) deleteRecord(key BarrierKey) {
	for _, r := range slices.Collect(s.CountedReports(key)) {
		s.countedReports.drop(&s.hash, r.key())
	}
}

// trimRecords deletes the oldest records of a changefeed or a group. It does not look beyond an open barrier, of which there can be thousands.
func (s *State) trimRecords(feed ChangefeedID) {
	var ended []Barrier
	for next := (reportKey{barrier: BarrierKey{Changefeed: feed}}); ; next.dispatcher = math.MaxUint64 {
		next, _, _ = tree.Ceiling(&s.countedReports.tree, next)
		b, hasEnded := s.endedBarriers.get(next.barrier)
		if !hasEnded || b.Key.Changefeed != feed {
			break
		}
		ended = append(ended, b)
	}
	slices.SortStableFunc(ended, func(a, b Barrier) int { return cmp.Compare(a.EndedAt, b.EndedAt) })
	var requested, periodic struct{ records, reports uint32 }
	for _, b := range slices.Backward(ended) {
		sum := &requested
		if b.OfInterval() || b.Key.At.Stage == StageSyncPoint {
			sum = &periodic
		}
		sum.records, sum.reports = sum.records+1, sum.reports+b.Record.Size
		if isNewest := sum.records == 1; !isNewest && (sum.records > KeptReportRecords || sum.reports > keptReports) {
			s.deleteRecord(b.Key)
		}
	}
}

// checkRecords verifies that no record outlives its barrier.
func (d *data) checkRecords() error {
	for r := range d.countedReports.all() {
		_, isOpen := d.barriers.get(r.Key)
		if _, hasEnded := d.endedBarriers.get(r.Key); !isOpen && !hasEnded {
			return violated("a report belongs to a barrier", "dispatcher %d has one for %s", r.Dispatcher, r.Key)
		}
	}
	return nil
}
