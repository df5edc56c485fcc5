package changefeed

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Commands has the subcommands of weir changefeed.
type Commands struct {
	call.Connection

	Create changefeedCreate `cmd:"" help:"Create a changefeed and start replicating."`
	Check  changefeedCheck  `cmd:"" help:"List every problem of a new or existing changefeed's source and sink, and change nothing."`
	List   changefeedList   `cmd:"" help:"List the changefeeds."`
	Get    changefeedGet    `cmd:"" help:"Show one changefeed."`
	Wait   changefeedWait   `cmd:"" help:"Wait until the sink has everything that was committed at the source before this command."`
	Verify changefeedVerify `cmd:"" help:"Compare the sink with the source while both are written, and optionally repair it."`
	Pause  changefeedPause  `cmd:"" help:"Stop every dispatcher of a changefeed and keep its state."`
	Update changefeedUpdate `cmd:"" help:"Change settings of a paused or failed changefeed, or the placement rules, --lag-threshold or --verify-every of any."`
	Resume changefeedResume `cmd:"" help:"Resume a paused or failed changefeed, optionally rewinding it."`
	Remove changefeedRemove `cmd:"" help:"Remove a changefeed and its dispatchers. Alias: delete."`

	Migrate changefeedMigrate `cmd:"" help:"Switch a paused PostgreSQL changefeed from wal2json to pgoutput."`
}

type changefeedCreate struct {
	call.Mutation

	Name   string `arg:"" help:"Name of the new changefeed."`
	Source string `required:"" placeholder:"URI" help:"postgres://USER@HOST:PORT/DATABASE (no password), wal2json:PATH, or wal2json:PATH?follow=true for a growing file."`
	Sink   string `required:"" placeholder:"URI" help:"sqlite:PATH, or postgres:// or mysql://USER@HOST:PORT/DATABASE (no password)."`

	CreateFlags
	CustomSinkFlags
	cluster.PlacementFlags
	MonitoringFlags
}

// CreateFlags holds the flags that changefeed create and changefeed check share.
type CreateFlags struct {
	Table  []string `sep:"none" placeholder:"NAME[,split=K][,at=KEY:KEY...]" help:"Table to replicate (default schema: public) or a pattern such as public.*, split into K even spans or at the given keys; repeat it, or separate with commas. A name selects only that table, and a pattern also later tables that match it."`
	Start  string   `default:"0" placeholder:"POSITION" help:"Start position: TS or TS/STAGE. 0 is the beginning and copies a database's existing rows; now skips the copy."`
	Unseen bool     `help:"Accept tables that are not in the source yet."`
	Sync   uint64   `name:"sync-point-every" placeholder:"TS" help:"Create a sync point at every multiple of this ts interval. Default: none."`

	NewTables    string       `enum:",add,ignore" default:"" placeholder:"add|ignore" help:"By default, a table created later at a PostgreSQL source joins if --table selects it. With add and no pattern, every such table joins; with ignore, none."`
	Exclude      []string     `sep:"none" placeholder:"PATTERN" help:"PostgreSQL tables that neither match a --table pattern nor join later; * stands for any text; repeat it, or separate with commas."`
	ExistingRows existingRows `enum:",replace,merge" default:"" placeholder:"replace|merge" help:"Delete or keep the rows that a sink table has before its copy. Default: reject such a table."`
}

