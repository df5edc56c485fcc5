package show

import (
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
)

// BarrierRecord lists the reports that a barrier has counted. Its fields are those of weir.v1.BarrierRecord.
type BarrierRecord struct {
	Reports    []CountedReport `json:"reports"`
	Incomplete string          `json:"incomplete,omitempty"`
}

// CountedReport is an owner's report that it has reached a barrier.
type CountedReport struct {
	Dispatcher uint64 `json:"dispatcher"`
	Table      string `json:"table"`
	Node       string `json:"node"`
	Token      string `json:"token"`
	At         uint64 `json:"at"`
	DroppedAt  uint64 `json:"dropped_at,omitempty"`
}

// barrierRecordRow converts an API record, which may be nil.
func barrierRecordRow(record *weirv1.BarrierRecord, formatToken func(uint64) string) *BarrierRecord {
	if record == nil {
		return nil
	}
	row := &BarrierRecord{Reports: []CountedReport{}, Incomplete: record.GetIncomplete()}
	for _, r := range record.GetReports() {
		row.Reports = append(row.Reports, CountedReport{r.GetDispatcher(), r.GetTable(), r.GetNode(), formatToken(r.GetToken()), r.GetAt(), r.GetDroppedAt()})
	}
	return row
}

// Grid has a row for each report.
func (b *BarrierRecord) Grid(ofGroup bool) *Grid {
	g := NewGrid("DISPATCHER", "TABLE", "NODE", "EPOCH", "REPORTED", "RESULT")
	if ofGroup {
		g = NewGrid("SHARD", "WORKER", "TOKEN", "ARRIVED", "RESULT")
	}
	for _, r := range b.Reports {
		result := "counted"
		if r.DroppedAt != 0 {
			result = "dropped at " + Entry(r.DroppedAt)
		}
		switch {
		case ofGroup:
			g.Add(r.Table, r.Node, r.Token, Entry(r.At), result)
		case r.Table == "":
			g.Add(strconv.FormatUint(r.Dispatcher, 10), TableLabel(TriggerTable), r.Node, r.Token, Entry(r.At), result)
		default:
			g.Add(strconv.FormatUint(r.Dispatcher, 10), r.Table, r.Node, r.Token, Entry(r.At), result)
		}
	}
	return g
}
