//go:build full

package mysql

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

func TestGlobalDefaultsDoNotChangeValues(t *testing.T) {
	server, err := database.Start(t.Context(), product()) // the settings would disturb the tests on a shared server
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	d, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	query(t, d, "SET GLOBAL sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES,PAD_CHAR_TO_FULL_LENGTH', GLOBAL time_zone = '+05:00', "+
		"GLOBAL autocommit = 0, GLOBAL completion_type = 'RELEASE', GLOBAL sql_select_limit = 1, GLOBAL sql_safe_updates = 1, "+
		"GLOBAL unique_checks = 0, GLOBAL innodb_flush_log_at_trx_commit = 2")

	p := fixtureOf(t, d)
	f := sinktest.NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key, v text, at timestamptz)")
	row := []string{"id bigint 1", `v text \'é`, "at timestamp_with_time_zone 2026-01-02 03:00:00+00"}
	sinktest.Write(t, f.Table("t"), 2, sinktest.Rows(row)...)
	require.Equal(t, []string{`\'é|2026-01-02 03:00:00.000000`}, query(t, d, "SELECT v, at FROM t"))

	sink, err := New(Config{})
	require.NoError(t, err)
	problems, err := sink.Preflight(t.Context(), d.URL(), nil, nil)
	require.NoError(t, err)
	require.Len(t, problems, 1)
	require.Equal(t, preflight.ReasonNotDurable, problems[0].Reason)
	statement, _, _ := strings.Cut(strings.TrimPrefix(problems[0].Remedy, "run "), ",")
	query(t, d, statement)
	problems, err = sink.Preflight(t.Context(), d.URL(), nil, nil)
	require.NoError(t, err)
	require.Empty(t, problems)
}
