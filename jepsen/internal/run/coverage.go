package run

import (
	"context"
	"maps"
	"path/filepath"
	"slices"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/model"
)

// Sometimes prefixes the counts that may be zero in one run but not over a whole soak.
const Sometimes = "sometimes "

// checkAvailability measures for how long there was no leader.
func checkAvailability(_ context.Context, dir string, s *Summary) error {
	setting, err := ReadSetting(dir)
	if err != nil {
		return err
	}
	leaders, err := leaderChanges(dir)
	if err != nil {
		return err
	}
	s.add(checker.Availability(leaders, setting.Mended))
	return nil
}

func leaderChanges(dir string) (list []checker.LeaderChange, err error) {
	states, err := jsonfile.ReadLines[state](filepath.Join(dir, "states.jsonl"))
	for _, one := range states {
		list = append(list, checker.LeaderChange{At: one.At, Leader: one.Leader})
	}
	return list, err
}

// checkRare counts the rare states that the run reached.
func checkRare(_ context.Context, dir string, s *Summary) error {
	ops, err := history.Read(filepath.Join(dir, "history.jsonl"))
	if err != nil {
		return err
	}
	var operators []checker.Operator
	if err := jsonfile.Read(filepath.Join(dir, "operators.json"), &operators); err != nil {
		return err
	}
	agents, err := ledgersOf(dir)
	if err != nil {
		return err
	}
	leaders, err := leaderChanges(dir)
	if err != nil {
		return err
	}
	setting, err := ReadSetting(dir)
	if err != nil {
		return err
	}
	for _, rare := range checker.RareStates(ops, operators, agents, leaders) {
		setting.rare(s, rare.What, rare.Times)
	}
	return nil
}

// checkRareEntries counts the rare states that only the log shows.
func checkRareEntries(ctx context.Context, dir string, s *Summary) error {
	setting, err := ReadSetting(dir)
	if err != nil {
		return err
	}
	if len(setting.Restores) > 0 {
		s.note("the rare states of the log are not counted: a restore has discarded its beginning")
		return nil
	}
	log, err := logOf(ctx, dir, setting)
	if err != nil {
		return err
	}
	replayed, err := model.Replay(setting.Aged.accepted(model.Read(log)), nil)
	if err != nil {
		s.note("the rare states of the log are counted up to entry %d: %v", replayed.Index, err)
	}
	for _, what := range slices.Sorted(maps.Keys(replayed.Rare)) {
		setting.rare(s, what, replayed.Rare[what])
	}
	return nil
}

// rare records the count of a rare state, with a minimum of 1 if the run requires it.
func (s *Setting) rare(into *Summary, what string, times int) {
	minimum := 0.0
	if slices.Contains(s.Needs, what) {
		minimum = 1
	}
	into.count(Sometimes+what, float64(times), minimum)
}
