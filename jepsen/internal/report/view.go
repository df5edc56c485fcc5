package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/figure"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// view is the template data of one run.
type view struct {
	ID, Name              string
	Class, Sign           string
	Headline, Description string
	Missed                []string
	Facts                 []Fact
	Rerun, Dir            string
	// First is the earliest violation. More groups the others by checker.
	First    *violationView
	More     []*violationGroup
	Timeline *timeline
	Closest  *goTo
	Outcomes []outcomeRow
	Faults   []*kindRow
	Checks   []checkRow
	Counts   []countRow
	Notes    []string
}

// goTo links to a time on a timeline.
type goTo struct {
	For, Text string
	Go        int64
}

type violationView struct {
	*violation
	Known bool
	Clock string
	// For and Go are the timeline and time to link to.
	For string
	Go  int64
}

// violationGroup holds one checker's violations. Omitted counts those whose text the checker did not keep.
type violationGroup struct {
	Check      string
	Violations []*violationView
	Omitted    int
}

type outcomeRow struct {
	Name, Class string
	Count       string
	Width       int
}

type kindRow struct {
	Kind, Family           string
	Count, Hit, Overlapped int
}

type checkRow struct {
	Name, Property, Sign, Verdict string
	Examined, Count, Figures      string
}

type countRow struct{ Name, Sign, Verdict, Have, Minimum string }

func newView(r *Run) *view {
	const id = "run"
	s := r.Summary
	found := violations(r)
	v := &view{
		ID: id, Name: s.Run, Rerun: s.Rerun, Dir: s.Folder, Notes: s.Notes, Missed: s.MissedMinimums(), Timeline: draw(r, found),
		Outcomes: outcomes(s), Faults: kinds(r.Faults),
	}
	if r.Setting.Workload != "" && r.Setting.Workload != v.Name {
		v.Name += " " + r.Setting.Workload
	}
	v.summarize(r)
	v.addViolations(r, found)
	if marks := v.Timeline.Marks; len(found) == 0 && len(marks) == 1 {
		v.Closest = &goTo{For: id + "-time", Text: "closest handover", Go: marks[0].At}
	}
	for _, report := range s.Reports {
		v.Checks = append(v.Checks, checkView(report))
	}
	for _, c := range s.Counts {
		row := countRow{c.Name, "good", "✓ reached", number(c.Have), number(c.Floor)}
		if c.Have < c.Floor {
			row.Sign, row.Verdict = "warn", "✗ below minimum"
		}
		v.Counts = append(v.Counts, row)
	}
	return v
}

// addViolations fills in First and More.
func (v *view) addViolations(r *Run, found []*violation) {
	for i, b := range found {
		one := &violationView{violation: b, Known: b.At != 0, For: v.ID + "-time"}
		if one.Known {
			one.Go = (b.At - r.Begin) / 1000
			one.Clock = fmt.Sprintf("%.3f s", float64(one.Go)/1e6)
		}
		if i == 0 {
			v.First = one
			continue
		}
		at := slices.IndexFunc(v.More, func(m *violationGroup) bool { return m.Check == b.Check })
		if at < 0 {
			at = len(v.More)
			v.More = append(v.More, &violationGroup{Check: b.Check})
		}
		v.More[at].Violations = append(v.More[at].Violations, one)
	}
	for _, m := range v.More {
		for _, report := range r.Summary.Reports {
			if report.Check == m.Check {
				m.Omitted = report.Count - len(report.Violations)
			}
		}
	}
}

// summarize sets the headline and key figures.
func (v *view) summarize(r *Run) {
	s := r.Summary
	switch n := s.ViolationCount(); {
	case n == 1:
		v.Headline, v.Class, v.Sign = "✗ 1 violation", "broken", "bad"
	case n > 1:
		v.Headline, v.Class, v.Sign = fmt.Sprintf("✗ %s violations", grouped(int64(n))), "broken", "bad"
	case len(v.Missed) > 0:
		v.Headline, v.Class, v.Sign = "⚠ No violations, but the run missed a minimum count", "short", "warn"
	default:
		v.Headline, v.Class, v.Sign = "✓ No violations", "kept", "good"
	}
	examined := int64(0)
	for _, report := range s.Reports {
		examined += int64(report.Looked)
	}
	v.Description = fmt.Sprintf("Run %q, seed %d: %d checkers examined %s records of clients, agents, sinks and servers.",
		v.Name, s.Seed, len(s.Reports), grouped(examined))
	if build := r.Setting.Build; build != "" && build != "(devel)" {
		v.Description += " Program built from " + r.Setting.Build + "."
	}
	v.Facts = Facts(r)
}

