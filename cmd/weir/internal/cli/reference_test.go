package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/internal/testing/doctest"
)

const referenceDir = "../../../../docs/reference/"

func grammar(t *testing.T) *kong.Node {
	t.Helper()
	parser, err := newParser(&call.Call{}, nil)
	require.NoError(t, err)
	return parser.Model.Node
}

func flagRow(f *kong.Flag) string {
	help := doctest.Prose(kong.DefaultHelpValueFormatter(f.Value))
	return doctest.Row("`"+strings.ReplaceAll(f.String(), "|", `\|`)+"`", help)
}

// The names under which the page lists the flags that many commands share.
const (
	connectionFlags = "CONNECTION"
	requestFlags    = "REQUEST"
)

// sharedSet returns the set of shared flags to which a command's flag belongs, or "".
func sharedSet(f *kong.Flag, node *kong.Node) string {
	switch {
	case !isCommon(f, node.Flags):
		return ""
	case globalFlags["--"+f.Name] > 0:
		return connectionFlags
	case slices.ContainsFunc(node.Flags, func(other *kong.Flag) bool { return other.Name == "request-id" }):
		return requestFlags
	default:
		return ""
	}
}

// commandsPage gives each command's purpose and syntax. It leaves the meaning of a command's own flags to the help and the man pages.
type commandsPage struct {
	text   strings.Builder
	shared map[string][]string // the rows of each set of shared flags
}

func (p *commandsPage) synopsis(node *kong.Node) string {
	words := []string{"weir", strings.TrimSuffix(node.Path(), " (delete)")}
	if len(node.Children) > 0 {
		words = append(words, "<command>")
	}
	for _, arg := range node.Positional {
		words = append(words, arg.Summary())
	}
	if slices.Contains([]string{"server", "server start", "agent"}, node.Path()) {
		return "`" + strings.Join(words, " ") + "` with [settings](settings.md)"
	}
	var sets []string
	for _, f := range node.Flags {
		switch set := sharedSet(f, node); {
		case f.Hidden:
		case set != "":
			sets = append(sets, "["+set+"]")
			if !slices.Contains(p.shared[set], flagRow(f)) {
				p.shared[set] = append(p.shared[set], flagRow(f))
			}
		case f.Required:
			words = append(words, f.String())
		default:
			words = append(words, "["+f.String()+"]")
		}
	}
	return "`" + strings.Join(append(words, slices.Compact(sets)...), " ") + "`"
}

func (p *commandsPage) write(node *kong.Node) {
	fmt.Fprintf(&p.text, "\n## weir %s\n\n%s: %s\n", node.Name, p.synopsis(node), doctest.Prose(node.Help))
	if len(node.Children) > 0 {
		p.text.WriteString("\n")
	}
	for _, child := range visibleChildren(node) {
		fmt.Fprintf(&p.text, "- %s: %s\n", p.synopsis(child), doctest.Prose(child.Help))
	}
}

func TestReferenceOfCommands(t *testing.T) {
	page := commandsPage{shared: map[string][]string{}}
	page.text.WriteString("`weir help COMMAND` and the man pages explain each argument and flag. A command also takes the flags of its parent. " +
		"`CONNECTION` and `REQUEST` stand for [common flags](#common-flags). [Conventions](cli.md) has the exit codes, the JSON output " +
		"and the rules for retries.\n")
	var section string
	for _, node := range visibleChildren(grammar(t)) {
		if node.Group.Title != section {
			section = node.Group.Title
			page.text.WriteString("\n- **" + section + "**")
		} else {
			page.text.WriteString(",")
		}
		fmt.Fprintf(&page.text, " [%s](#weir-%[1]s)", node.Name)
	}
	page.text.WriteString("\n")
	for _, node := range visibleChildren(grammar(t)) {
		page.write(node)
	}
	page.text.WriteString("\n## Common flags\n")
	for _, set := range []string{connectionFlags, requestFlags} {
		page.text.WriteString(doctest.Heading("`"+set+"`", "meaning") + strings.Join(page.shared[set], ""))
	}
	doctest.RequireGenerated(t, referenceDir+"commands.md", "Commands", page.text.String())
}

// settingRows returns a table row for each setting of a command.
func settingRows(t *testing.T, command string) (rows []string) {
	t.Helper()
	commands := grammar(t).Children
	node := commands[slices.IndexFunc(commands, func(n *kong.Node) bool { return n.Name == command })]
	flags := node.Flags
	if node.DefaultCmd != nil {
		flags = slices.Concat(flags, node.DefaultCmd.Flags)
	}
	for _, f := range flags {
		if call.Configurable(f) {
			rows = append(rows, doctest.Row("`"+f.String()+"`", doctest.Prose(f.Help)))
		}
	}
	return rows
}

func TestReferenceOfSettings(t *testing.T) {
	section := func(title string, rows []string) string {
		return "\n## " + title + "\n" + doctest.Heading("flag and default", "meaning") + strings.Join(rows, "")
	}
	without := func(rows, others []string) []string {
		return slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(others, row) })
	}
	server, agent := settingRows(t, "server"), settingRows(t, "agent")
	onlyServer := without(server, agent)
	page := "Each setting is a flag, a variable (`WEIR_LOG_LEVEL` for `--log-level`), " +
		"or a key in a [configuration file](../operate/configuration.md). " +
		"The [policy](policy.md) has the settings of the whole cluster, and [`shards.Config`](../shards/workers.md#settings) those of a worker.\n" +
		section("Both", without(server, onlyServer)) + section("weir server", onlyServer) + section("weir agent", without(agent, server))
	doctest.RequireGenerated(t, referenceDir+"settings.md", "Settings of servers and agents", page)
}
