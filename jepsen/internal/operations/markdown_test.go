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
	repository     = "../../.."
	examplePage    = "examples/three-machines/README.md"
	operationsPage = "docs/operations.md"
)

// scenarioSections divides the sections of the operations page among the scenarios of TestOperationsPage.
var scenarioSections = map[string][]string{
	"restore": {"Back up", "Recover", "From a backup", "Start the recovered cluster"},
	"recover": {"Recover", "From a data directory", "Start the recovered cluster"},
	"maintain": {
		"Create a cluster", "Prepare the hosts", "Start the hosts", "systemd", "Health checks", "Logs", "Profiles", "Debug bundle",
		"Disk space", "Renew certificates", "Rotate the CA", "Upgrade", "Roll back", "Raise the feature level",
		"Join a server", "Remove a server", "Replace a server",
	},
	"move": {"Move a loopback cluster to TLS", "Change addresses"},
}

// block is a fenced code block and the heading above it.
type block struct{ section, script string }

type page []block

// readPage rejects other forms of code block, which the tests would not run.
func readPage(t *testing.T, path string) (p page) {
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
		default:
			require.NotRegexp(t, "^(    |\t| *```| *~~~)", line, "%s: use an unindented ``` block", path)
		}
	}
	return p
}

// in returns the blocks of some sections, in the order of the page.
func (p page) in(sections ...string) []block {
	return slices.DeleteFunc(slices.Clone(p), func(b block) bool { return !slices.Contains(sections, b.section) })
}

func TestExampleTakesTenCommands(t *testing.T) {
	blocks := readPage(t, examplePage).in("Start the cluster")
	require.Len(t, blocks, 1)
	require.LessOrEqual(t, strings.Count(blocks[0].script, "\n"), 10)
	require.NotRegexp(t, "[;&|(`]", blocks[0].script, "a line holds one command")
}

func TestEveryCommandBlockHasAScenario(t *testing.T) {
	sections := slices.Concat(slices.Collect(maps.Values(scenarioSections))...)
	p := readPage(t, operationsPage)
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
