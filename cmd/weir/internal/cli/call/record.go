package call

import "github.com/weir-project/weir/cmd/weir/internal/show"

// PrintRecord lists the reports that a barrier has counted, and says where that list ends. The record may be nil.
func (x *Call) PrintRecord(record *show.BarrierRecord, ofGroup bool) error {
	if record == nil {
		return nil
	}
	if record.Incomplete != "" {
		defer x.Note("weir: %s", record.Incomplete)
	}
	if len(record.Reports) == 0 {
		return nil
	}
	return x.TableBelow(record.Grid(ofGroup))
}
