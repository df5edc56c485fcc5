package cli

import (
	"context"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/source/postgres"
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
	ctx, cancel := x.limited()
	defer cancel()
	if err := postgres.Install(ctx, c.Source); err != nil {
		return err
	}
	return x.say("the event trigger is installed")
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

// The states of slots.
const (
	slotAnchor  = "anchor"
	slotReading = "reading"
	slotLeaked  = "leaked"
	slotOther   = "other-cluster"
)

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
	for _, name := range names {
		if err := postgres.DropSlot(ctx, c.Source, name); err != nil {
			return err
		}
		x.note("weir: slot %s is removed", name)
	}
	return nil
}

// slots lists the slots with what they are for, by the changefeeds that there are.
func (x *call) slots(ctx context.Context, p plane.Plane, source string) ([]SlotRow, error) {
	slots, err := postgres.Slots(ctx, source)
	if err != nil {
		return nil, err
	}
	status, err := p.Status(ctx, false, x.read())
	if err != nil {
		return nil, err
	}
	feeds, err := p.Changefeeds(ctx, x.read())
	if err != nil {
		return nil, err
	}
	owners := map[string]string{}
	for _, f := range feeds {
		if isServer(f.GetSource()) {
			owners[postgres.SlotName(status.GetCluster(), f.GetName())] = f.GetName()
		}
	}
	rows := make([]SlotRow, 0, len(slots))
	for _, s := range slots {
		row := SlotRow{Name: s.Name, Position: s.Confirmed.String(), RetainedBytes: s.RetainedBytes, Log: s.Status, State: slotAnchor}
		row.Changefeed = owners[s.Anchor()]
		switch {
		case s.Temporary:
			row.State = slotReading
		case row.Changefeed != "":
		case s.OfCluster(status.GetCluster()):
			row.State = slotLeaked
		default:
			row.State = slotOther
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// dropAnchor removes the slot of a changefeed that is being removed.
func (x *call) dropAnchor(ctx context.Context, p plane.Plane, source, changefeed string) {
	status, err := p.Status(ctx, false, x.read())
	if err == nil {
		err = postgres.DropSlot(ctx, source, postgres.SlotName(status.GetCluster(), changefeed))
	}
	if err != nil {
		x.note("weir: the replication slot at the source could not be removed, and makes the server keep its log: %v; try again with: weir source slots --leaked %s", err, source)
	}
}
