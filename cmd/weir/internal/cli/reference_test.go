package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/doctest"
)

const referenceDir = "../../../../docs/reference/"

func grammar(t *testing.T) *kong.Node {
	t.Helper()
	parser, err := newParser(&call{}, nil)
	require.NoError(t, err)
	return parser.Model.Node
}

func flagRow(f *kong.Flag) string {
	help := doctest.Prose(kong.DefaultHelpValueFormatter(f.Value))
	return doctest.Row("`"+strings.ReplaceAll(f.String(), "|", `\|`)+"`", help)
}

func isRequestID(f *kong.Flag) bool { return f.Name == "request-id" }

// commandsPage lists the commands. A flag that many commands share is explained once, in common.
type commandsPage struct {
	text   strings.Builder
	common []string
}

func (p *commandsPage) write(node *kong.Node, level string) {
	fmt.Fprintf(&p.text, "\n%s weir %s\n\n%s\n", level, strings.TrimSuffix(node.Path(), " (delete)"), doctest.Prose(strings.TrimSpace(node.Help+"\n\n"+node.Detail)))
	if len(node.Children) == 0 {
		fmt.Fprintf(&p.text, "\n    weir %s\n", strings.TrimSpace(node.Summary()))
	}
	var rows, shared []string
	for _, arg := range node.Positional {
		rows = append(rows, doctest.Row("`"+arg.Summary()+"`", doctest.Prose(arg.Help)))
	}
	for _, f := range node.Flags {
		switch {
		case f.Hidden:
		case isCommon(f, node.Flags) && (f.Name != "dry-run" || slices.ContainsFunc(node.Flags, isRequestID)):
			shared = append(shared, "`--"+f.Name+"`")
			if !slices.Contains(p.common, flagRow(f)) {
				p.common = append(p.common, flagRow(f))
			}
		default:
			rows = append(rows, flagRow(f))
		}
	}
	if node.Path() == "server" || node.Path() == "agent" {
		p.text.WriteString("\n[Settings](settings.md) lists its flags.\n")
	} else if len(rows) > 0 && node.Path() != "server start" {
		p.text.WriteString(doctest.Heading("argument or flag", "meaning") + strings.Join(rows, ""))
	}
	if len(shared) > 0 {
		fmt.Fprintf(&p.text, "\n[Common flags](#common-flags): %s.\n", strings.Join(shared, ", "))
	}
	for _, child := range visibleChildren(node) {
		p.write(child, "###")
	}
}

func TestReferenceOfCommands(t *testing.T) {
	var page commandsPage
	page.text.WriteString("[Conventions](cli.md) has the exit codes, the JSON output and the rules for retries. " +
		"A command also takes the flags of its parent.\n")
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
		page.write(node, "##")
	}
	page.text.WriteString("\n## Common flags\n" + doctest.Heading("flag", "meaning") + strings.Join(page.common, ""))
	doctest.RequireGenerated(t, referenceDir+"commands.md", "Commands", page.text.String())
}

func TestReferenceOfSettings(t *testing.T) {
	page := "Each setting is a flag, a variable, or a key with the flag's name in the file that `--config` names; see " +
		"[Configuration](../operate/configuration.md). " +
		"The [policy](policy.md) has the settings of the whole cluster, and [`shards.Config`](../shards/workers.md#settings) those of a worker.\n"
	for _, name := range []string{"server", "agent"} {
		commands := grammar(t).Children
		node := commands[slices.IndexFunc(commands, func(n *kong.Node) bool { return n.Name == name })]
		flags := node.Flags
		if node.DefaultCmd != nil {
			flags = slices.Concat(flags, node.DefaultCmd.Flags)
		}
		page += "\n## weir " + name + "\n" + doctest.Heading("flag and default", "variable", "meaning")
		for _, f := range flags {
			if configurable(f) {
				page += doctest.Row("`"+f.String()+"`", "`"+variableOf(f)+"`", doctest.Prose(f.Help))
			}
		}
	}
	doctest.RequireGenerated(t, referenceDir+"settings.md", "Settings of servers and agents", page)
}
