package sinktest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

func (f *Feed) history(after fsm.Position) dispatcher.History {
	f.t.Helper()
	reader, ok := f.Trigger.(dispatcher.ReplicaWriter)
	require.True(f.t, ok)
	h, err := reader.History(f.t.Context(), after)
	require.NoError(f.t, err)
	return h
}

func historyListsBarriers(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	NewFeed(t, p, "other").Must(50, "truncate x")
	create := DDL(9, "create table t(id bigint primary key) -- 'é' ?")
	create.Spec.Add[0].SplitKeys = []string{"\x00\xff"}
	var want []dispatcher.RecordedBarrier
	for _, ddl := range []dispatcher.DDL{create, DDL(10, "alter table t rename to u"), DDL(1<<63, "drop table u")} {
		ddl.Tables = []dispatcher.TableName{dispatcher.TableName(ddl.Change.Tables[0])}
		_, err := f.Trigger.WriteDDL(t.Context(), ddl, Always)
		require.NoError(t, err)
		want = append(want, dispatcher.RecordedBarrier{Position: ddl.Key.Position, Spec: &ddl.Spec, Tables: ddl.Change.Tables})
	}
	Write(t, f.Trigger, 1<<63+1)
	require.Equal(t, At(1<<63+1), f.history(At(9)).Complete)
	require.Equal(t, want, f.history(At(9)).Barriers)
	require.Equal(t, want[1:], f.history(want[0].Position).Barriers)

	p.Query(t, "DELETE FROM weir_barriers") // as if the records had been inserted by hand
	require.Nil(t, f.history(At(10)).Barriers[0].Spec)
	done, err := f.Try(10, "alter table t rename to u")
	require.NoError(t, err)
	require.True(t, done)
	require.Equal(t, want[1].Spec, f.history(At(10)).Barriers[0].Spec)

	f.Run++
	f.OpenTrigger()
	require.Empty(t, f.history(At(0)).Barriers)
}

func foreignRecords(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	Write(t, f.Table("former"), 1, Put(1, "a"))
	for ts, table := range []string{2: "scratch", 3: "former", 4: "scratch", 5: "other", 6: "scratch"} {
		if table == "" {
			continue
		}
		ddl := DDL(uint64(ts), "truncate "+table)
		ddl.Change = schema.Change{Kind: schema.KindNothing} // as for any table that the changefeed does not replicate now
		_, err := f.Trigger.WriteDDL(t.Context(), ddl, Always)
		require.NoError(t, err)
	}
	for _, records := range []string{"weir_ddl", "weir_barriers"} {
		require.Equal(t, []string{"3", "6"}, p.Query(t, "SELECT ts FROM "+records+" ORDER BY ts"))
	}
}

func claimsAfterRestore(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	f.Run = 2
	f.OpenTrigger()
	for _, table := range []string{"dropped", "renamed", "kept"} {
		Write(t, f.Table(table), 5, Put(1, "a"))
	}
	f.Must(6, "drop table dropped")
	f.Must(7, `alter table renamed rename to "Renamed"`)
	Write(t, f.Trigger, 8)
	require.Empty(t, f.history(At(0)).Unclaimed)
	registered := p.Query(t, "SELECT * FROM weir_tables")

	f.Epoch = 1 << fsm.SequenceBits
	for target, cause := range map[Target]string{
		{Run: 1, Table: "kept"}: "rewound", {Run: 1, Table: "new"}: "rewound", {Run: 1, Trigger: true}: "rewound",
		{Run: 2, Trigger: true}: "older than the backup",
	} {
		_, err := p.Open(t, f.Sink, target).Claim(t.Context(), dispatcher.Token{Epoch: fsm.Epoch(f.Epoch), Claim: 1}, At(9), Always)
		require.Equal(t, dispatcher.ReasonSinkDiverged, Stop(t, err).Reason)
		require.ErrorContains(t, err, cause)
	}
	f.OpenTrigger()
	f.Table("renamed")
	require.Equal(t, map[dispatcher.TableName]fsm.Position{{Schema: "public", Name: "kept"}: At(5)}, f.history(At(0)).Unclaimed)
	require.Empty(t, f.history(At(5)).Unclaimed)
	f.Table("dropped")
	require.ElementsMatch(t, registered, p.Query(t, "SELECT * FROM weir_tables"))
}

// BarrierTableIsOptional tests a sink from before weir_barriers with an account that is limited to the tables of that
// time. restrict creates the account and returns its URI; grant is the statement that lets it use weir_barriers.
func BarrierTableIsOptional(t *testing.T, p *Fixture, restrict func() (uri, grant string)) {
	t.Helper()
	connect := func(uri string, epoch uint64) *Feed {
		fresh := *p
		fresh.URI, fresh.common = uri, nil
		f := &Feed{t: t, fixture: &fresh, name: "shop", Run: 1, Epoch: epoch, Sink: fresh.Sink(t, Hooks{})}
		f.OpenTrigger()
		return f
	}
	connect(p.URI, 0).Must(1, "create table t(id bigint primary key, v text)")
	p.Query(t, "DROP TABLE weir_barriers")
	uri, grant := restrict()
	f := connect(uri, 10)
	f.Must(2, "truncate t")
	Write(t, f.Table("t"), 3, Put(1, "a"))
	require.Len(t, f.history(At(0)).Barriers, 2)

	connect(p.URI, 20) // creates the table
	f = connect(uri, 30)
	f.Must(4, "truncate t")
	p.Query(t, grant)
	f.Must(5, "truncate t")
	var stored []bool
	for _, b := range f.history(At(0)).Barriers {
		stored = append(stored, b.Spec != nil)
	}
	require.Equal(t, []bool{false, false, false, true}, stored)
}
