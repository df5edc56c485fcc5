package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
)

// DispatcherGroup has the subcommands of weir dispatcher.
type DispatcherGroup struct {
	call.Connection

	List    dispatcherList    `cmd:"" help:"List dispatchers with their spans and nodes."`
	Owners  dispatcherOwners  `cmd:"" help:"List the owner of each key range, now or at an earlier log entry."`
	Get     dispatcherGet     `cmd:"" help:"Show one dispatcher."`
	Explain dispatcherExplain `cmd:"" help:"Explain a dispatcher's placement, why other nodes are passed over, and what it is waiting for."`
	History dispatcherHistory `cmd:"" help:"Show the last placements of a dispatcher, each with the entry that caused it."`
	Pin     dispatcherPin     `cmd:"" help:"Run a dispatcher only on the given node."`
	Unpin   dispatcherUnpin   `cmd:"" help:"Let the scheduler choose a dispatcher's node again."`
}

type dispatcherList struct {
	call.WorkFilter

	Table string `placeholder:"NAME" help:"Filter by table; requires --changefeed."`
	Node  string `placeholder:"NAME" help:"Filter by node."`
	Phase string `enum:",absent,starting,running,stopping" default:"" help:"Filter by phase: absent, starting, running or stopping."`
	Limit int    `default:"100" help:"Maximum number of rows; 0 is unlimited."`
}

// Run lists dispatchers.
func (c *dispatcherList) Run(x *call.Call) error {
	if c.Table != "" && c.Changefeed == "" {
		return call.Usage("--table %s needs a changefeed", c.Table).Next("add --changefeed NAME")
	}
	phase := map[string]weirv1.Phase{
		"absent": weirv1.Phase_PHASE_ABSENT, "starting": weirv1.Phase_PHASE_STARTING,
		"running": weirv1.Phase_PHASE_RUNNING, "stopping": weirv1.Phase_PHASE_STOPPING,
	}[c.Phase]
	filters := &weirv1.ListDispatchersRequest{Changefeed: c.Name(), IncludeGroups: c.Groups, Node: c.Node, Phase: phase}
	if c.Table != "" {
		table := tasks.Qualify(c.Table)
		filters.Schema, filters.Table = table.GetSchema(), table.GetName()
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		filters.Read = x.Read()
		all, more, err := call.Collect(api.Dispatchers(ctx, filters), c.Limit)
		if err != nil {
			return err
		}
		rows := show.Rows(all, show.DispatcherRow)
		g := show.NewGrid("ID", "CHANGEFEED", "TABLE", "KEYS", "PHASE", "NODE", "EPOCH", "POSITION", "LAG", "OPERATOR")
		for i := range rows {
			row := &rows[i]
			position, lag := latestProgress(row)
			g.Add(call.Number(row.ID), row.Changefeed, show.TableLabel(row.Table), row.Keys, row.Phase, row.Node, row.Epoch, position, lag, row.Operator)
		}
		g.AddColumnIfUsed("PINNED TO", func(i int) string { return rows[i].PinnedNode })
		return x.PrintList("dispatchers", rows, more, g, "no dispatchers match")
	})
}

// latestProgress returns the progress last reported to the leader, or else the stored position.
func latestProgress(d *show.Dispatcher) (position, lag string) {
	if d.Progress == nil || d.Shard {
		return d.Position, ""
	}
	return d.Progress.Position, show.Ago(d.Progress.LagMS)
}

type dispatcherGet struct {
	Dispatcher call.DispatcherRef `arg:"" help:"Id of the dispatcher, or GROUP/SHARD."`
}

// Run shows one dispatcher.
func (c *dispatcherGet) Run(x *call.Call) error {
	id, err := c.Dispatcher.Resolve(x)
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		d, err := api.Dispatcher(ctx, id, x.Read())
		if err != nil {
			return err
		}
		row := show.DispatcherRow(d)
		if x.AsJSON() {
			return x.JSON(row)
		}
		if row.Shard {
			return x.PrintFacts(call.ShardFacts(d))
		}
		pairs := [][2]string{
			{"id", call.Number(row.ID)},
			{"changefeed", row.Changefeed},
			{"table", fmt.Sprintf("%s (id %d)", show.TableLabel(row.Table), row.TableID)},
			{"keys", row.Keys},
			{"phase", row.Phase + ", since " + show.Entry(row.PhaseAt)},
			{"node", row.Node},
			{"incarnation", row.Incarnation},
			{"epoch", row.Epoch},
			{"placed at", show.Entry(row.PlacedAt)},
			{"operator", row.Operator},
			{"held by removal", row.HeldBy},
			{"stored position", row.Position},
			{"failures", strconv.FormatUint(uint64(row.Failures), 10)},
		}
		pairs = append(pairs, call.PresentFacts([2]string{"pinned to", row.PinnedNode})...)
		if pr := row.Progress; pr != nil {
			idle := ""
			if pr.Idle {
				idle = ", with nothing left to do"
			}
			rows := max(pr.Rows, pr.CopiedRows) // a moved copy has not started over
			pairs = append(pairs, [2]string{"progress", fmt.Sprintf("%s, %d rows, lag %s%s", pr.Position, rows, show.Ago(pr.LagMS), idle)})
			if pr.Copying {
				pairs = append(pairs, [2]string{"copying", show.Copy{Rows: pr.CopiedRows, Total: pr.CopyTotal, ETAMS: pr.CopyETAMS}.Summary()})
			}
			if pr.SkipReason != "" {
				pairs = append(pairs, SkipFacts(row.Changefeed, show.SkippedTable{Table: row.Table, Reason: pr.SkipReason, Detail: pr.SkipDetail})...)
			}
		}
		return x.PrintFacts(pairs)
	})
}

type dispatcherHistory struct {
	Dispatcher call.DispatcherRef `arg:"" help:"Id of the dispatcher, which may have been removed, or GROUP/SHARD."`
}

// Run shows a dispatcher's placement history.
func (c *dispatcherHistory) Run(x *call.Call) error {
	id, err := c.Dispatcher.Resolve(x)
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		r, err := api.History(ctx, id, x.Read())
		if err != nil {
			return err
		}
		rows := show.History(r)
		if x.AsJSON() {
			return x.JSON(map[string]any{"dispatcher": id, "exists": r.GetDispatcher() != nil, "placements": rows})
		}
		if err := x.Table(show.HistoryGrid(rows), fmt.Sprintf("dispatcher %d has had no placement yet", id)); err != nil {
			return err
		}
		if r.GetDispatcher() == nil {
			x.Note("weir: dispatcher %d no longer exists; showing its retained history", id)
		}
		return nil
	})
}

// SkipFacts describes a skipped table, and how to replicate it again.
func SkipFacts(changefeed string, t show.SkippedTable) [][2]string {
	m := advice.Parse(t.Detail)
	return [][2]string{
		{"skipped", t.Table + ": " + t.Reason + ": " + m.Problem()},
		{"  next step", cmp.Or(m.Step(), "fix the cause")},
		{"  copy it again", "weir table copy " + shellword.Quote(changefeed) + " --table " + shellword.Quote(t.Table)},
	}
}
