//go:build full

package postgres

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func TestGeneratedColumnsAreLeftToTheSink(t *testing.T) { sinktest.GeneratedColumns(t, newFixture(t)) }

func TestIdentityColumnsGetTheSourcesValues(t *testing.T) {
	p := newFixture(t)
	p.Query(t, `CREATE TABLE t (id bigint GENERATED ALWAYS AS IDENTITY, n bigint GENERATED ALWAYS AS IDENTITY, v text NOT NULL,
		PRIMARY KEY (id) INCLUDE (v))`)
	sink, err := New(Config{})
	require.NoError(t, err)
	err = sink.CheckTables(t.Context(), p.URI, map[dispatcher.TableName][]string{{Schema: "public", Name: "t"}: {"id", "n", "v"}}, nil)
	_, remedy, found := strings.Cut(sinktest.Stop(t, err).NextStep, "at the sink: ")
	require.True(t, found, err)
	p.Query(t, remedy)

	w := sinktest.NewFeed(t, p, "shop").Table("t")
	sinktest.Write(t, w, 1, sinktest.Rows([]string{"id bigint 7", "n bigint 8", "v text a"})...)
	sinktest.Write(t, w, 2, sinktest.Rows([]string{"id bigint 7", "n bigint 8", "v text b"})...)
	sinktest.Write(t, w, 3, sinktest.Update(sinktest.ID(7)))
	sinktest.Write(t, w, 4, sinktest.Update(sinktest.ID(7), sinktest.Typed("n", "bigint", "9")))
	require.Equal(t, []string{"7|9|b"}, p.Query(t, "SELECT * FROM t"))
}

func TestDeferrableKeyIsNotRetried(t *testing.T) {
	p := newFixture(t)
	p.Query(t, "CREATE TABLE t (id bigint PRIMARY KEY DEFERRABLE, v text)")
	batch := dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(1, "a")}, Resume: sinktest.At(1)}
	err := sinktest.NewFeed(t, p, "shop").Table("t").Write(t.Context(), batch, sinktest.Always)
	require.Equal(t, replica.ReasonMismatch, sinktest.Stop(t, err).Reason)
}

func TestTextIsConvertedToTheDatabasesEncoding(t *testing.T) {
	p := newFixture(t)
	uri, err := url.Parse(p.URI)
	require.NoError(t, err)
	p.Query(t, "ALTER DATABASE "+quote(uri.Path[1:])+" SET client_encoding = LATIN1")
	sinktest.Write(t, sinktest.NewFeed(t, p, "shop").Table("t"), 1, sinktest.Put(1, "ü"))
	require.Equal(t, []string{"252"}, p.Query(t, "SELECT ascii(v) FROM t"))
}

func TestWaitingSchemaChangeDoesNotBlockReaders(t *testing.T) {
	p := newFixture(t)
	feed := sinktest.NewFeed(t, p, "shop")
	sinktest.Write(t, feed.Table("t"), 1, sinktest.Put(1, "a"))
	report, err := pgconn.Connect(t.Context(), p.URI)
	require.NoError(t, err)
	_, err = report.Exec(t.Context(), "BEGIN; SELECT FROM t").ReadAll()
	require.NoError(t, err)

	applied := make(chan error, 1)
	go func() {
		_, err := feed.Try(2, "alter table t drop v")
		applied <- err
	}()
	for len(p.Query(t, "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event IN ('relation', 'PgSleep')")) == 0 {
		require.Empty(t, applied)
		time.Sleep(10 * time.Millisecond)
	}
	require.Equal(t, []string{"1|a"}, p.Query(t, "SET lock_timeout = '10s'; SELECT * FROM t"))

	require.NoError(t, report.Close(t.Context()))
	require.NoError(t, <-applied)
	require.Equal(t, []string{"1"}, p.Query(t, "SELECT * FROM t"))
}
