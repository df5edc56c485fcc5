package health

import (
	"cmp"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// crashProbationMS is how long a dispatcher must run before health no longer reports its crash loop, unless it makes
// progress or is idle before that.
const crashProbationMS = 30_000

// crashLoop returns a finding if the dispatcher's latest failure is the loss of its node, and it has not recovered since.
func (e *evaluation) crashLoop(row fsm.Dispatcher, progress *session.Progress) (finding, bool) {
	var last fsm.PlacementRecord
	for r := range e.View.History(row.ID) {
		if r.Lost() && r.EndedMS == row.FailedMS {
			last = r
		}
	}
	survived := row.Phase == fsm.Running && (progress.Idle || e.meta.TimeMS-row.PhaseMS >= min(crashProbationMS, e.meta.Policy.HealthyMS))
	if survived || last.EndedAt <= max(e.feed.StatusAt, e.feed.WatermarkAt) {
		return finding{}, false
	}
	return finding{
		severity: failing, reason: fsm.FailedByCrashLoop, detail: fsm.CrashLoopDetail(last.Node, row.Failures), dispatcher: row.ID,
		sinceMS: cmp.Or(last.WallMS, e.wall(last.EndedMS)),
	}, true
}
