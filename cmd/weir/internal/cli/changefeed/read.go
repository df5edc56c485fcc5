package changefeed

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

type changefeedList struct{}

// Run lists changefeeds.
func (c *changefeedList) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		all, err := api.Changefeeds(ctx, x.Read())
		if err != nil {
			return err
		}
		rows := show.ListedChangefeeds(all)
		g := show.ChangefeedGrid(rows)
		g.AddColumnIfUsed("PLACEMENT", func(i int) string { return rows[i].PlacementSummary() })
		return x.JSONOrTable(map[string]any{"changefeeds": rows}, g, "no changefeeds; create one with: weir changefeed create")
	})
}

type changefeedGet struct {
	Name string `arg:"" help:"Name of the changefeed."`
}

// Run shows one changefeed.
func (c *changefeedGet) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		feed, err := api.Changefeed(ctx, c.Name, x.Read())
		if err != nil {
			return err
		}
		row := show.ChangefeedRow(feed, true)
		if x.AsJSON() {
			return x.JSON(row)
		}
		fenced := "no: writes take at most " + show.Ago(int64(row.SinkMaxWriteMS))
		if row.SinkFenced {
			fenced = "yes"
		}
		err = x.PrintFacts(slices.Concat([][2]string{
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
			{"sync points every", show.Dash(call.UnlessZero(row.SyncPointEvery))},
			{"trigger", show.Dash(call.UnlessZero(row.Trigger))},
			{"open barriers", strconv.FormatUint(uint64(*row.Barriers), 10)},
			{"created at", show.Entry(row.CreatedAt)},
			{"tables", strconv.FormatUint(uint64(*row.Tables), 10)},
			{"new tables", row.NewTables.Text()},
			{"dispatchers", dispatcherCount(&row)},
		}, cluster.PlacementFacts(&row), row.Verification.Facts(), tableFacts(&row), suspectFacts(&row)))
		if err != nil || len(row.Concerns) == 0 {
			return err
		}
		return x.PrintLines(append([]string{""}, show.ConcernLines(row.Concerns)...), "")
	})
}

func dispatcherCount(f *show.Changefeed) string {
	if *f.Absent == 0 {
		return call.Number(*f.Dispatchers)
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
		facts = append(facts, [2]string{"rows per second", call.Number(*f.RowsPerSecond)})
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
		facts = append(facts, cluster.SkipFacts(f.Name, t)...)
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