func (c *CreateFlags) request(x *call.Call, name, source, sink string) (*weirv1.CreateChangefeedRequest, error) {
	tables, err := parseTables(c.Table, c.Start, c.Unseen)
	if err != nil {
		return nil, err
	}
	source, err = anySource(x, source)
	if err != nil {
		return nil, err
	}
	sink, err = anySink(x, sink)
	if err != nil {
		return nil, err
	}
	if customSource(source) {
		tables.Exclude, tables.ExistingRows = c.Exclude, c.ExistingRows.encode()
		if err := withoutPlanning(tables); err != nil {
			return nil, err
		}
	}
	exclude, err := excludedNames(x, name, source, c.Exclude)
	if err != nil {
		return nil, err
	}
	req := &weirv1.CreateChangefeedRequest{
		Name: name, Source: source, Sink: sink, SyncPointEvery: c.Sync,
		Tables: tables.GetTables(), Validation: tables.GetValidation(), Start: tables.GetStart(), StartMode: tables.GetStartMode(),
		NewTables: map[string]weirv1.NewTables{"add": weirv1.NewTables_NEW_TABLES_ADD, "ignore": weirv1.NewTables_NEW_TABLES_IGNORE}[c.NewTables],
		Exclude:   exclude, ExistingRows: c.ExistingRows.encode(),
		SinkFenced: true,
	}
	creation := feeduri.Creation{
		Source: source, NewTables: c.NewTables, Exclude: exclude, HasStart: !position.IsZero(req.GetStart()),
		ReplacesRows: req.GetExistingRows() == weirv1.ExistingRows_EXISTING_ROWS_REPLACE,
	}
	if field, problem := creation.CheckScope(); field != "" {
		return nil, call.Usage("--%s %s", strings.ReplaceAll(field, "_", "-"), problem)
	}
	return req, nil
}

// Run creates a changefeed.
func (c *changefeedCreate) Run(x *call.Call) error {
	req, err := c.request(x, c.Name, c.Source, c.Sink)
	if err != nil {
		return err
	}
	if err := c.check(req.GetSource()); err != nil {
		return err
	}
	if err := c.AddTo(req); err != nil {
		return err
	}
	if err := c.describeSink(x, req); err != nil {
		return err
	}
	given := proto.CloneOf(req) // planning on this machine rewrites the request
	req.Header, err = x.Header(c.Mutation)
	if err != nil {
		return err
	}
	err = x.MutatePlanned(c.Mutation, req, func(ctx context.Context) error {
		explain := x.WatchBlockers(ctx, req)
		r, err := weirv1.NewChangefeedsClient(x.API).CreateChangefeed(ctx, req)
		err = explain(err)
		if err != nil {
			return err
		}
		if err := sendSettings(ctx, x, req.GetHeader(), c.Name, c.settings(c.Name)); err != nil {
			return err
		}
		warnings := x.Warn(slices.Concat(x.LocalWarnings, r.GetWarnings()))
		warnings = append(warnings, cluster.WarnUnmatched(ctx, x, "", given.GetPlacement())...)
		if len(c.Table) == 0 && !x.Sent.Decided() && !customSource(given.GetSource()) {
			defer noteOffered(ctx, x, c.Name, given.GetSource())
		}
		if fsm.HasSlot(given.GetSource()) {
			defer noteNewTables(ctx, x, c.Name)
		}
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Name, ChangefeedID: r.GetChangefeedId(), Warnings: warnings},
			"changefeed %s is created with %s; watch its health with: weir changefeed get %s",
			c.Name, countAdded(ctx, x, c.Name, c.Table, r.GetHeader().GetIndex()), shellword.Quote(c.Name))
	})
	noteOtherErrors(x, given, err)
	return err
}

type changefeedPause struct {
	call.Mutation

	Name string `arg:"" help:"Name of the changefeed."`
}

// Run pauses a changefeed.
func (c *changefeedPause) Run(x *call.Call) error {
	req := &weirv1.PauseChangefeedRequest{Name: c.Name}
	return x.Send(c.Mutation, weirv1.NewChangefeedsClient(x).PauseChangefeed, req, func(_ context.Context, r *weirv1.PauseChangefeedResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Name},
			"changefeed %s is paused; its dispatchers stop as these operators end: weir operator list --changefeed %s", c.Name, shellword.Quote(c.Name))
	})
}

type changefeedUpdate struct {
	call.Mutation

	Name   string  `arg:"" help:"Name of the changefeed."`
	Source string  `placeholder:"URI" help:"New source URI."`
	Sink   string  `placeholder:"URI" help:"New sink URI. The sink must have everything that the changefeed has written so far."`
	Sync   *uint64 `name:"sync-point-every" placeholder:"TS" help:"Create a sync point at every multiple of this ts interval; 0 disables."`

	cluster.PlacementFlags
	MonitoringFlags
}

