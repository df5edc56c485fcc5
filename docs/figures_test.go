package docs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testflag"
)

// A measured figure has one source, a cell in a table of this page. Any page can quote it as <!--NAME-->VALUE<!--/-->, and
// `make generate` fills in the value: the median, or with NAME-with-range the whole cell. A quote must not begin a line, because Markdown
// would take that line for HTML.
const performancePage = "docs/internals/performance.md"

var quote = regexp.MustCompile(`<!--([a-z-]+)-->[^<]*<!--/-->`)

// cell locates a figure by the first cells of its row, and the beginning of its column's heading.
type cell struct{ row, column string }

var figures = map[string]cell{
	"failover":            {"shards: failover with a 10 s lease, s", "Weir"},
	"etcd-failover":       {"shards: failover with a 10 s lease, s", "etcd"},
	"failover-with-proof": {"failover after kill -9, with a supervisor, s", "Weir"},
	"handoff":             {"shards: handoff at a worker's shutdown, ms", "Weir"},
	"etcd-handoff":        {"shards: handoff at a worker's shutdown, ms", "etcd"},
	"idle-cpu":            {"shards: idle CPU of all servers, % of a core", "Weir"},
	"etcd-idle-cpu":       {"shards: idle CPU of all servers, % of a core", "etcd"},
	"fence-postgresql":    {"one update", "PostgreSQL"},
	"fence-mysql":         {"one update", "MySQL"},
	"fence-psycopg":       {"psycopg on PostgreSQL", "update, 1 client"},
	"fence-pymysql":       {"PyMySQL on MySQL", "update, 1 client"},
	"lag":                 {"median lag, ms", "Weir"},
	"subscription-lag":    {"median lag, ms", "PostgreSQL"},
	"start-groups":        {"cold start of 2,000 groups with 3 workers each, s", "Weir"},
	"place-million":       {"shards: create and place 1,000,000 on light workers, s", "Weir"},
}

// read returns the cell's text, or "" if the page has no such cell.
func (c cell) read(page string) string {
	for table := range strings.SplitSeq(page, "\n\n") {
		rows := strings.Split(table, "\n")
		row := slices.IndexFunc(rows, func(r string) bool { return strings.HasPrefix(r, "| "+c.row+" |") })
		column := slices.IndexFunc(strings.Split(rows[0], "|"), func(h string) bool { return strings.HasPrefix(h, " "+c.column) })
		if row >= 0 && column >= 0 {
			return strings.TrimSpace(strings.Split(rows[row], "|")[column])
		}
	}
	return ""
}

func TestReferenceOfFigures(t *testing.T) {
	pages := readFiles(t, ".md")
	for name, page := range pages {
		updated := quote.ReplaceAllStringFunc(page, func(got string) string {
			label := quote.FindStringSubmatch(got)[1]
			figure, withRange := strings.CutSuffix(label, "-with-range")
			require.Contains(t, figures, figure, "%s quotes an unknown figure", name)
			value := figures[figure].read(pages[performancePage])
			require.NotEmpty(t, value, "%s lacks the cell %q", performancePage, figures[figure])
			if !withRange {
				value, _, _ = strings.Cut(value, " (")
			}
			want := fmt.Sprintf("<!--%s-->%s<!--/-->", label, value)
			if !testflag.Update() {
				assert.Equal(t, want, got, "%s is stale: run make generate", name)
			}
			return want
		})
		if testflag.Update() && updated != page {
			require.NoError(t, os.WriteFile(filepath.Join("..", name), []byte(updated), 0o600))
		}
	}
}
