package changefeed

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/source/postgres"
)

// SourceGroup has the subcommands of weir source.
type SourceGroup struct {
	call.Connection

	Install   sourceInstall   `cmd:"" help:"Install the event trigger that captures PostgreSQL schema changes."`
	Uninstall sourceUninstall `cmd:"" help:"Remove the event trigger from a database that no changefeed reads."`
	Slots     sourceSlots     `cmd:"" help:"List or drop Weir's replication slots on a PostgreSQL server."`
}

type sourceInstall struct {
	Source string `arg:"" optional:"" placeholder:"postgres://USER@HOST:PORT/DATABASE" help:"The database, with an administrator as user."`
	Print  bool   `help:"Print the script instead, for psql."`
}

// Run installs or prints the event trigger.
func (c *sourceInstall) Run(x *call.Call) error {
	c.Source = feeduri.WithTLSMode(c.Source)
	if c.Print && x.AsJSON() {
		return x.JSON(map[string]string{"script": postgres.InstallScript()})
	}
	if c.Print {
		_, err := fmt.Fprintln(x.Env.Stdout, postgres.InstallScript())
		return err
	}
	if c.Source == "" {
		return call.Usage("the command needs one target").Next("give either a database URI or --print")
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		var warnings []*weirv1.Problem
		if err := x.Administer(ctx, api, c.Source, func(sources weirv1.SourcesClient) error {
			resp, err := sources.InstallEventTrigger(ctx, &weirv1.InstallEventTriggerRequest{Source: c.Source})
			warnings = resp.GetWarnings()
			return err
		}, func() error {
			result, err := call.RunLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_INSTALL_TRIGGER, Source: c.Source})
			warnings = result.GetWarnings()
			return err
		}); err != nil {
			return err
		}
		return x.JSONOrLine(struct {
			Installed bool              `json:"installed"`
			Warnings  []call.ProblemRow `json:"warnings,omitempty"`
		}{true, x.Warn(warnings)}, "the event trigger is installed")
	})
}

type sourceUninstall struct {
	Source string `arg:"" placeholder:"postgres://USER@HOST:PORT/DATABASE" help:"The database, with an administrator as user."`
}

// Run removes the event trigger.
func (c *sourceUninstall) Run(x *call.Call) error {
	c.Source = feeduri.WithTLSMode(c.Source)
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		if err := x.Administer(ctx, api, c.Source, func(sources weirv1.SourcesClient) error {
			_, err := sources.UninstallEventTrigger(ctx, &weirv1.UninstallEventTriggerRequest{Source: c.Source})
			return err
		}, func() error {
			_, err := call.RunLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_UNINSTALL_TRIGGER, Source: c.Source})
			return err
		}); err != nil {
			return err
		}
		return x.JSONOrLine(map[string]bool{"installed": false}, "the event trigger is removed")
	})
}

type sourceSlots struct {
	Source string   `arg:"" placeholder:"postgres://USER@HOST:PORT/DATABASE" help:"The database."`
	Drop   []string `placeholder:"NAME" help:"Drop this slot even if a changefeed needs it; repeatable."`
	Leaked bool     `help:"Drop this cluster's slots that belong to no changefeed."`
}

// SlotRow is a replication slot as it is printed.
type SlotRow struct {
	Name string `json:"name"`
	// Changefeed is the slot's owner in this cluster, if any.
	Changefeed string `json:"changefeed,omitempty"`
	// State is anchor, reading, leaked or other-cluster.
	State string `json:"state"`
	// Position is the slot's confirmed position, and RetainedBytes the size of the WAL that it retains.
	Position      string `json:"position"`
	RetainedBytes int64  `json:"retained_bytes"`
	// Log is PostgreSQL's wal_status.
	Log string `json:"log"`
}

const slotLeaked = "leaked"

// Run drops the selected slots and lists the rest.
func (c *sourceSlots) Run(x *call.Call) error {
	c.Source = feeduri.WithTLSMode(c.Source)
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		if err := c.drop(ctx, x, api); err != nil {
			return err
		}
		rows, err := slots(ctx, x, api, c.Source)
		if err != nil {
			return err
		}
		g := show.NewGrid("SLOT", "CHANGEFEED", "STATE", "POSITION", "RETAINED", "LOG")
		for _, r := range rows {
			g.Add(r.Name, show.Dash(r.Changefeed), r.State, r.Position, strconv.FormatInt(r.RetainedBytes>>20, 10)+" MiB", r.Log)
		}
		return x.JSONOrTable(map[string]any{"slots": rows}, g, "Weir has no replication slots there")
	})
}

// drop drops the slots that --drop and --leaked select.
func (c *sourceSlots) drop(ctx context.Context, x *call.Call, api *client.Client) error {
	names := c.Drop
	if c.Leaked {
		rows, err := slots(ctx, x, api, c.Source)
		if err != nil {
			return err
		}
		for _, row := range rows {
			if row.State == slotLeaked {
				names = append(names, row.Name)
			}
		}
	}
	for i, name := range names {
		if err := x.Administer(ctx, api, c.Source, func(sources weirv1.SourcesClient) error {
			_, err := sources.DropSlot(ctx, &weirv1.DropSlotRequest{Source: c.Source, Slot: name, Force: i < len(c.Drop)})
			return err
		}, func() error {
			_, err := call.RunLocally(ctx, tasks.DropTask(c.Source, name))
			return err
		}); err != nil {
			return err
		}
		x.Note("weir: slot %s is removed", name)
	}
	return nil
}

func slots(ctx context.Context, x *call.Call, api *client.Client, source string) ([]SlotRow, error) {
	var slots []*weirv1.Slot
	err := x.Administer(ctx, api, source, func(sources weirv1.SourcesClient) error {
		resp, err := sources.ListSlots(ctx, &weirv1.ListSlotsRequest{Source: source})
		slots = resp.GetSlots()
		return err
	}, func() (err error) {
		slots, err = call.SlotsLocally(ctx, api, source, x.Read())
		return err
	})
	rows := make([]SlotRow, len(slots))
	for i, s := range slots {
		rows[i] = SlotRow{
			Name: s.GetName(), Changefeed: s.GetChangefeed(), State: strings.ReplaceAll(show.Word(s.GetState().String(), "SLOT_STATE_"), "_", "-"),
			Position: show.Position(s.GetConfirmed()), RetainedBytes: s.GetRetainedBytes(), Log: s.GetWalStatus(),
		}
	}
	return rows, err
}
