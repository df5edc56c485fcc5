package checker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// samplesOf returns a sample for each second.
func samplesOf(seconds int, change func(second int, s *ProgramSample)) (samples []ProgramSample) {
	for second := range seconds {
		s := ProgramSample{At: time.Duration(second) * time.Second, Health: "ok"}
		change(second, &s)
		samples = append(samples, s)
	}
	return samples
}

func waitSince(second int) []Wait {
	return []Wait{{Kind: WaitOfEvent, Of: "an outbox", Due: time.Duration(second) * time.Second, Healthy: true}}
}

func okUnless(reports bool) string {
	if reports {
		return "degraded"
	}
	return "ok"
}

func subjects(findings []Finding) (list []string) {
	for _, f := range findings {
		list = append(list, f.Subject)
	}
	return list
}

func TestIsolationCountsOnlyUnexcusedWaitsOfHealthyShards(t *testing.T) {
	for name, c := range map[string]struct {
		change func(int, *ProgramSample)
		fails  bool
	}{
		"waits of 3 s":          {func(i int, s *ProgramSample) { s.Waits = waitSince(i / 4 * 4) }, false},
		"a long wait":           {func(_ int, s *ProgramSample) { s.Waits = waitSince(22) }, true},
		"always 5 s behind":     {func(i int, s *ProgramSample) { s.Waits = waitSince(i - 5) }, true},
		"an excused wait":       {func(i int, s *ProgramSample) { s.Waits, s.Excused = waitSince(0), i < 25 }, false},
		"a wait past an excuse": {func(i int, s *ProgramSample) { s.Waits, s.Excused = waitSince(0), i < 20 }, true},
		"an unhealthy shard":    {func(_ int, s *ProgramSample) { s.Waits = []Wait{{Kind: WaitOfEvent}} }, false},
	} {
		assert.Equal(t, c.fails, Isolation(samplesOf(30, c.change)) != nil, name)
	}
}

func TestTruthComparesHealthWithTheWaits(t *testing.T) {
	for name, c := range map[string]struct {
		change func(int, *ProgramSample)
		want   []string
	}{
		"all is well":         {func(int, *ProgramSample) {}, nil},
		"a false ok":          {func(_ int, s *ProgramSample) { s.Waits = waitSince(60) }, []string{WaitOfEvent}},
		"falling behind":      {func(i int, s *ProgramSample) { s.Waits = waitSince(i / 2) }, []string{WaitOfEvent}},
		"catching up":         {func(i int, s *ProgramSample) { s.Waits = waitSince(2*i - 200) }, nil},
		"a hidden wait":       {func(_ int, s *ProgramSample) { s.Waits = []Wait{{Hidden: true}} }, nil},
		"a true alarm":        {func(_ int, s *ProgramSample) { s.Waits, s.Health = waitSince(0), "degraded" }, nil},
		"a report every 13 s": {func(i int, s *ProgramSample) { s.Waits, s.Health = waitSince(0), okUnless(i%13 == 0) }, nil},
		"a report every 15 s": {func(i int, s *ProgramSample) { s.Waits, s.Health = waitSince(0), okUnless(i%15 == 0) }, []string{WaitOfEvent}},
		"a false alarm":       {func(_ int, s *ProgramSample) { s.Health = "degraded" }, []string{"false alarm"}},
		"a recent trouble":    {func(i int, s *ProgramSample) { s.Health, s.Troubled = "degraded", i < 20 }, nil},
		"a bygone trouble":    {func(i int, s *ProgramSample) { s.Health, s.Troubled = "degraded", i < 10 }, []string{"false alarm"}},
		"no server responds":  {func(_ int, s *ProgramSample) { s.Waits, s.Health = waitSince(0), "" }, nil},
	} {
		assert.Equal(t, c.want, subjects(Truth(samplesOf(80, c.change))), name)
	}
}

