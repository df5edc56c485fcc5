package feeduri

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScopeIsStoredInTheSource(t *testing.T) {
	const scope = "new_tables=ignore&exclude=*.tmp_*&exclude=a%26passfile%3Db"
	source := (&Creation{
		Source: "postgres://u@a/db?ddl=recopy", NewTables: "ignore", Exclude: []string{"*.tmp_*", "a&passfile=b"},
	}).ScopedSource()
	require.Equal(t, "postgres://u@a/db?ddl=recopy&"+scope, source)
}

func TestScopeNeedsPgoutput(t *testing.T) {
	for problem, r := range map[string]*Creation{
		"PostgreSQL source": {Source: "wal2json:/log"},
		"start position":    {Source: "postgres://u@a/db", HasStart: true},
	} {
		r.Exclude = []string{"t"}
		field, got := r.CheckScope()
		require.Equal(t, "exclude", field)
		require.Contains(t, got, problem)
	}
}
