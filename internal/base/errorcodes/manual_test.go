package errorcodes

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func exampleManual() manual {
	m := manual{}
	m.addPage(groupPage, "# Groups\n### HEADED\nIt also explains `SIBLING`.\n")
	m.addPage("operate/troubleshooting.md", "# Cluster\n## A server's disk\n```sh\n# a comment\n```\nIt explains `NAMED`.\n")
	m.addPage("operate/guide.md", "# Guide\n## Steps\nIt mentions `NAMED`.\n")
	return m
}

func TestThePageLinksToAFullEntryOnlyIfEveryCodeHasOne(t *testing.T) {
	const disk = "[steps](operate/troubleshooting.md#a-servers-disk)"
	for _, c := range []struct{ codes, remedy, want string }{
		{"HEADED SIBLING", "", "[`HEADED`](shards/troubleshooting.md#headed) [`SIBLING`](shards/troubleshooting.md#headed)"},
		{"NAMED", disk, "[`NAMED`](operate/troubleshooting.md#a-servers-disk)"},
		{"HEADED OTHER", "", ""},
		{"OTHER", disk, ""},
		{"NAMED", "", ""},
		{"NAMED", "[steps](operate/guide.md#steps)", ""},
	} {
		links := exampleManual().fullEntries(entry{c.codes, "Meaning.", c.remedy})
		require.Equal(t, c.want, strings.Join(links, " "), "%s %s", c.codes, c.remedy)
	}
}

func TestLinksOfTheCatalogMustResolve(t *testing.T) {
	e := entry{"NEW_CODE", "See [a](operate/guide.md) and [b](operate/guide.md#steps).", "See [c](operate/guide.md#gone)."}
	err := exampleManual().checkLinks([]section{{entries: []entry{e}}})
	require.EqualError(t, err, "NEW_CODE links to operate/guide.md#gone, which is not in the manual")
}
