package feeduri

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnUpdateChangesOnlyTheOptionsThatItNames(t *testing.T) {
	const a, b = "postgres://u@a/db", "postgres://u@b/db"
	for _, c := range []struct{ current, next, want string }{
		{a + "?exclude=secret*", a + "?new_tables=add", a + "?new_tables=add&exclude=secret*"},
		{a + "?new_tables=ignore&exclude=x", a + "?exclude=y", a + "?exclude=y&new_tables=ignore"},
		{a + "?exclude=x&exclude=a%26passfile%3Db", b, b + "?exclude=x&exclude=a%26passfile%3Db"},
		{a + "?ddl=recopy&channel_binding=require", b, b + "?channel_binding=require&ddl=recopy"},
		{a + "?plugin=wal2json&ddl=false", a + "?plugin=", a + "?ddl=false"},
		{a + "?exclude=x", a + "?exclude=", a},
		{a + "?timeline=2", a + "?trust_until=7", a + "?trust_until=7&timeline=2"},
		{a + "?timeline=2&trust_until=7&port=1", b, b},
		{"sqlite:/a?ledger=true", "sqlite:/b", "sqlite:/b?ledger=true"},
		{"wal2json:/a?follow=true", "wal2json:/b", "wal2json:/b?follow=true"},
		{a + "?sslmode=disable", "wal2json:/log", "wal2json:/log"},
		{"custom:a?x=1", "custom:b?y=", "custom:b?y="},
		{a + "?exclude=x", "", ""},
	} {
		require.Equal(t, c.want, Updated(c.current, c.next))
		require.Equal(t, c.want, Updated(c.want, c.next), "a retry")
	}
}

func TestOnlyPostgreSQLCanKeepAScope(t *testing.T) {
	const source = "postgres://u@a/db"
	require.True(t, LosesScope(source+"?exclude=x", "wal2json:/log"))
	require.True(t, LosesScope(source+"?new_tables=ignore", "custom:a"))
	require.False(t, LosesScope(source, "wal2json:/log"))
	require.False(t, LosesScope(source+"?exclude=x", source))
	require.False(t, LosesScope(source+"?exclude=x", ""))
}
