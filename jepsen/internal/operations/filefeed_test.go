//go:build nightly

package operations

import (
	"context"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// createFileFeed replicates a log of [changelog.MainTables] into NAME.db, with a request that every release accepts.
func (c *testCluster) createFileFeed(name, source string, spans int) {
	_, err := c.api.CreateChangefeed(c.t.Context(), &weirv1.CreateChangefeedRequest{
		Name: name, Source: source, Sink: "sqlite:" + workPath(name+".db") + "?ledger=true", SinkFenced: true,
		Start: &weirv1.Position{Ts: changelog.Start},
		Tables: []*weirv1.TableSpec{
			{Schema: "public", Name: "accounts", SplitKeys: changelog.AccountSplits(spans)},
			{Schema: "public", Name: "orders"},
			{Schema: "public", Name: "lines"},
		},
	})
	require.NoError(c.t, err)
}

// fileFeed is the changefeed "file", whose source grows in the background.
type fileFeed struct {
	c     *testCluster
	log   *changelog.Writer
	pause func()
}

func (c *testCluster) startFileFeed() *fileFeed {
	log, err := changelog.Create(workPath("file.wal2json"), changelog.MainTables(), 1)
	require.NoError(c.t, err)
	require.NoError(c.t, log.Append(200))
	require.NoError(c.t, log.Touch())
	c.createFileFeed("file", "wal2json:"+workPath("file.wal2json")+"?follow=true", 2)
	f := &fileFeed{c: c, log: log}
	f.resume()
	return f
}

func (f *fileFeed) resume() {
	ctx, cancel := context.WithCancel(f.c.t.Context())
	done := make(chan error, 1)
	go func() { done <- workload.Feed(ctx, f.log, 20) }()
	f.pause = func() {
		cancel()
		require.NoError(f.c.t, <-done)
	}
}

func (f *fileFeed) truncate() {
	f.pause()
	defer f.resume()
	require.NoError(f.c.t, f.log.Truncate(2))
}

// verify checks that a new change arrives, that the tables are equal, and that tokens at the sink never went back.
func (f *fileFeed) verify() {
	t := f.c.t
	f.pause()
	defer f.resume()
	require.NoError(t, f.log.Touch())
	eventually(t, func(ctx context.Context, t *assert.CollectT) {
		feed, err := f.c.api.Changefeed(ctx, "file", nil)
		require.NoError(t, err)
		require.GreaterOrEqual(t, feed.GetWatermark().GetTs(), f.log.Position(), "%v", feed)
	})
	want, err := changelog.Replay(workPath("file.wal2json"))
	require.NoError(t, err)
	sink, err := evidence.OpenSink(workPath("file.db"))
	require.NoError(t, err)
	defer func() { require.NoError(t, sink.Close()) }()
	entries, err := sink.Entries(t.Context())
	require.NoError(t, err)
	require.Empty(t, checker.SinkOrder("file", entries).Violations)
	require.Empty(t, checker.Delivery("file", entries, want).Violations)
	equal := 0
	for table, rows := range want.Tables {
		got, err := sink.Rows(t.Context(), table, want.Keys[table])
		require.NoError(t, err)
		require.Empty(t, checker.Contents("file", table, rows, got).Violations)
		equal += len(rows)
	}
	count(t, "rows equal in change log and SQLite", equal, 100)
}
