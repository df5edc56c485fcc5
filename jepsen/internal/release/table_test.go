package release

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const releasesPage = "docs/operate/releases.md"

var repository = os.DirFS("../../..")

func TestThePageShowsTheTable(t *testing.T) {
	page, err := fs.ReadFile(repository, releasesPage)
	require.NoError(t, err)
	var listed []string
	for _, r := range All {
		listed = append(listed, fmt.Sprintf("| %s | %s | %d |", r.Version, r.Commit, r.Level))
		assert.Equal(t, 1, strings.Count(string(page), r.Commit), "%s names release %s by its commit outside the table", releasesPage, r.Version)
	}
	shown := regexp.MustCompile(`(?m)^\| \d+\.\d+\.\d+ \| \w+ \| \d+ \|`).FindAllString(string(page), -1)
	require.Equal(t, listed, shown)
}