// Run updates a changefeed's settings.
func (c *changefeedUpdate) Run(x *call.Call) error {
	if err := c.check(""); err != nil {
		return err
	}
	settings := c.settings(c.Name)
	needsPause := c.Source != "" || c.Sink != "" || c.Sync != nil
	switch {
	case c.Given() && (needsPause || len(settings) > 0):
		return call.Usage("--require and --spread-by are changed by a request of their own").
			Next("change the other settings with a second command")
	case c.Given():
		return c.UpdateRules(x, c.Mutation, c.Name)
	case needsPause:
		return c.update(x)
	case len(settings) > 0:
		return updateSettings(x, c.Mutation, c.Name, settings)
	default:
		return call.Usage("nothing to update").
			Next("use --source, --sink, --sync-point-every, --lag-threshold, --verify-every, --require or --spread-by")
	}
}

func (c *changefeedUpdate) update(x *call.Call) error {
	req := &weirv1.UpdateChangefeedRequest{Name: c.Name, SyncPointEvery: c.Sync, Validate: c.Source != "" && !customSource(c.Source)}
	var err error
	if c.Source != "" {
		req.Source, err = anySource(x, c.Source)
		if err != nil {
			return err
		}
	}
	if c.Sink != "" {
		req.Sink, err = sinkURI("--sink", c.Sink)
		if err != nil {
			return err
		}
	}
	req.Header, err = x.Header(c.Mutation)
	if err != nil {
		return err
	}
	send := func(ctx context.Context) error {
		r, err := weirv1.NewChangefeedsClient(x.API).UpdateChangefeed(ctx, req)
		if err == nil {
			err = sendSettings(ctx, x, req.GetHeader(), c.Name, c.settings(c.Name))
		}
		if err != nil {
			return err
		}
		warnings := x.Warn(slices.Concat(x.LocalWarnings, r.GetWarnings()))
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Name, Warnings: warnings},
			"changefeed %s is updated; resume it with: weir changefeed resume %s", c.Name, shellword.Quote(c.Name))
	}
	if c.Source != "" && c.Sink == "" { // only the leader can have a new sink checked, so that has no fallback to this machine
		return x.MutatePlanned(c.Mutation, req, send)
	}
	return x.Mutate(c.Mutation, req, send)
}

type changefeedMigrate struct {
	call.Mutation

	Name string `arg:"" help:"Name of the changefeed."`
}

// Run switches a changefeed to pgoutput.
func (c *changefeedMigrate) Run(x *call.Call) error {
	req := &weirv1.MigrateChangefeedRequest{Name: c.Name}
	return x.Send(c.Mutation, weirv1.NewChangefeedsClient(x).MigrateChangefeed, req, func(_ context.Context, r *weirv1.MigrateChangefeedResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Name},
			"changefeed %s is migrated to pgoutput; resume it with: weir changefeed resume %s", c.Name, shellword.Quote(c.Name))
	})
}

type changefeedResume struct {
	call.Mutation

	Name  string `arg:"" help:"Name of the changefeed."`
	From  string `placeholder:"POSITION" help:"Resume from TS or TS/STAGE, at or below the watermark. Default: each dispatcher's position."`
	Force bool   `help:"Allow --from below the watermark: rewind and write all later changes again, in a new run. Also allow a resume after START_BEYOND_WAL."`

	Recopy bool `help:"Start at a new replication slot and copy all tables again, after the source has lost the slot or changes."`
}

// Run resumes or rewinds a changefeed.
func (c *changefeedResume) Run(x *call.Call) error {
	if c.Recopy {
		return c.recopy(x)
	}
	header, err := x.Header(c.Mutation)
	if err != nil {
		return err
	}
	req := &weirv1.ResumeChangefeedRequest{Header: header, Name: c.Name, Force: c.Force, Validate: c.From != ""}
	mutate := x.Mutate
	if c.From != "" {
		from, err := call.ParsePosition("--from", c.From)
		if err != nil {
			return err
		}
		req.From, mutate = position.Encode(from), x.MutatePlanned
	}
	return mutate(c.Mutation, req, func(ctx context.Context) error {
		r, err := weirv1.NewChangefeedsClient(x.API).ResumeChangefeed(ctx, req)
		if err != nil {
			return err
		}
		where := ""
		if c.From != "" {
			where = fmt.Sprintf(" from %s, in run %d", c.From, r.GetRun())
		}
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Name, Run: r.GetRun()}, "changefeed %s is resumed%s", c.Name, where)
	})
}
