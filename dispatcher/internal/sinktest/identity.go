package sinktest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/dispatcher/schema"
)

// withCatalog calls use with the snapshot that a reconciliation would take.
func (p *Fixture) withCatalog(t *testing.T, use func(catalog.Sink)) {
	t.Helper()
	p.readBack(t, func(sink verify.Sink) error {
		snapshot, err := sink.Catalog(t.Context())
		if err == nil {
			use(snapshot)
		}
		return err
	})
}

func (p *Fixture) readBack(t *testing.T, use func(verify.Sink) error) {
	t.Helper()
	reader, ok := p.Sink(t, Hooks{}).(interface {
		ReadBack(ctx context.Context, uri string, owner verify.Owner, use func(verify.Sink) error) error
	})
	require.True(t, ok)
	require.NoError(t, reader.ReadBack(t.Context(), p.URI, verify.Owner{Cluster: "c1", Changefeed: "shop", Run: 1}, use))
}

// Describe returns what a reconciliation would find of a replica in schema public.
func (p *Fixture) Describe(t *testing.T, table string) (r catalog.Replica) {
	t.Helper()
	p.withCatalog(t, func(sink catalog.Sink) { r = sink.Replica(public(table).Ref()) })
	return r
}

func (p *Fixture) doubt(t *testing.T, table string) uint64 {
	t.Helper()
	r := p.Describe(t, table)
	require.True(t, r.Identified)
	return r.Doubt
}

// acceptBefore accepts table t as it was before meanwhile has run.
func (p *Fixture) acceptBefore(t *testing.T, meanwhile func()) {
	t.Helper()
	p.withCatalog(t, func(sink catalog.Sink) {
		meanwhile()
		require.NoError(t, sink.Accept(t.Context(), public("t").Ref(), 0))
	})
}

// Accept does what a reconciliation does after it has verified table t.
func (p *Fixture) Accept(t *testing.T) {
	t.Helper()
	p.acceptBefore(t, func() {})
}

// restore replaces a table with the same one each time, as the restore of a dump does.
func (p *Fixture) restore(t *testing.T, table string) {
	t.Helper()
	p.Query(t, "DROP TABLE "+table)
	p.load(t, table)
}

// replacedReplica: each replacement is a new doubt, which no write or barrier hides.
func replacedReplica(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	w := f.Replica("t", Plain, Put(1, "a"))
	require.Zero(t, p.doubt(t, "t"))
	p.restore(t, "t")
	first := p.doubt(t, "t")
	require.NotZero(t, first)
	p.Accept(t)
	require.Zero(t, p.doubt(t, "t"))

	p.restore(t, "t")
	p.acceptBefore(t, func() { p.restore(t, "t") })
	second := p.doubt(t, "t")
	require.NotContains(t, []uint64{0, first}, second, "the table was replaced again after its verification")
	require.NoError(t, f.stream(w, Put(2, "b")))
	f.Migrate(Step("t", "u", Plain+"; n integer", AddColumn("n", "integer", "1")))
	f.Follow("u")
	require.Equal(t, second, p.doubt(t, "u"))

	f.Migrate(Recopy("u", Plain, schema.CopyOwn))
	require.Zero(t, p.doubt(t, "u"), "a new copy has begun")
}

// swappedOutReplica: another table gets a write in the replica's place, and no reconciliation sees it.
func swappedOutReplica(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	w := f.Replica("t", Plain, Put(1, "a"))
	require.NoError(t, f.stream(w, Put(1, "b")))
	time.Sleep(time.Second) // MySQL's catalog has the time of a table's creation in seconds
	p.Query(t, "ALTER TABLE t RENAME TO aside")
	p.load(t, "t")
	require.NoError(t, f.stream(w, Put(1, "c")))
	p.Query(t, "DROP TABLE t")
	p.Query(t, "ALTER TABLE aside RENAME TO t")
	require.NotZero(t, p.doubt(t, "t"))
}

// swappedOutColumn is swappedOutReplica for a column. The last write is after the swap, and so shows nothing.
func swappedOutColumn(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	w := f.Replica("t", Plain, Put(1, "a"))
	require.NoError(t, f.stream(w, Put(1, "b")))
	p.Query(t, "ALTER TABLE t RENAME COLUMN v TO aside")
	p.Query(t, "ALTER TABLE t ADD COLUMN v TEXT")
	require.NoError(t, f.stream(w, Put(1, "c")))
	p.Query(t, "ALTER TABLE t DROP COLUMN v")
	p.Query(t, "ALTER TABLE t RENAME COLUMN aside TO v")
	require.NoError(t, f.stream(w, Put(2, "d")))
	require.NotZero(t, p.doubt(t, "t"))
}

