package report

import (
	"cmp"
	"errors"
	"fmt"
	"html/template"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// PageName is the file name of an HTML report.
const PageName = "report.html"

// Page writes the report of a run directory, or of a directory of runs, and returns its path.
func Page(dir string) (string, error) {
	path := filepath.Join(dir, PageName)
	var page strings.Builder
	if _, err := os.Stat(filepath.Join(dir, run.SummaryFile)); err == nil {
		r, err := Read(dir)
		if err != nil {
			return "", err
		}
		if err := Write(&page, r); err != nil {
			return "", err
		}
	} else {
		runs, err := ReadMany(dir)
		if err != nil {
			return "", err
		}
		if err := runs.write(&page); err != nil {
			return "", err
		}
	}
	if err := os.WriteFile(path, []byte(page.String()), 0o600); err != nil {
		return "", fmt.Errorf("write page: %w", err)
	}
	return path, nil
}

// Brief summarizes one run.
type Brief struct {
	Folder  string
	Summary *run.Summary
	Setting run.Setting
	Faults  []fault.Record
	// Page reports whether the run has a page of its own.
	Page bool
}

// Many holds the runs of a directory in chronological order.
type Many struct {
	Folder string
	Runs   []*Brief
	// Repeated holds the inconclusive runs (see [run.Summary.Inconclusive]) whose retry passed. Totals exclude them.
	Repeated []*Brief
	// Unended lists the directories without a summary, whose runs were interrupted or are in progress.
	Unended []string
}

// ReadMany reads the summaries of all runs in a directory.
func ReadMany(dir string) (*Many, error) {
	m := &Many{Folder: dir}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list runs: %w", err)
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		b, err := readBrief(filepath.Join(dir, e.Name()))
		switch {
		case errors.Is(err, os.ErrNotExist):
			m.Unended = append(m.Unended, e.Name())
		case err != nil:
			return nil, err
		case b.Summary.Again != "":
			m.Repeated = append(m.Repeated, b)
		default:
			m.Runs = append(m.Runs, b)
		}
	}
	if len(m.Runs)+len(m.Repeated) == 0 {
		return nil, fmt.Errorf("neither %s nor any subdirectory contains %s", dir, run.SummaryFile)
	}
	return m, nil
}

func readBrief(dir string) (*Brief, error) {
	r := &Run{Folder: dir}
	var err error
	r.Summary, err = run.ReadSummary(dir)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(readJSON(r.path("run.json"), &r.Setting), readLines(r.path("faults.jsonl"), &r.Faults)); err != nil {
		return nil, err
	}
	_, err = os.Stat(r.path(PageName))
	return &Brief{Folder: filepath.Base(dir), Summary: r.Summary, Setting: r.Setting, Faults: r.Faults, Page: err == nil}, nil
}

// Total merges the summaries of all runs.
func (m *Many) Total() *run.Summary {
	sum := &run.Summary{Run: "all", Outcomes: map[string]int{}}
	for _, b := range m.Runs {
		for _, report := range b.Summary.Reports {
			own := *report // copy, because Add mutates the report
			own.Figures, own.Violations, own.Instants = maps.Clone(report.Figures), slices.Clone(report.Violations), slices.Clone(report.Instants)
			sum.Add(&own)
		}
		sum.Violations = append(sum.Violations, b.Summary.Violations...)
		for name, n := range b.Summary.Outcomes {
			sum.Outcomes[name] += n
		}
	}
	return sum
}

// Faults returns the faults of all runs.
func (m *Many) Faults() []fault.Record {
	var all []fault.Record
	for _, b := range m.Runs {
		all = append(all, b.Faults...)
	}
	return all
}

// manyView is the template data of many.html.
type manyView struct {
	Title, Class, Headline string
	Style                  template.CSS
	Facts                  []Fact
	Kinds                  []string
	Cells                  []cellRow
	Faults                 []*kindRow
	Outcomes               []outcomeRow
	Checks                 []checkRow
	Runs                   []briefRow
	Unended                []string
}

