package run

import (
	"context"
	"maps"
	"slices"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/model"
)

// Sometimes prefixes the counts that may be zero in one run but not over a whole soak.
const Sometimes = "sometimes "

// checkAvailability measures for how long there was no leader.
func checkAvailability(_ context.Context, rec *recording, s *Summary) error {
	s.add(checker.Availability(rec.leaders, rec.setting.Mended))
	return nil
}

// checkRare counts the rare states that the run reached.
func checkRare(_ context.Context, rec *recording, s *Summary) error {
	ops, err := rec.history()
	if err != nil {
		return err
	}
	for _, rare := range checker.RareStates(ops, rec.operators, rec.agents, rec.leaders) {
		rec.setting.rare(s, rare.What, rare.Times)
	}
	return nil
}

// checkRareEntries counts the rare states that only the log shows.
func checkRareEntries(ctx context.Context, rec *recording, s *Summary) error {
	if len(rec.setting.Restores) > 0 {
		s.note("the rare states of the log are not counted: a restore has discarded its beginning")
		return nil
	}
	log, err := logOf(ctx, rec)
	if err != nil {
		return err
	}
	replayed, err := model.Replay(rec.setting.Aged.accepted(model.Read(log)), nil)
	if err != nil {
		s.note("the rare states of the log are counted up to entry %d: %v", replayed.Index, err)
	}
	for _, what := range slices.Sorted(maps.Keys(replayed.Rare)) {
		rec.setting.rare(s, what, replayed.Rare[what])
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