// reloadedReplica: the dump lacks only one change, and the next write comes before any reconciliation.
func reloadedReplica(t *testing.T, p *Fixture) {
	empty := "TRUNCATE t"
	if strings.HasPrefix(p.URI, "sqlite:") {
		empty = "DELETE FROM t"
	}
	f := NewTracked(t, p)
	w := f.Replica("t", Plain, Put(1, "a"), Put(2, "a"), Put(3, "a"))
	p.Query(t, "ALTER TABLE t ADD COLUMN mine integer")
	for _, lost := range []dispatcher.Change{Put(2, "b"), Put(4, "b"), Delete(2)} {
		p.Accept(t)
		require.NoError(t, f.stream(w, lost))
		p.Query(t, "UPDATE t SET mine = 1")
		require.Zero(t, p.doubt(t, "t"))
		p.Query(t, empty)
		p.Query(t, "INSERT INTO t (id, v) VALUES (1, 'a'), (2, 'a'), (3, 'a')")
		doubt := p.doubt(t, "t")
		require.NotZero(t, doubt)
		require.NoError(t, f.stream(w, Put(3, "a")))
		require.Equal(t, doubt, p.doubt(t, "t"))
	}
}

func replacedColumn(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	f.Replica("t", Plain, Put(1, "a"))
	f.Migrate(Step("t", "t", Plain+"; n text", AddColumn("n", "text", "1")))
	for _, column := range []string{"n", "v"} {
		require.Zero(t, p.doubt(t, "t"))
		p.Query(t, "ALTER TABLE t DROP COLUMN "+p.Quote(column))
		p.Query(t, "ALTER TABLE t ADD COLUMN "+p.Quote(column)+" TEXT")
		require.NotZero(t, p.doubt(t, "t"))
		p.Accept(t)
	}
}

func ownChangesCauseNoDoubt(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	w := f.Replica("t", Plain+"; n integer", Put(1, "a"))
	f.Replica("other", Plain, Put(1, "a"))
	truncate := Step("t", "t", Plain)
	truncate.Truncate = true
	for _, s := range []schema.Step{
		Step("t", "t", Plain+"; n bigint", Retype("n", "bigint")),
		Step("t", "t", Plain+"; m bigint", renameColumn("n", "m")),
		Step("t", "t", Plain, dropColumn("m")),
		Step("t", "t", Plain+"; m text", AddColumn("m", "text", "")),
		Step("t", "t", Plain, dropColumn("m")),
		truncate,
	} {
		f.Migrate(s)
		require.Equal(t, Complete, State(t, w))
		require.Zero(t, p.doubt(t, "t"), "%+v", s)
	}
	require.NoError(t, f.stream(w, Put(2, "b")))
	f.Migrate(Recopy("t", Plain+"; r real", schema.CopyOwn))
	require.Zero(t, p.doubt(t, "t"))
	f.Fill(w, Plain+"; r real", Put(3, "c"))
	f.Migrate(Step("t", "t", Plain+"; r real"))
	require.Equal(t, Complete, State(t, w))
	require.Zero(t, p.doubt(t, "t"))
	require.Zero(t, p.doubt(t, "other"))
}

// pageAfter returns a page with one row, which follows pages with the given number of rows.
func pageAfter(rows uint64, row dispatcher.Change) dispatcher.Batch {
	gap := dispatcher.Gap{After: "cursor", Rows: rows + 1}
	return dispatcher.Batch{Changes: []dispatcher.Change{row}, Copy: &dispatcher.CopyProgress{Gap: gap, Table: new(Define(Plain))}}
}

func replacedDuringACopy(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	w := f.Add("t")
	require.NoError(t, f.Write(w, pageAfter(0, Put(1, "a"))))
	p.restore(t, "t")
	require.NoError(t, f.Write(w, pageAfter(1, Put(2, "a"))))
	require.NotZero(t, p.doubt(t, "t"))
	p.Query(t, "DELETE FROM t")
	require.Equal(t, dispatcher.ReasonCopyNeeded, Stop(t, f.Write(w, pageAfter(2, Put(3, "a")))).Reason)
	f.Copy(w, Plain, Put(1, "a"))

	f.Migrate(Recopy("t", Plain, schema.CopyOwn))
	require.Zero(t, p.doubt(t, "t"))
	staging := p.stagingTable(t)
	require.True(t, Gaps(t, w)[0].Staging.Active)
	require.NoError(t, f.Write(w, pageAfter(0, Put(1, "b"))))
	p.Query(t, "DELETE FROM "+staging)
	require.Equal(t, dispatcher.ReasonCopyNeeded, Stop(t, f.Write(w, pageAfter(1, Put(2, "b")))).Reason)
	p.restore(t, staging)
	require.NotZero(t, p.doubt(t, "t"))
	f.Fill(w, Plain, Put(2, "b"))
	f.Migrate(Step("t", "t", Plain))
	require.Equal(t, Complete, State(t, w))
	require.NotZero(t, p.doubt(t, "t"), "the replica has the rows of the replaced staging table")
}

// replicaWithoutIdentity: what an earlier release has written is identified only by a reconciliation, which knows more about it.
func replicaWithoutIdentity(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	w := f.Replica("t", Plain, Put(1, "a"))
	p.Query(t, `UPDATE weir_tables SET key_columns = '[{"name":"id","type":"bigint"}]'`)
	require.NoError(t, f.stream(w, Put(2, "b")))
	f.Migrate(Step("t", "t", Plain+"; n integer", AddColumn("n", "integer", "")))
	require.False(t, p.Describe(t, "t").Identified)
	p.Accept(t)
	require.Zero(t, p.doubt(t, "t"))
	require.False(t, p.Describe(t, "t").CopyIsKnown)
	require.Equal(t, Complete, State(t, w))
	p.restore(t, "t")
	require.NotZero(t, p.doubt(t, "t"))
}