// cellRow is a workload with the number of faults of each kind that hit work in flight.
type cellRow struct {
	Workload string
	Hits     []string
}

type briefRow struct {
	Name, Page, Sign, Verdict, Seed, Rerun string
	Faults, Operations, Violations, Margin string
}

func (m *Many) write(page *strings.Builder) error {
	sum, faults := m.Total(), m.Faults()
	v := &manyView{
		Title: "All runs", Style: template.CSS(asset("page.css")), //nolint:gosec // it is embedded
		Faults: kinds(faults), Outcomes: outcomes(sum), Unended: m.Unended,
	}
	m.summarize(v, sum, faults)
	for _, report := range sum.Reports {
		v.Checks = append(v.Checks, checkView(report))
	}
	for _, k := range v.Faults {
		v.Kinds = append(v.Kinds, k.Kind)
	}
	slices.Sort(v.Kinds)
	v.Cells = m.cells(v.Kinds)
	for _, b := range m.listed() {
		v.Runs = append(v.Runs, b.row())
	}
	slices.SortStableFunc(v.Runs, func(a, b briefRow) int { return cmp.Compare(rank(a.Sign), rank(b.Sign)) })
	return render(page, "many", v)
}

// Once the runs add up to rareStatesDueAfter, each rare state must have occurred.
const rareStatesDueAfter = time.Hour

// UnreachedStates returns the rare states that no run reached. It returns nil until the runs total an hour.
func (m *Many) UnreachedStates() (list []string) {
	seen, clock := map[string]float64{}, time.Duration(0)
	for _, b := range m.Runs {
		clock += time.Duration(max(0, b.Setting.Ended-b.Setting.Begun))
		for _, c := range b.Summary.Counts {
			if what, rare := strings.CutPrefix(c.Name, run.Sometimes); rare {
				seen[what] += c.Have
			}
		}
	}
	for _, what := range slices.Sorted(maps.Keys(seen)) {
		if seen[what] == 0 && clock >= rareStatesDueAfter {
			list = append(list, what)
		}
	}
	return list
}

// listed returns the runs to display.
func (m *Many) listed() []*Brief { return slices.Concat(m.Runs, m.Repeated) }

// rank sorts failures first.
func rank(sign string) int { return slices.Index([]string{"bad", "warn", "good"}, sign) }

func (m *Many) summarize(v *manyView, sum *run.Summary, faults []fault.Record) {
	short, clock := 0, int64(0)
	for _, b := range m.Runs {
		if len(b.Summary.MissedMinimums()) > 0 {
			short++
		}
		clock += max(0, b.Setting.Ended-b.Setting.Begun)
	}
	v.Class, v.Headline = "kept", fmt.Sprintf("✓ No violations in %d runs", len(m.Runs))
	if short > 0 {
		v.Class, v.Headline = "short", fmt.Sprintf("⚠ No violations, but %d of %d runs missed a minimum count", short, len(m.Runs))
	}
	if unseen := m.UnreachedStates(); len(unseen) > 0 {
		v.Class, v.Headline = "short", fmt.Sprintf("⚠ No violations, but in %d runs it never happened that %s",
			len(m.Runs), strings.Join(unseen, ", or that "))
	}
	if n := sum.ViolationCount(); n > 0 {
		v.Class, v.Headline = "broken", fmt.Sprintf("✗ %s violations", grouped(int64(n)))
	}
	hit, overlapped, operations := 0, 0, 0
	for i := range faults {
		if effective(&faults[i]) {
			hit++
		}
		if faults[i].Overlaps > 0 || faults[i].Trigger != "" {
			overlapped++
		}
	}
	for _, n := range sum.Outcomes {
		operations += n
	}
	v.Facts = []Fact{
		{duration(clock), "duration"},
		{grouped(int64(len(faults))), fmt.Sprintf("faults of %d kinds", len(v.Faults))},
		{percent(hit, len(faults)), "of them hit work in flight"},
		{percent(overlapped, len(faults)), "overlapped another, or were triggered by an event"},
		{grouped(int64(operations)), "client operations"},
	}
	for _, report := range sum.Reports {
		if least, there := report.Figures["least "+checker.Margins]; there {
			v.Facts = append(v.Facts, Fact{duration(least), "minimum gap between owners of a range"})
		}
	}
}

