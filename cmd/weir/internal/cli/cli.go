package cli

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/cmd/weir/internal/dev"
)

// commands is the root of the kong grammar.
type commands struct {
	PrintVersion versionFlag `name:"version" help:"Print the version and exit."`

	Group groupCommands `cmd:"" group:"groups" help:"Manage groups: list, explain and move their shards, and drain their workers."`
	Run   runCmd        `cmd:"" group:"groups" help:"Run a command as a singleton, or once for each shard that this worker owns."`
	SQL   sqlGroup      `cmd:"" name:"sql" group:"groups" help:"Print the DDL of the SQL fence, for your own migrations."`

	Changefeed changefeedGroup `cmd:"" group:"replication" help:"Manage changefeeds (replication jobs)."`
	Table      tableGroup      `cmd:"" group:"replication" help:"Add, copy, drop and list a changefeed's tables."`
	Source     sourceGroup     `cmd:"" group:"replication" help:"Manage replication slots and event triggers at PostgreSQL sources."`
	Sink       sinkGroup       `cmd:"" group:"replication" help:"Release stale claims at sinks."`
	Agent      agentCmd        `cmd:"" group:"replication" help:"Run an agent, the node that replicates tables."`
	Node       nodeGroup       `cmd:"" group:"replication" help:"List, label, drain and fence nodes."`
	Dispatcher dispatcherGroup `cmd:"" group:"replication" help:"List and inspect dispatchers, which each replicate a range of keys."`
	Barrier    barrierGroup    `cmd:"" group:"replication" help:"Inspect and resolve barriers (schema changes and sync points)."`

	Dev      devCmd        `cmd:"" group:"cluster" help:"Run a local development cluster."`
	Server   serverCmd     `cmd:"" group:"cluster" help:"Run a control-plane server, optionally with an embedded agent."`
	Status   statusCmd     `cmd:"" group:"cluster" help:"Show on one screen what is running, what is wrong, and what to do."`
	Events   eventsCmd     `cmd:"" group:"cluster" help:"List what happened at a time of day: requests, failovers, failures and concerns."`
	Watch    watchCmd      `cmd:"" group:"cluster" help:"Print changes to the cluster as they happen."`
	Cluster  clusterGroup  `cmd:"" group:"cluster" help:"Show cluster status; manage membership and upgrades."`
	Operator operatorGroup `cmd:"" group:"cluster" help:"Request, wait for and cancel scheduling operations, such as moves."`
	Request  requestGroup  `cmd:"" group:"cluster" help:"Look up the result of an earlier request."`
	Policy   policyGroup   `cmd:"" group:"cluster" help:"Show and set cluster-wide limits and deadlines."`
	TLS      tlsGroup      `cmd:"" name:"tls" group:"cluster" help:"Create and revoke certificates for mutual TLS."`
	Backup   backupGroup   `cmd:"" group:"cluster" help:"Create and verify backups. Restore one with weir server restore."`

	Kubernetes kubernetesGroup `cmd:"" group:"cluster" help:"Helpers for the Helm chart, and for workers in pods."`

	Log         logGroup       `cmd:"" group:"tools" help:"Inspect and replay the Raft log."`
	Debug       debugGroup     `cmd:"" group:"tools" help:"Collect information for a bug report."`
	Scenario    scenarioGroup  `cmd:"" group:"tools" help:"Run scripts against the state machine."`
	Conformance conformanceCmd `cmd:"" group:"tools" help:"Check that a worker in any language follows the protocol."`
	Completion  completionCmd  `cmd:"" group:"tools" help:"Print a completion script for a shell."`
	Version     versionCmd     `cmd:"" group:"tools" help:"Print the version."`
	Help        helpCmd        `cmd:"" group:"tools" help:"Show the help of a command."`
	Manual      manualCmd      `cmd:"" hidden:"" help:"Write the man pages."`
	DemoWorker  demoWorkerCmd  `cmd:"" hidden:"" help:"Run a worker of the demo shards."`
}

const description = "Weir assigns shards of work to workers and ensures that each shard has at most one writer.\n\n" +
	"Exit codes: 0 success, 1 failure, 2 usage error, 3 rejected, 4 cluster unavailable, 5 outcome unknown."

// exited requests an exit code without an error message. It unwinds the parser after help, and carries a supervised agent's
// code.
type exited struct{ code int }

// Error is never printed.
func (e exited) Error() string { return "exit " + strconv.Itoa(e.code) }

// newParser builds the grammar for a command line.
func newParser(x *call, args []string) (*kong.Kong, error) {
	return kong.New(&commands{},
		kong.IgnoreFields(otherCommands(args)...),
		kong.Name("weir"),
		kong.Description(description),
		kong.Writers(x.env.Stdout, x.env.Stderr),
		kong.Exit(func(code int) { panic(exited{code}) }),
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
	)
}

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
func Run(ctx context.Context, env Env, args []string) int {
	if env.Getenv == nil {
		env.Getenv = func(string) string { return "" }
	}
	if len(args) > 0 && args[0] == completeWord {
		return printCompletions(ctx, env, args[1:])
	}
	x := &call{Context: ctx, env: env, args: canonicalArgs(args)}
	defer func() { x.log.Flush() }()
	err := x.run()
	x.printHeldNotes()
	if x.api != nil {
		x.api.Close()
	}
	if done, ok := errors.AsType[exited](err); ok {
		return done.code
	}
	if err != nil {
		x.printError(err)
		return exitCode(err)
	}
	return 0
}

func (x *call) run() (err error) {
	defer func() { // kong's exit hook panics after printing help
		switch e := recover().(type) {
		case nil:
		case exited:
			err = e
		default:
			panic(e)
		}
	}()
	parser, err := newParser(x, x.args)
	if err != nil {
		return fmt.Errorf("commands: %w", err)
	}
	line, err := parser.Parse(x.args)
	if err != nil {
		return parseError(err)
	}
	x.line = line
	return line.Run(x)
}
