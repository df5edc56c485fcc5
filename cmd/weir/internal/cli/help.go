package cli

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

type helpCmd struct {
	Command []string `arg:"" optional:"" help:"A command, such as: changefeed create."`
}

// Run prints the same text as --help.
func (c *helpCmd) Run(x *call.Call) error {
	x.Args = append(canonicalArgs(c.Command), "--help")
	return execute(x)
}

// printHelp lists a command's own flags before those that many commands share.
func printHelp(options kong.HelpOptions, line *kong.Context) error {
	common := &kong.Group{Key: "common", Title: "Common flags:"}
	for _, f := range line.Flags() {
		if isCommon(f, line.Flags()) {
			f.Group = common
		}
	}
	return kong.DefaultHelpPrinter(options, line)
}

// parseError turns a kong error into a usage error that points to the relevant help.
func parseError(err error) error {
	if _, ok := errors.AsType[*client.Error](err); ok {
		return err
	}
	e, ok := errors.AsType[*kong.ParseError](err)
	if !ok || e.Context == nil {
		return call.Usage("%v", err).Next("see: weir --help")
	}
	node, problem := cmp.Or(e.Context.Selected(), e.Context.Model.Node), err.Error()
	if len(node.Children) > 0 {
		problem = strings.Replace(problem, "unexpected argument ", "unknown command ", 1)
	}
	if missing, found := strings.CutPrefix(problem, "expected "); found {
		problem = "the command is incomplete: it needs " + missing
	}
	return call.Usage("%s", problem).Next("see: %s --help", node.FullPath())
}

// isCommon reports whether many commands share f, which is one of a command's flags.
func isCommon(f *kong.Flag, flags []*kong.Flag) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(flags, func(other *kong.Flag) bool { return other.Name == name })
	}
	// A process has flags of its own with the names of global ones, and so has a command that only reads with --at.
	ofConnection := has("stale") && globalFlags["--"+f.Name] > 0
	ofMutation := has("dry-run") && slices.Contains([]string{"request-id", "dry-run", "at", "yes"}, f.Name)
	return ofConnection || ofMutation || f.Name == "help" || f.Name == "version"
}