func percent(n, of int) string { return fmt.Sprintf("%.0f %%", 100*float64(n)/float64(max(1, of))) }

// cells counts the faults that hit, by workload and kind.
func (m *Many) cells(kinds []string) []cellRow {
	hits := map[string]map[string]int{}
	for _, b := range m.Runs {
		name := cmp.Or(b.Setting.Workload, b.Summary.Run)
		if hits[name] == nil {
			hits[name] = map[string]int{}
		}
		for i := range b.Faults {
			if effective(&b.Faults[i]) {
				hits[name][b.Faults[i].Kind]++
			}
		}
	}
	var rows []cellRow
	for name, byKind := range hits {
		row := cellRow{Workload: name}
		for _, kind := range kinds {
			text := "–"
			if n := byKind[kind]; n > 0 {
				text = grouped(int64(n))
			}
			row.Hits = append(row.Hits, text)
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b cellRow) int { return cmp.Compare(a.Workload, b.Workload) })
	return rows
}

func (b *Brief) row() briefRow {
	s := b.Summary
	row := briefRow{
		Name: strings.TrimSpace(s.Run + " " + strings.TrimPrefix(b.Setting.Workload, s.Run)),
		Sign: "good", Verdict: "✓ passed", Seed: fmt.Sprint(s.Seed), Rerun: s.Rerun,
		Faults: grouped(int64(len(b.Faults))), Violations: grouped(int64(s.ViolationCount())), Margin: "–",
	}
	switch {
	case s.Again != "":
		row.Sign, row.Verdict = "warn", "⚠ inconclusive, passed on retry"
	case s.ViolationCount() > 0:
		row.Sign, row.Verdict = "bad", "✗ failed"
	case len(s.MissedMinimums()) > 0:
		row.Sign, row.Verdict = "warn", "⚠ below minimum"
	}
	if b.Page {
		row.Page = b.Folder + "/" + PageName
	}
	operations := 0
	for _, n := range s.Outcomes {
		operations += n
	}
	row.Operations = grouped(int64(operations))
	for _, report := range s.Reports {
		if least, there := report.Figures["least "+checker.Margins]; there {
			row.Margin = duration(least)
		}
	}
	return row
}

// Print writes the summary as plain text.
func (m *Many) Print(out io.Writer) {
	sum := m.Total()
	v := &manyView{Faults: kinds(m.Faults())}
	m.summarize(v, sum, m.Faults())
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(out, format+"\n", args...) }
	p("\n%s", v.Headline)
	for _, f := range v.Facts {
		p("  %10s  %s", f.Value, f.Name)
	}
	p("faults: number, hit work in flight, overlapped or triggered")
	for _, k := range v.Faults {
		p("  %6d %6d %6d  %s (%s)", k.Count, k.Hit, k.Overlapped, k.Kind, k.Family)
	}
	p("operations by outcome")
	for _, o := range outcomes(sum) {
		p("  %10s  %s", o.Count, o.Name)
	}
	p("checks: compared, violations")
	for _, report := range sum.Reports {
		p("  %12s %6d  %s", grouped(int64(report.Looked)), report.Count, report.Check)
	}
	for _, b := range m.listed() {
		row := b.row()
		if row.Sign != "good" {
			p("%s: %s, seed %s, %s violations; rerun: %s", row.Verdict, row.Name, row.Seed, row.Violations, row.Rerun)
		}
	}
}
