//go:build full

package replication

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testflag"
)

const page = `# Compatibility

<!-- generated: go test -tags full ./jepsen/internal/replication -run TestCompatibilityPage -update -->

~go test -tags full,nightly -timeout 60m ./jepsen/internal/replication~ checks this page with PostgreSQL 15 and 18 as sources, and
PostgreSQL, MariaDB, MySQL and SQLite as sinks.

## Types

Extreme values and NULL pass through copy, insert, update and key change for %s.

MySQL and MariaDB cannot store these values, so their table is skipped and listed in ~weir changefeed get~:

| type | values |
|---|---|
%s
## Tables

A rejected table cannot be added; one created later is skipped. Temporary tables and new partitioned parents are ignored.
A table with no primary key is replicated if its replica identity is a [unique index](source.md#keys).

| | replicated | rejected |
|---|---|---|
| table | %s | %s |
| replica identity | %s | %s |

## Migrations

%d migrations recorded from %s replicate singly and batched, as does a live pg_repack. These need a manual step:

%s
The same migrations, and a set that uses ~citext~, ~ltree~, ~hstore~ and domains, also run beside concurrent writers, with extensions outside
~public~, and into a sink from ~pg_dump~. Every table ends equal.

## Partitioned tables

At a PostgreSQL sink, whether Weir or ~pg_dump~ created it, the parents return the source's rows after each of these changes:

- %s
`

func TestCompatibilityPage(t *testing.T) {
	var types []string
	var unstorable, manual strings.Builder
	for _, c := range typeCases {
		name := map[string]string{"mood": "enums", "mood[]": "enum arrays", "positive": "domains", "pair": "composites"}[c.typ]
		if name == "" {
			name = "~" + c.typ + "~"
		}
		types = append(types, name)
		if c.notInMySQL != "" {
			fmt.Fprintf(&unstorable, "| %s | %s |\n", name, strings.NewReplacer(" | ", ", ", "'", "").Replace(c.notInMySQL))
		}
	}
	tables, ids := map[bool][]string{}, map[bool][]string{}
	for _, s := range shapes {
		tables[s.rejected] = append(tables[s.rejected], s.name)
		if s.rejectedWith != "" {
			ids[true] = append(ids[true], s.rejectedWith+" with a "+s.name)
		}
	}
	for _, id := range identities {
		ids[id.rejected] = append(ids[id.rejected], id.name)
	}
	for _, name := range slices.Sorted(maps.Keys(manualSteps)) {
		fmt.Fprintf(&manual, "- %s (~%s~): ~%s~\n", name, manualSteps[name].reason, manualSteps[name].step)
	}
	var partitioned []string
	for _, change := range partitionChanges {
		partitioned = append(partitioned, change.name)
	}
	tools, total := recorded(t)
	list := func(items []string) string { return strings.Join(items, "; ") }
	want := strings.ReplaceAll(fmt.Sprintf(page, strings.Join(slices.Compact(types), ", "), &unstorable, list(tables[false]), list(tables[true]),
		list(ids[false]), list(ids[true]), total, strings.Join(slices.Sorted(maps.Keys(tools)), ", "), &manual,
		strings.Join(partitioned, "\n- ")), "~", "`")

	const path = "../../../docs/replication/compatibility.md"
	if testflag.Update() {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
	}
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want, string(got), "run this test with -update")
}
