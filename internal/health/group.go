package health

import "github.com/weir-project/weir/fsm"

// ShardFailure returns the error that has parked a shard, or else its last failure. It returns "" for a healthy shard.
func ShardFailure(view *fsm.View, t fsm.Table, d fsm.Dispatcher) (reason, detail string) {
	if t.IsParked() || d.Failures == 0 {
		return t.Parked.Reason, t.Parked.Detail
	}
	for r := range view.History(d.ID) {
		if r.Operator == 0 {
			reason, detail = r.Reason, fsm.DisplayText(r.Detail)
		}
	}
	return reason, detail
}
