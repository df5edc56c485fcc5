package cli

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/changefeed"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/cli/group"
	"github.com/weir-project/weir/cmd/weir/internal/configfile"
	"github.com/weir-project/weir/cmd/weir/internal/dev"
)

// commands is the root of the kong grammar.
type commands struct {
	PrintVersion versionFlag `name:"version" help:"Print the version and exit."`

	Group group.Commands `cmd:"" group:"groups" help:"Manage groups: list, explain and move their shards, and drain their workers."`
	Run   group.RunCmd   `cmd:"" group:"groups" help:"Run a command as a singleton, or once for each shard that this worker owns."`
	SQL   group.SQLGroup `cmd:"" name:"sql" group:"groups" help:"Print the DDL of the SQL fence, for your own migrations."`

	Changefeed changefeed.Commands     `cmd:"" group:"replication" help:"Manage changefeeds (replication jobs)."`
	Table      changefeed.TableGroup   `cmd:"" group:"replication" help:"Add, copy, drop and list a changefeed's tables."`
	Source     changefeed.SourceGroup  `cmd:"" group:"replication" help:"Manage replication slots and event triggers at PostgreSQL sources."`
	Sink       changefeed.SinkGroup    `cmd:"" group:"replication" help:"Release stale claims at sinks."`
	Agent      cluster.AgentCmd        `cmd:"" group:"replication" help:"Run an agent, the node that replicates tables."`
	Node       cluster.NodeGroup       `cmd:"" group:"replication" help:"List, label, drain and fence nodes."`
	Dispatcher cluster.DispatcherGroup `cmd:"" group:"replication" help:"List and inspect dispatchers, which each replicate a range of keys."`
	Barrier    changefeed.BarrierGroup `cmd:"" group:"replication" help:"Inspect and resolve barriers (schema changes and sync points)."`

	Dev      devCmd                `cmd:"" group:"cluster" help:"Run a local development cluster."`
	Server   cluster.ServerCmd     `cmd:"" group:"cluster" help:"Run a control-plane server, optionally with an embedded agent."`
	Status   cluster.StatusCmd     `cmd:"" group:"cluster" help:"Show on one screen what is running, what is wrong, and what to do."`
	Events   cluster.EventsCmd     `cmd:"" group:"cluster" help:"List what happened at a time of day: requests, failovers, failures and concerns."`
	Watch    cluster.WatchCmd      `cmd:"" group:"cluster" help:"Print changes to the cluster as they happen."`
	Cluster  cluster.Commands      `cmd:"" group:"cluster" help:"Show cluster status; manage membership and upgrades."`
	Operator cluster.OperatorGroup `cmd:"" group:"cluster" help:"Request, wait for and cancel scheduling operations, such as moves."`
	Request  cluster.RequestGroup  `cmd:"" group:"cluster" help:"Look up the result of an earlier request."`
	Policy   cluster.PolicyGroup   `cmd:"" group:"cluster" help:"Show and set cluster-wide limits and deadlines."`
	TLS      cluster.TLSGroup      `cmd:"" name:"tls" group:"cluster" help:"Create and revoke certificates for mutual TLS."`
	Backup   cluster.BackupGroup   `cmd:"" group:"cluster" help:"Create and verify backups. Restore one with weir server restore."`

	Kubernetes cluster.KubernetesGroup `cmd:"" group:"cluster" help:"Helpers for the Helm chart, and for workers in pods."`

	Log         cluster.LogGroup    `cmd:"" group:"tools" help:"Inspect and replay the Raft log."`
	Debug       debugGroup          `cmd:"" group:"tools" help:"Collect information for a bug report."`
	Scenario    scenarioGroup       `cmd:"" group:"tools" help:"Run scripts against the state machine."`
	Conformance conformanceCmd      `cmd:"" group:"tools" help:"Check that a worker in any language follows the protocol."`
	Completion  completionCmd       `cmd:"" group:"tools" help:"Print a completion script for a shell."`
	Version     versionCmd          `cmd:"" group:"tools" help:"Print the version."`
	Help        helpCmd             `cmd:"" group:"tools" help:"Show the help of a command."`
	Manual      manualCmd           `cmd:"" hidden:"" help:"Write the man pages."`
	DemoWorker  group.DemoWorkerCmd `cmd:"" hidden:"" help:"Run a worker of the demo shards."`
}

const description = "Weir assigns shards of work to workers and ensures that each shard has at most one writer.\n\n" +
	"Exit codes: 0 success, 1 failure, 2 usage error, 3 rejected, 4 cluster unavailable, 5 outcome unknown."

