package run

import (
	"context"
	"maps"
	"path/filepath"
	"slices"

	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/model"
)

// Sometimes prefixes the counts that may be zero in one run but not over a whole soak.
const Sometimes = "sometimes "

// checkAvailability measures for how long there was no leader and no owner.
func checkAvailability(_ context.Context, folder string, s *Summary) error {
	setting, err := ReadSetting(folder)
	if err != nil {
		return err
	}
	leaders, err := leaderChanges(folder)
	if err != nil {
		return err
	}
	owners, err := jsonfile.ReadLines[Tenancy](filepath.Join(folder, "owners.jsonl"))
	if err != nil {
		return err
	}
	var holds []checker.Hold
	for _, o := range owners {
		holds = append(holds, checker.Hold{Dispatcher: o.Dispatcher, Began: o.Began, Ended: o.Ended})
	}
	s.add(checker.Availability(leaders, holds, setting.Mended))
	return nil
}

func leaderChanges(folder string) (list []checker.Reign, err error) {
	states, err := jsonfile.ReadLines[state](filepath.Join(folder, "states.jsonl"))
	for _, one := range states {
		list = append(list, checker.Reign{At: one.At, Leader: one.Leader})
	}
	return list, err
}

// checkRare counts the rare states that the run reached.
func checkRare(_ context.Context, folder string, s *Summary) error {
	ops, err := history.Read(filepath.Join(folder, "history.jsonl"))
	if err != nil {
		return err
	}
	var operators []checker.Operator
	if err := jsonfile.Read(filepath.Join(folder, "operators.json"), &operators); err != nil {
		return err
	}
	agents, err := ledgersOf(folder)
	if err != nil {
		return err
	}
	leaders, err := leaderChanges(folder)
	if err != nil {
		return err
	}
	setting, err := ReadSetting(folder)
	if err != nil {
		return err
	}
	for _, rare := range checker.RareStates(ops, operators, agents, leaders) {
		setting.rare(s, rare.What, rare.Times)
	}
	return nil
}

// checkRareEntries counts the rare states that only the log shows.
func checkRareEntries(ctx context.Context, folder string, s *Summary) error {
	setting, err := ReadSetting(folder)
	if err != nil {
		return err
	}
	if len(setting.Restores) > 0 {
		s.note("the rare states of the log are not counted: a restore has discarded its beginning")
		return nil
	}
	log, err := logOf(ctx, folder, setting)
	if err != nil {
		return err
	}
	played, err := model.Play(setting.Aged.accepted(model.Read(log)), nil)
	if err != nil {
		s.note("the rare states of the log are counted up to entry %d: %v", played.Index, err)
	}
	for _, what := range slices.Sorted(maps.Keys(played.Rare)) {
		setting.rare(s, what, played.Rare[what])
	}
	return nil
}

// rare records the count of a rare state, with a minimum of 1 if the run requires it.
func (s *Setting) rare(into *Summary, what string, times int) {
	floor := 0.0
	if slices.Contains(s.Needs, what) {
		floor = 1
	}
	into.count(Sometimes+what, float64(times), floor)
}
