package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
)

type changefeedList struct{}

// Run lists changefeeds.
func (c *changefeedList) Run(x *call) error {
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		all, err := api.Changefeeds(ctx, x.read())
		if err != nil {
			return err
		}
		rows := make([]show.Changefeed, 0, len(all))
		for _, f := range all {
			rows = append(rows, show.ChangefeedRow(f, false))
		}
		if x.asJSON() {
			return x.json(map[string]any{"changefeeds": rows})
		}
		g := show.ChangefeedGrid(rows)
		g.AddColumnIfUsed("PLACEMENT", func(i int) string { return rows[i].PlacementSummary() })
		return x.table(g, "no changefeeds; create one with: weir changefeed create")
	})
}

type changefeedGet struct {
	Name string `arg:"" help:"Name of the changefeed."`
}

// Run shows one changefeed.
func (c *changefeedGet) Run(x *call) error {
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		feed, err := api.Changefeed(ctx, c.Name, x.read())
		if err != nil {
			return err
		}
		row := show.ChangefeedRow(feed, true)
		if x.asJSON() {
			return x.json(row)
		}
		fenced := "no: writes take at most " + show.Ago(int64(row.SinkMaxWriteMS))
		if row.SinkFenced {
			fenced = "yes"
		}
		err = x.printFacts(slices.Concat([][2]string{
			{"name", row.Name},
			{"status", feedStatus(&row)},
			{"health", row.HealthText()},
		}, findingFacts(&row), [][2]string{
			{"lag", row.LagText()},
			{"source", row.Source},
		}, row.SourceStatus.SlotFacts(), [][2]string{
			{"sink", row.Sink},
			{"sink checks tokens", fenced},
			{"start", row.Start},
			{"run", strconv.FormatUint(row.Run, 10)},
			{"watermark", row.Watermark + ", since " + show.Dash(show.Entry(row.WatermarkAt))},
			{"held by", holdText(row.Hold)},
			{"sync points every", show.Dash(unlessZero(row.SyncPointEvery))},
			{"trigger", show.Dash(unlessZero(row.Trigger))},
			{"open barriers", strconv.FormatUint(uint64(*row.Barriers), 10)},
			{"created at", show.Entry(row.CreatedAt)},
			{"tables", strconv.FormatUint(uint64(*row.Tables), 10)},
			{"new tables", row.NewTables.Text()},
			{"dispatchers", dispatcherCount(&row)},
		}, placementFacts(&row), row.Verification.Facts(), tableFacts(&row), suspectFacts(&row)))
		if err != nil || len(row.Concerns) == 0 {
			return err
		}
		return x.printLines(append([]string{""}, show.ConcernLines(row.Concerns)...), "")
	})
}

func dispatcherCount(f *show.Changefeed) string {
	if *f.Absent == 0 {
		return number(*f.Dispatchers)
	}
	return fmt.Sprintf("%d (%d without a node)", *f.Dispatchers, *f.Absent)
}

// findingFacts lists the findings at the source that no concern describes.
func findingFacts(f *show.Changefeed) [][2]string {
	if f.SourceStatus == nil {
		return nil
	}
	rest := slices.DeleteFunc(slices.Clone(f.SourceStatus.Findings), func(found show.SourceFinding) bool { return hasConcern(f, found.Reason) })
	return (&show.SourceStatus{Findings: rest}).FindingFacts()
}

func hasConcern(f *show.Changefeed, reason string) bool {
	return slices.ContainsFunc(f.Concerns, func(c show.Concern) bool { return c.Reason == reason })
}

// tableFacts lists the write rate, and the tables that are being copied or skipped.
func tableFacts(f *show.Changefeed) (facts [][2]string) {
	if f.RowsPerSecond != nil {
		facts = append(facts, [2]string{"rows per second", number(*f.RowsPerSecond)})
	}
	more := func(label string, listed int, all uint32) {
		if int(all) > listed {
			facts = append(facts,
				[2]string{label, fmt.Sprintf("%d more; see: weir table list %s", int(all)-listed, shellword.Quote(f.Name))})
		}
	}
	for _, c := range f.Copies {
		facts = append(facts, [2]string{"copying", c.Table + ": " + c.Summary()})
	}
	more("copying", len(f.Copies), f.CopyCount)
	for _, t := range f.SkippedTables {
		if slices.ContainsFunc(f.Concerns, func(c show.Concern) bool { return c.Table == t.Table }) {
			facts = append(facts, [2]string{"skipped", t.Table + ": " + t.Reason})
			continue
		}
		facts = append(facts, skipFacts(f.Name, t)...)
	}
	more("skipped", len(f.SkippedTables), f.SkippedCount)
	return facts
}

func suspectFacts(f *show.Changefeed) (facts [][2]string) {
	for _, n := range f.SuspectNodes {
		if slices.ContainsFunc(f.Concerns, func(c show.Concern) bool { return c.Node == n.Node && c.Reason == n.Reason }) {
			continue
		}
		facts = append(facts, [2]string{"suspect node", n.Node + ": " + n.Reason + ": " + n.Detail}, [2]string{"  next step", n.NextStep})
	}
	return facts
}

// skipFacts describes a skipped table, and how to replicate it again.
func skipFacts(changefeed string, t show.SkippedTable) [][2]string {
	m := advice.Parse(t.Detail)
	return [][2]string{
		{"skipped", t.Table + ": " + t.Reason + ": " + m.Problem()},
		{"  next step", cmp.Or(m.Step(), "fix the cause")},
		{"  copy it again", "weir table copy " + shellword.Quote(changefeed) + " --table " + shellword.Quote(t.Table)},
	}
}

// feedStatus formats a changefeed's status with the entry, requester and reason that caused it.
func feedStatus(f *show.Changefeed) string {
	text := f.Status
	if f.StatusAt != 0 {
		text += ", since " + show.Entry(f.StatusAt)
	}
	if f.StatusBy != "" {
		text += ", by " + f.StatusBy
	}
	if hasConcern(f, f.Reason) {
		return text
	}
	if f.Reason != "" && (f.FailedBy != 0 || f.Status != fsm.ChangefeedIsRemoving.String()) { // health shows a failed cleanup
		text += fmt.Sprintf(": %s: %s (dispatcher %d)", f.Reason, f.Detail, f.FailedBy)
	}
	return text
}

func holdText(h *show.Hold) string {
	if h == nil {
		return ""
	}
	return h.Text
}

func unlessZero(n uint64) string {
	if n == 0 {
		return ""
	}
	return number(n)
}

// printFacts prints one label and value per line.
func (x *call) printFacts(pairs [][2]string) error {
	g := show.NewGrid(pairs[0][0], show.Dash(pairs[0][1]))
	for _, p := range pairs[1:] {
		g.Add(p[0], p[1])
	}
	return x.table(g, pairs[0][0]+"  "+show.Dash(pairs[0][1]))
}
