package operations

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	repository  = "../../.."
	examplePage = "examples/three-machines/README.md"
)

// scenarioSections divides the sections of the pages on operating among the scenarios of TestOperationsPage.
var scenarioSections = map[string][]string{
	"groups": {
		"Create a cluster", "Prepare the hosts", "Start the hosts", "Connect a worker", "Back up", "Upgrade", "Raise the feature level", "Recover",
		"From a backup", "Start the recovered cluster",
	},
	"restore": {"Back up", "Recover", "From a backup", "Start the recovered cluster"},
	"recover": {"Recover", "From a data directory", "Start the recovered cluster"},
	"maintain": {
		"Create a cluster", "Prepare the hosts", "Start the hosts", "systemd", "Health checks", "Logs", "Profiles", "Debug bundle",
		"Disk space", "Renew certificates", "Rotate the CA", "Upgrade", "Roll back", "Raise the feature level",
		"Join a server", "Remove a server", "Replace a server", "Add agents", "Remove an agent", "Renew the agents' certificates",
	},
	"move": {"Move a loopback cluster to TLS", "Change addresses", "Give agents new addresses"},
}

// block is a fenced code block and the heading above it.
type block struct{ section, script string }

type page []block

// readPage with strict rejects other forms of code block, which the tests would not run.
func readPage(t *testing.T, path string, strict bool) (p page) {
	section, fenced := "", false
	for line := range strings.Lines(readFile(t, filepath.Join(repository, path))) {
		switch {
		case strings.HasPrefix(line, "```"):
			fenced = !fenced
			if fenced {
				p = append(p, block{section: section})
			}
		case fenced:
			p[len(p)-1].script += line
		case strings.HasPrefix(line, "#"):
			section = strings.Trim(line, "# \n")
		case strict:
			require.NotRegexp(t, "^(    |\t| *```| *~~~)", line, "%s: use an unindented ``` block", path)
		}
	}
	return p
}

// readOperations returns the blocks of all pages on operating a cluster.
func readOperations(t *testing.T) (p page) {
	for _, name := range []string{"cluster", "membership", "backup", "upgrade"} {
		p = append(p, readPage(t, "docs/operate/"+name+".md", true)...)
	}
	p = append(p, readPage(t, "docs/replication/agents.md", true)...)
	// These pages also show commands and output that no scenario runs, in indented blocks.
	for _, name := range []string{"monitoring", "certificates", "troubleshooting"} {
		p = append(p, readPage(t, "docs/operate/"+name+".md", false)...)
	}
	// A test with a browser runs this section.
	return slices.DeleteFunc(p, func(b block) bool { return b.section == "Browsers" })
}

// in returns the blocks of some sections, in the order of the arguments.
func (p page) in(sections ...string) (blocks []block) {
	for _, section := range sections {
		blocks = append(blocks, slices.DeleteFunc(slices.Clone(p), func(b block) bool { return b.section != section })...)
	}
	return blocks
}

func TestExampleTakesTenCommands(t *testing.T) {
	blocks := readPage(t, examplePage, true).in("Start the cluster")
	require.Len(t, blocks, 1)
	require.LessOrEqual(t, strings.Count(blocks[0].script, "\n"), 10)
	require.NotRegexp(t, "[;&|(`]", blocks[0].script, "a line holds one command")
}

func TestTheCommandsForGroupsNeedNoAgent(t *testing.T) {
	for _, b := range readOperations(t).in(scenarioSections["groups"]...) {
		require.NotRegexp(t, "agent|changefeed", b.script, b.section)
	}
}

func TestEveryCommandBlockHasAScenario(t *testing.T) {
	sections := slices.Concat(slices.Collect(maps.Values(scenarioSections))...)
	p := readOperations(t)
	for _, b := range p {
		require.Contains(t, sections, b.section)
	}
	for _, section := range sections {
		require.NotEmpty(t, p.in(section), section)
	}
}

func readFile(t require.TestingT, path string) string {
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(raw)
}
