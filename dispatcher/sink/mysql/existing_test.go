//go:build full

package mysql

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

func TestGeneratedColumnsAreLeftToTheSink(t *testing.T) { sinktest.GeneratedColumns(t, newFixture(t)) }

func TestValueAboveMaxAllowedPacket(t *testing.T) {
	p := newFixture(t)
	before := p.Query(t, "SELECT @@global.max_allowed_packet")[0]
	defer p.Query(t, "SET GLOBAL max_allowed_packet = "+before)
	p.Query(t, "SET GLOBAL max_allowed_packet = 1048576")
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", sinktest.Plain+"; w text")
	almost := strings.Repeat("'", 1000_000)
	f.Copy(w, sinktest.Plain, sinktest.Put(1, "a"), sinktest.Row(sinktest.ID(2), sinktest.Text("v", almost), sinktest.Text("w", almost)))

	row := sinktest.Put(3, almost+almost)
	text := sinktest.RejectsValue(t, f, w, row)
	require.Contains(t, text, "2000000 bytes in column v")
	_, remedy, _ := strings.Cut(text, "and at once: ")
	p.Query(t, remedy)
	require.Eventually(t, func() bool { return f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{row}}) == nil },
		time.Minute, time.Millisecond)
	require.Equal(t, []string{"1", "1000000", "2000000"}, p.Query(t, "SELECT length(v) FROM t ORDER BY id"))
}

func TestTableThatCannotBeCreatedIsNotRetried(t *testing.T) {
	f := sinktest.NewTracked(t, newFixture(t))
	table := sinktest.Define("a bigint")
	for len(table.Key) < 40 { // the servers allow 16 and 32
		name := strings.Repeat("k", len(table.Key))
		table.Columns, table.Key = append(table.Columns, sinktest.Define(name+" bigint").Columns...), append(table.Key, name)
	}
	err := f.Write(f.Add("t"), dispatcher.Batch{Copy: &dispatcher.CopyProgress{Table: &table}})
	require.Contains(t, sinktest.Stop(t, err).Text, "cannot be created")
}

func TestWaitingSchemaChangeDoesNotBlockReaders(t *testing.T) {
	d := database.New(t, product())
	p := fixtureOf(t, d)
	feed := sinktest.NewFeed(t, p, "shop")
	sinktest.Write(t, feed.Table("t"), 1, sinktest.Put(1, "a"))
	db, err := d.Open()
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	report, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = report.ExecContext(t.Context(), "SELECT * FROM t")
	require.NoError(t, err)

	applied := make(chan error, 1)
	go func() {
		_, err := feed.Try(2, "alter table t drop v")
		applied <- err
	}()
	for len(p.Query(t, "SELECT 1 FROM information_schema.PROCESSLIST WHERE DB = DATABASE() AND STATE LIKE '%metadata lock'")) == 0 {
		require.Empty(t, applied)
		time.Sleep(10 * time.Millisecond)
	}
	require.Equal(t, []string{"1|a"},
		p.Query(t, "/*M! SET STATEMENT max_statement_time = 10 FOR */ SELECT /*+ MAX_EXECUTION_TIME(10000) */ * FROM t"))

	require.NoError(t, report.Rollback())
	require.NoError(t, <-applied)
	require.Equal(t, []string{"1"}, p.Query(t, "SELECT * FROM t"))
}

// This test changes a global setting, so it is not parallel.
func TestQuotingIgnoresTheServersSQLMode(t *testing.T) {
	p := newFixture(t)
	before := p.Query(t, "SELECT @@global.sql_mode")[0]
	defer p.Query(t, "SET GLOBAL sql_mode = '"+before+"'")
	p.Query(t, "SET GLOBAL sql_mode = 'NO_BACKSLASH_ESCAPES,ANSI_QUOTES'")
	sinktest.All(t, newFixture, "texts that look like SQL")
}
