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