// Fact is a labeled key figure.
type Fact struct{ Value, Name string }

// Facts returns the key figures at the top of a run's page.
func Facts(r *Run) []Fact {
	facts := []Fact{{duration(r.End - r.Begin), "duration"}}
	add := func(n int, name string) {
		if n > 0 {
			facts = append(facts, Fact{grouped(int64(n)), name})
		}
	}
	add(len(r.Operations), "client operations")
	add(len(r.Agents.Calls), "sink calls")
	add(len(r.Faults), "faults")
	hit := 0
	for i := range r.Faults {
		if effective(&r.Faults[i]) {
			hit++
		}
	}
	add(hit, "of them hit work in flight")
	for _, report := range r.Summary.Reports {
		figures := report.Figures
		if least, there := figures["least "+checker.Margins]; there {
			facts = append(facts, Fact{duration(least), "minimum gap between owners of a range"})
		}
		add(int(figures[checker.Overlaps]), "overlaps of owners")
		if longest := figures[checker.LongestOverlap]; longest > 0 {
			facts = append(facts, Fact{duration(longest), "longest overlap"})
		}
	}
	return facts
}

func checkView(r *checker.Report) checkRow {
	row := checkRow{
		Name: r.Check, Property: Properties()[r.Check], Sign: "good", Verdict: "✓ passed",
		Examined: grouped(int64(r.Looked)), Count: grouped(int64(r.Count)),
	}
	switch {
	case r.Count > 0:
		row.Sign, row.Verdict = "bad", "✗ failed"
	case r.Looked == 0:
		row.Sign, row.Verdict = "warn", "✗ no data"
	}
	var figures []string
	for _, name := range slices.Sorted(maps.Keys(r.Figures)) {
		figures = append(figures, formatFigure(figure.Label(name), r.Figures[name]))
	}
	row.Figures = strings.Join(figures, " · ")
	return row
}

// formatFigure writes a measured value; names of times end in their unit.
func formatFigure(name string, value int64) string {
	before, rest, timed := strings.Cut(name, " ns")
	if timed && !strings.HasPrefix(name, "pairs") {
		return before + rest + ": " + duration(value)
	}
	return before + rest + ": " + grouped(value)
}

func outcomes(s *run.Summary) []outcomeRow {
	const widest = 160
	var rows []outcomeRow
	most := 1
	for _, n := range s.Outcomes {
		most = max(most, n)
	}
	names := slices.SortedFunc(maps.Keys(s.Outcomes), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.Outcomes[b], s.Outcomes[a]), cmp.Compare(a, b))
	})
	for _, name := range names {
		class, _, _ := strings.Cut(name, " ")
		n := s.Outcomes[name]
		rows = append(rows, outcomeRow{name, class, grouped(int64(n)), max(1, n*widest/most)})
	}
	return rows
}

// kinds counts faults by kind, the most frequent first.
func kinds(faults []fault.Record) []*kindRow {
	byKind := map[string]*kindRow{}
	for i := range faults {
		f := &faults[i]
		row := byKind[f.Kind]
		if row == nil {
			row = &kindRow{Kind: f.Kind, Family: string(f.Family)}
			byKind[f.Kind] = row
		}
		row.Count++
		if effective(f) {
			row.Hit++
		}
		if f.Overlaps > 0 || f.Trigger != "" {
			row.Overlapped++
		}
	}
	return slices.SortedFunc(maps.Values(byKind), func(a, b *kindRow) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Kind, b.Kind))
	})
}

func number(f float64) string {
	if f == float64(int64(f)) {
		return grouped(int64(f))
	}
	return strconv.FormatFloat(f, 'g', 4, 64)
}

// grouped writes 1234567 as 1,234,567.
func grouped(n int64) string {
	if n < 0 {
		return "−" + grouped(-n)
	}
	text := strconv.FormatInt(n, 10)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}
