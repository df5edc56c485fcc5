package changefeed

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// TableGroup has the subcommands of weir table.
type TableGroup struct {
	call.Connection

	Add  tableAdd  `cmd:"" help:"Add tables to a changefeed."`
	Copy tableCopy `cmd:"" help:"Copy tables again from a PostgreSQL source. This also restarts a skipped table."`
	Drop tableDrop `cmd:"" help:"Stop replicating tables. Their rows stay at the sink; changes made before they are added again are skipped."`
	List tableList `cmd:"" help:"List the tables of a changefeed."`
}

type tableAdd struct {
	call.Mutation

	Changefeed string   `arg:"" help:"Name of the changefeed."`
	Table      []string `required:"" sep:"none" placeholder:"NAME[,split=K][,at=KEY:KEY...]" help:"Table to add, as in changefeed create; repeat it, or separate with commas."`
	Start      string   `default:"0" placeholder:"POSITION" help:"Start position: TS or TS/STAGE. 0 is the earliest allowed and copies a database's existing rows; now skips the copy."`
	Unseen     bool     `help:"Accept tables that are not in the source yet."`

	Exclude      []string     `sep:"none" placeholder:"PATTERN" help:"Leave these tables out of this command's patterns, now and when they are created later; repeat it, or separate with commas."`
	ExistingRows existingRows `enum:",replace,merge" default:"" placeholder:"replace|merge" help:"Delete or keep the rows that a sink table has before its copy. Default: reject such a table, unless it is this changefeed's earlier replica."`
}

// Run adds tables to a changefeed.
func (c *tableAdd) Run(x *call.Call) error {
	req, err := parseTables(c.Table, c.Start, c.Unseen)
	if err != nil {
		return err
	}
	req.Changefeed, req.ExistingRows = c.Changefeed, c.ExistingRows.encode()
	req.Header, err = x.Header(c.Mutation)
	if err != nil {
		return err
	}
	req.Exclude, err = excludedNames(x, c.Changefeed, "", c.Exclude)
	if err != nil {
		return err
	}
	if err := adaptToCustomSource(x, req); err != nil {
		return err
	}
	if c.Start == startNow && !x.Sent.Decided() {
		if err := x.WithClient(func(ctx context.Context, api *client.Client) error {
			feed, err := api.Changefeed(ctx, c.Changefeed, x.Read())
			if client.Reason(err) == fsm.UnknownChangefeed.String() && x.Sent.CachesRejections() {
				return nil
			}
			if err != nil || fsm.HasSlot(feed.GetSource()) {
				return err
			}
			return call.Usage("--start now is not possible").
				Because("only a PostgreSQL source has a current position").
				Next("use TS or TS/STAGE")
		}); err != nil {
			return err
		}
	}
	return x.MutatePlanned(c.Mutation, req, func(ctx context.Context) error {
		r, err := weirv1.NewTablesClient(x.API).AddTables(ctx, req)
		if err != nil {
			return err
		}
		at := show.Position(r.GetStart())
		if slices.ContainsFunc(c.Table, tablepattern.IsPattern) {
			defer noteNewTables(ctx, x, c.Changefeed)
		}
		warnings := x.Warn(slices.Concat(x.LocalWarnings, r.GetWarnings()))
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Changefeed, At: at, Warnings: warnings},
			"%s added to changefeed %s, from %s on", countAdded(ctx, x, c.Changefeed, c.Table, r.GetHeader().GetIndex()), c.Changefeed, at)
	})
}

type tableCopy struct {
	call.Mutation

	Changefeed   string       `arg:"" help:"Name of the changefeed."`
	Table        []string     `required:"" sep:"none" placeholder:"NAME" help:"Table to copy (default schema: public); repeat it, or separate with commas."`
	ExistingRows existingRows `enum:"replace,merge" default:"replace" help:"Delete the sink table's rows first (replace), or keep those that the source lacks (merge)."`
}

// Run requests a new copy of tables.
func (c *tableCopy) Run(x *call.Call) error {
	header, err := x.Header(c.Mutation)
	if err != nil {
		return err
	}
	names, err := changefeedTableNames(x, c.Changefeed, c.Table)
	if err != nil {
		return err
	}
	req := &weirv1.CopyTablesRequest{
		Header: header, Changefeed: c.Changefeed, Tables: show.Rows(names, tasks.Qualify), ExistingRows: c.ExistingRows.encode(),
	}
	return x.Send(c.Mutation, weirv1.NewTablesClient(x).CopyTables, req, func(_ context.Context, r *weirv1.CopyTablesResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Changefeed},
			"%s will be copied again once changefeed %s has caught up; watch with: weir changefeed get %s",
			strings.Join(names, ", "), c.Changefeed, shellword.Quote(c.Changefeed))
	})
}

type tableDrop struct {
	call.Mutation

	Changefeed string   `arg:"" help:"Name of the changefeed."`
	Table      []string `required:"" sep:"none" placeholder:"NAME" help:"Table to drop (default schema: public); repeat it, or separate with commas."`
}

// Run drops tables from a changefeed.
func (c *tableDrop) Run(x *call.Call) error {
	header, err := x.Header(c.Mutation)
	if err != nil {
		return err
	}
	names, err := changefeedTableNames(x, c.Changefeed, c.Table)
	if err != nil {
		return err
	}
	req := &weirv1.DropTablesRequest{Header: header, Changefeed: c.Changefeed, Tables: show.Rows(names, tasks.Qualify)}
	return x.Send(c.Mutation, weirv1.NewTablesClient(x).DropTables, req, func(_ context.Context, r *weirv1.DropTablesResponse) error {
		at := show.Position(r.GetWatermark())
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Changefeed, At: at},
			"%s dropped from changefeed %s, complete at the sink up to %s\ntheir ranges are held until these operators have ended: "+
				"weir operator list --changefeed %s",
			strings.Join(names, ", "), c.Changefeed, at, shellword.Quote(c.Changefeed))
	})
}

type tableList struct {
	Changefeed string `arg:"" help:"Name of the changefeed."`
}

// Run lists a changefeed's tables.
func (c *tableList) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		all, err := api.Tables(ctx, c.Changefeed, x.Read())
		if err != nil {
			return err
		}
		rows := show.Rows(all, show.TableRow)
		g := show.NewGrid("ID", "TABLE", "STATE", "DISPATCHERS", "LAG", "ROWS/S", "NODES")
		for i := range rows {
			row := &rows[i]
			g.Add(strconv.FormatInt(row.ID, 10), row.Table, row.State, call.Number(uint64(row.Dispatchers)), show.Ago(row.LagMS),
				show.Rate(row.RowsPerSecond), strings.Join(row.Nodes, ","))
		}
		g.AddColumnIfUsed("DETAIL", func(i int) string { return rows[i].Remark() })
		return x.JSONOrTable(map[string]any{"tables": rows}, g,
			"changefeed "+c.Changefeed+" has no tables; add one with: weir table add "+c.Changefeed+" --table NAME")
	})
}
