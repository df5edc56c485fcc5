package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/internal/planning"
)

type sourceGroup struct {
	Connection

	Install sourceInstall `cmd:"" help:"Install the event trigger by which a PostgreSQL server tells its schema changes."`
	Slots   sourceSlots   `cmd:"" help:"List the replication slots that Weir keeps at a PostgreSQL server, or remove those that nobody needs."`
}

type sourceInstall struct {
	Source string `arg:"" optional:"" placeholder:"postgres://USER@HOST:PORT/DATABASE" help:"The database, with an administrator as user."`
	Print  bool   `help:"Print the script instead, for psql."`
}

// Run carries the command out.
func (c *sourceInstall) Run(x *call) error {
	if c.Print {
		_, err := fmt.Fprintln(x.env.Stdout, postgres.InstallScript())
		return err
	}
	if c.Source == "" {
		return usage("want the database, or --print")
	}
	return x.ask(func(ctx context.Context, p plane.Plane) error {
		if err := x.administer(ctx, p, c.Source, func(sources weirv1.SourcesClient) error {
			_, err := sources.InstallEventTrigger(ctx, &weirv1.InstallEventTriggerRequest{Source: c.Source})
			return err
		}, func() error {
			_, err := runLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_INSTALL_TRIGGER, Source: c.Source})
			return err
		}); err != nil {
			return err
		}
		return x.say("the event trigger is installed")
	})
}

type sourceSlots struct {
	Source string   `arg:"" placeholder:"postgres://USER@HOST:PORT/DATABASE" help:"The database."`
	Drop   []string `placeholder:"NAME" help:"Remove a slot, whoever needs it. May be repeated."`
	Leaked bool     `help:"Remove the slots of this cluster that belong to no changefeed."`
}

// SlotRow is a replication slot as it is printed.
type SlotRow struct {
	Name string `json:"name"`
	// Changefeed is the one of this cluster that it belongs to, empty if there is none.
	Changefeed string `json:"changefeed,omitempty"`
	// State says what it is for: anchor, reading, leaked, or other-cluster.
	State string `json:"state"`
	// Position is how far the log has been let go of, RetainedBytes how much of it the server keeps for the slot.
	Position      string `json:"position"`
	RetainedBytes int64  `json:"retained_bytes"`
	// Log is the server's word on whether it still has that.
	Log string `json:"log"`
}

const slotLeaked = "leaked"

// Run carries the command out.
func (c *sourceSlots) Run(x *call) error {
	return x.ask(func(ctx context.Context, p plane.Plane) error {
		if err := c.drop(ctx, x, p); err != nil {
			return err
		}
		rows, err := x.slots(ctx, p, c.Source)
		if err != nil {
			return err
		}
		if x.asJSON() {
			return x.json(map[string]any{"slots": rows})
		}
		g := show.NewGrid("SLOT", "CHANGEFEED", "STATE", "POSITION", "RETAINED", "LOG")
		for _, r := range rows {
			g.Add(r.Name, show.Dash(r.Changefeed), r.State, r.Position, strconv.FormatInt(r.RetainedBytes>>20, 10)+" MiB", r.Log)
		}
		return x.table(g, "Weir has no replication slots there")
	})
}

// drop removes the slots that are named, and those that have leaked.
func (c *sourceSlots) drop(ctx context.Context, x *call, p plane.Plane) error {
	names := c.Drop
	if c.Leaked {
		rows, err := x.slots(ctx, p, c.Source)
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
		if err := x.administer(ctx, p, c.Source, func(sources weirv1.SourcesClient) error {
			_, err := sources.DropSlot(ctx, &weirv1.DropSlotRequest{Source: c.Source, Slot: name, Force: i < len(c.Drop)})
			return err
		}, func() error {
			_, err := runLocally(ctx, planning.DropTask(c.Source, name))
			return err
		}); err != nil {
			return err
		}
		x.note("weir: slot %s is removed", name)
	}
	return nil
}

func (x *call) slots(ctx context.Context, p plane.Plane, source string) ([]SlotRow, error) {
	var slots []*weirv1.Slot
	err := x.administer(ctx, p, source, func(sources weirv1.SourcesClient) error {
		resp, err := sources.ListSlots(ctx, &weirv1.ListSlotsRequest{Source: source})
		slots = resp.GetSlots()
		return err
	}, func() (err error) {
		slots, err = slotsLocally(ctx, p, source, x.read())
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
