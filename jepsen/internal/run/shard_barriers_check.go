package run

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// checkBarriers leaves out the availability checker, because barriers stop the shards on purpose. Its only bound on time is that of
// [checker.ShardProgress], so the verdict also holds on a busy machine.
func (u *shardSetup) checkBarriers(_ context.Context, dir string, s *Summary) error {
	e, evidenceErr := u.readEvidence(dir)
	setting, settingErr := ReadSetting(dir)
	records, faultsErr := jsonfile.ReadLines[fault.Record](filepath.Join(dir, "faults.jsonl"))
	var windows []checker.Window
	var b barrierEvidence
	var d deliveries
	err := errors.Join(
		evidenceErr, settingErr, faultsErr, jsonfile.Read(filepath.Join(dir, windowsFile), &windows),
		jsonfile.Read(filepath.Join(dir, barriersFile), &b), jsonfile.Read(filepath.Join(dir, deliveriesFile), &d),
	)
	if err != nil {
		return err
	}
	checkSameClock(s, setting, e.agents)
	watermark := checker.GroupWatermark(b.Watermarks)
	s.add(
		checker.Checkpoints(u.keys, b.Checkpoints, e.writes), checker.Publications(b.Checkpoints, b.Outcomes), watermark, d.check(),
		checker.Owners(e.leased(), nil), checker.SinkOrder("PostgreSQL", e.writes), checker.ShardEvidence(e.agents, e.writes),
		checker.ShardProgress(u.keyNames(), e.writes, windows, shardStallBound+longestOutage(records)),
		checker.FaultEffects(u.faultEffects(records), e.agents, setting.Lives, shardLease),
	)
	minutes := float64(max(1, int(setting.Seconds/60)))
	s.count("advances of the watermark", float64(watermark.Figures[checker.Advances]), 3*minutes)
	b.count(s, minutes)
	countActions(s, e.actions, minutes)
	return nil
}

func (b *barrierEvidence) count(s *Summary, minutes float64) {
	var completed, canceled, reshaped float64
	var previous []string
	for _, o := range b.Outcomes {
		if o.Canceled {
			canceled++
			continue
		}
		var shards []string
		for _, a := range o.Arrivals {
			shards = append(shards, fmt.Sprintf("%s/%d", a.Shard, a.Count))
		}
		slices.Sort(shards)
		if previous != nil && !slices.Equal(previous, shards) {
			reshaped++
		}
		completed, previous = completed+1, shards
	}
	s.count("barriers that the client saw complete", completed, 3*minutes)
	s.count("barriers that the client saw canceled", canceled, minutes/2)
	s.count("completed barriers with other shards than the one before", reshaped, minutes)
}

// countActions requires that actions were repeated, which is when a checkpoint can be committed twice. The table of a call is its barrier.
func countActions(s *Summary, actions []evidence.Call, minutes float64) {
	first, takenOver, repeated := map[string]evidence.Epoch{}, map[string]bool{}, 0.0
	for i := range actions {
		a := &actions[i]
		if token, seen := first[a.Table]; !seen {
			first[a.Table] = a.Epoch
		} else if token != a.Epoch {
			takenOver[a.Table] = true
		}
		if a.Outcome == "broken" {
			repeated++
		}
	}
	s.count("barriers whose action another owner took over", float64(len(takenOver)), minutes/2)
	s.count("actions that failed after their commit", repeated, minutes/2)
}
