package fsm

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

// The source reads the same options with net/url.
func FuzzSourceOptionsAreReadAsNetURLDoes(f *testing.F) {
	for _, query := range []string{"exclude=a.*&x=1&exclude=%C3%A4+b%26c%25", "%65xclude=a", "exclude", "exclude=%", "exclude=%+1", "a=b"} {
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, query string) {
		got := sourceOption("postgres://u@h/db?"+query, "exclude")
		if want, err := url.ParseQuery(query); err == nil {
			require.Equal(t, want["exclude"], got)
		}
	})
}

func TestWhichNewTablesJoin(t *testing.T) {
	const source = "postgres://u@h/db"
	public := Scope{Include: "public.*"}
	for _, c := range []struct {
		feed  Changefeed
		table TableRef
		joins bool
	}{
		{Changefeed{Source: source}, TableRef{"payroll", "salaries"}, true},
		{Changefeed{Source: source, Scope: public}, TableRef{"payroll", "salaries"}, false},
		{Changefeed{Source: source, Scope: public}, TableRef{"public", "t"}, true},
		{Changefeed{Source: source + "?new_tables=ignore", Scope: public}, TableRef{"public", "t"}, false},
		{Changefeed{Source: source + "?exclude=t*", Scope: public}, TableRef{"public", "t"}, false},
		{Changefeed{Source: source, Scope: Scope{Include: "*.*", Exclude: "t*"}}, TableRef{"public", "t"}, false},
		{Changefeed{Source: source, Scope: Scope{Include: "*.*\x00public.t", Exclude: "t*"}}, TableRef{"public", "t"}, true},
	} {
		require.Equal(t, c.joins, c.feed.Joins(c.table), "%+v", c)
	}
}

func TestARenameTakesOutOnlyATableThatLeavesItsPattern(t *testing.T) {
	scoped := Changefeed{Scope: Scope{Include: PatternList("").With("public.a*", "public.named")}}
	follows := func(feed Changefeed, from, to string) bool {
		return feed.Follows(TableRef{"public", from}, TableRef{"public", to})
	}
	require.True(t, follows(scoped, "a1", "a2"))
	require.False(t, follows(scoped, "a1", "b"))
	require.True(t, follows(scoped, "named", "b"))
	require.True(t, follows(scoped, "b", "c"), "a named table also follows its second rename")
	require.True(t, follows(Changefeed{Source: "postgres://h/db?exclude=public.b"}, "a", "b"), "without a scope, no table leaves")
}

func TestASelectorTellsANameFromAPattern(t *testing.T) {
	feed := Changefeed{Source: "postgres://u@h/db", Scope: Scope{Include: "public.*\x00hr.staff"}}
	selection := feed.Selector()
	require.Equal(t, Selection{InScope: true, ByPattern: true, Joins: true}, selection(TableRef{"public", "t"}))
	require.Equal(t, Selection{InScope: true, Joins: true}, selection(TableRef{"hr", "staff"}))
	require.Zero(t, selection(TableRef{"hr", "people"}))
	require.Zero(t, selection(TableRef{"public", reservedPrefix + "t"}))

	feed.Source += "?new_tables=ignore"
	require.Equal(t, Selection{InScope: true, ByPattern: true}, feed.Selector()(TableRef{"public", "t"}))
}