func soundRecords() *ProgramRecords {
	seen := func() []Tally { return []Tally{{"loop", 0, 1}, {"loop", 1, 1}} }
	return &ProgramRecords{
		Sources: []string{"loop"}, StreamSource: "loop", Complete: true,
		Events: []ProgramEvent{{Number: 1}, {Number: 2, Key: 1}, {Number: 3, Key: -1, Marker: "m"}, {Number: 4}},
		Handled: []Handled{
			{"loop", 0, 1, 0}, {"loop", 1, 2, 0}, {"loop", 0, 4, 0}, {PeriodSource, 0, 20, 10}, {PeriodSource, 0, 30, 20}, {PeriodSource, 1, 30, 25},
		},
		Mirrored: map[int64]bool{1: true, 2: true, 4: true},
		Actions: []Action{
			{"m", "0/2=1 1/2=1", [2][]Tally{seen(), seen()}, false, 1}, {"c", "0/1=3", [2][]Tally{{{"loop", 0, 3}, {"loop", 1, 1}}}, true, 2},
		},
		Endings:    []Ending{{"m", true, "0/2=1 1/2=1", true}, {Barrier: "canceled"}},
		Watermarks: []WatermarkReading{{1, 2}, {4, 0}},
	}
}

func TestOnceFindsEachAnomaly(t *testing.T) {
	assert.Empty(t, Once(soundRecords()))
	for name, c := range map[string]struct {
		change func(*ProgramRecords)
		want   string
	}{
		"a repeated event":         {func(r *ProgramRecords) { r.Handled = append(r.Handled, r.Handled[0]) }, "event"},
		"a skipped event":          {func(r *ProgramRecords) { r.Handled = r.Handled[1:] }, "event"},
		"an unknown event":         {func(r *ProgramRecords) { r.Events = r.Events[:3] }, "event"},
		"a lost nested commit":     {func(r *ProgramRecords) { delete(r.Mirrored, 2) }, "event"},
		"a repeated period":        {func(r *ProgramRecords) { r.Handled = append(r.Handled, r.Handled[4]) }, "period"},
		"a gap between periods":    {func(r *ProgramRecords) { r.Handled[4].Start++ }, "period"},
		"a repeated action":        {func(r *ProgramRecords) { r.Actions[1].Barrier, r.Events[2].Marker, r.Endings = "m", "n", nil }, "action"},
		"a skipped action":         {func(r *ProgramRecords) { r.Actions = nil }, "action"},
		"a canceled action":        {func(r *ProgramRecords) { r.Endings[0].Completed = false }, "action"},
		"other values of a client": {func(r *ProgramRecords) { r.Endings[0].Values = "0/1=2" }, "values"},
		"an outdated value":        {func(r *ProgramRecords) { r.Actions[0].Values, r.Endings = "0/2=0 1/2=1", nil }, "values"},
		"a missing value":          {func(r *ProgramRecords) { r.Actions[0].Values, r.Endings = "0/2=1", nil }, "values"},
		"an early checkpoint":      {func(r *ProgramRecords) { r.Actions[1].Values = "0/1=5" }, "values"},
		"an old checkpoint":        {func(r *ProgramRecords) { r.Actions[1].Values = "0/1=1" }, "values"},
		"a reused token":           {func(r *ProgramRecords) { r.Actions[1].Token = 1 }, "token"},
		"a commit meanwhile":       {func(r *ProgramRecords) { r.Actions[0].Seen[1][0].Rows-- }, "commit during an action"},
		"a moved barrier":          {func(r *ProgramRecords) { r.Events[2], r.Events[3] = r.Events[3], r.Events[2] }, "place in the stream"},
		"a watermark that falls":   {func(r *ProgramRecords) { r.Watermarks[1].Watermark = 0 }, "watermark"},
		"an early watermark":       {func(r *ProgramRecords) { r.Watermarks[1].Unhandled = 4 }, "watermark"},
	} {
		records := soundRecords()
		c.change(records)
		assert.Equal(t, []string{c.want}, subjects(Once(records)), name)
	}
}