// newParser builds the grammar for a command line.
func newParser(x *call.Call, args []string) (*kong.Kong, error) {
	return kong.New(&commands{},
		kong.IgnoreFields(otherCommands(args)...),
		kong.Name("weir"),
		kong.Description(description),
		kong.Writers(x.Env.Stdout, x.Env.Stderr),
		kong.Exit(func(code int) { panic(call.ExitedError{Code: code}) }),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, FlagsLast: true, NoExpandSubcommands: true, WrapUpperBound: 120}),
		kong.Help(printHelp),
		kong.ExplicitGroups([]kong.Group{
			{Key: "groups", Title: "Shard groups:"},
			{Key: "replication", Title: "Replication:"},
			{Key: "cluster", Title: "The cluster:"},
			{Key: "tools", Title: "Tools:"},
		}),
		kong.Vars{"dev_port": strconv.Itoa(dev.DefaultPort)},
		kong.Bind(x),
		kong.KindMapper(reflect.String, kong.MapperFunc(decodeString)),
		decimal[int](), decimal[int32](), decimal[int64](), decimal[uint](), decimal[uint16](), decimal[uint32](), decimal[uint64](),
	)
}

// decimal makes the flags of an integer type refuse a leading zero, because kong would read 010 as 8.
func decimal[T any]() kong.Option {
	standard := kong.NewRegistry().RegisterDefaults().ForType(reflect.TypeFor[T]())
	return kong.TypeMapper(reflect.TypeFor[T](), kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		if text, isText := ctx.Scan.Peek().Value.(string); isText && octal.MatchString(text) {
			return configfile.CheckInteger(text)
		}
		return standard.Decode(ctx, target)
	}))
}

var octal = regexp.MustCompile(`^[+-]?0[\d_]`)

// decodeString accepts any letter case in a value that has fixed choices.
func decodeString(ctx *kong.DecodeContext, target reflect.Value) error {
	if err := ctx.Scan.PopValueInto("string", target.Addr().Interface()); err != nil {
		return err
	}
	if lower := strings.ToLower(target.String()); ctx.Value.Enum != "" && ctx.Value.EnumMap()[lower] {
		target.SetString(lower)
	}
	return nil
}

// otherCommands returns a pattern for the top-level commands other than the one that args selects, if any. Building the whole
// grammar takes longer than running most commands.
func otherCommands(args []string) []string {
	var others []string
	selected := false
	for field := range reflect.TypeFor[commands]().Fields() {
		switch _, isCommand := field.Tag.Lookup("cmd"); {
		case !isCommand:
		case len(args) > 0 && args[0] == strings.ToLower(field.Name):
			selected = true
		default:
			others = append(others, field.Name)
		}
	}
	if !selected {
		return nil
	}
	return []string{`^commands\.(` + strings.Join(others, "|") + `)$`}
}

// Run executes a command line, given without the program name, and returns the exit code.
func Run(ctx context.Context, env call.Env, args []string) int {
	if env.Getenv == nil {
		env.Getenv = func(string) string { return "" }
	}
	if len(args) > 0 && args[0] == completeWord {
		return printCompletions(ctx, env, args[1:])
	}
	x := &call.Call{Context: ctx, Env: env, Args: canonicalArgs(args)}
	defer func() { x.Log.Flush() }()
	err := execute(x)
	x.PrintHeldNotes()
	if x.API != nil {
		x.API.Close()
	}
	if done, ok := errors.AsType[call.ExitedError](err); ok {
		return done.Code
	}
	if err != nil {
		x.PrintError(err)
		return call.ExitCode(err)
	}
	return 0
}

func execute(x *call.Call) (err error) {
	defer func() { // kong's exit hook panics after printing help
		switch e := recover().(type) {
		case nil:
		case call.ExitedError:
			err = e
		default:
			panic(e)
		}
	}()
	parser, err := newParser(x, x.Args)
	if err != nil {
		return fmt.Errorf("commands: %w", err)
	}
	line, err := parser.Parse(x.Args)
	if err != nil {
		return parseError(err)
	}
	x.Line = line
	return line.Run(x)
}

// processFlags returns the flags of weir server and weir agent.
func processFlags(x *call.Call) (flags []*kong.Flag, _ error) {
	parser, err := newParser(x, nil)
	if err != nil {
		return nil, fmt.Errorf("commands: %w", err)
	}
	for _, command := range parser.Model.Children {
		if command.Name == "server" || command.Name == "agent" {
			flags = append(flags, command.Flags...)
		}
	}
	return flags, nil
}
