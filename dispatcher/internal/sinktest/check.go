package sinktest

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

type tableColumns = map[dispatcher.TableName][]string

func public(name string) dispatcher.TableName {
	return dispatcher.TableName{Schema: "public", Name: name}
}

func (p *Fixture) checkTables(t *testing.T, added tableColumns, existing ...dispatcher.TableName) error {
	t.Helper()
	sink, ok := p.Sink(t, Hooks{}).(interface {
		CheckTables(context.Context, string, tableColumns, []dispatcher.TableName) error
	})
	require.True(t, ok)
	return sink.CheckTables(t.Context(), p.URI, added, existing)
}

func tryWrite(t *testing.T, w dispatcher.SpanWriter, ts uint64, changes ...dispatcher.Change) error {
	t.Helper()
	return w.Write(t.Context(), dispatcher.Batch{Changes: changes, Resume: At(ts)}, Always)
}

// RejectsSideEffect tests that nothing changes table t between the statements create and remove, which add something
// like a trigger to it and take it away.
func RejectsSideEffect(t *testing.T, p *Fixture, create, remove string) {
	t.Helper()
	f := NewFeed(t, p, "shop")
	w := f.Table("t")
	Write(t, w, 1, Put(1, "a"))
	p.Query(t, create)
	_, truncate := f.Try(2, "truncate t")
	_, alter := f.Try(2, "alter table t drop v")
	for _, err := range []error{
		truncate, alter, tryWrite(t, w, 3, Put(2, "b")), w.Delete(t.Context(), Always), p.checkTables(t, tableColumns{public("t"): nil}),
	} {
		require.Equal(t, replica.ReasonSideEffect, Stop(t, err).Reason)
	}
	require.NoError(t, p.checkTables(t, tableColumns{public("other"): nil}))
	p.Query(t, remove)
	Write(t, w, 3, Put(3, "c"))
	require.Equal(t, "1|a; 3|c", p.rows(t, "t", "id", "v"))
}

// similarColumns: two columns keep their own values, or are rejected both up front and by the writer.
func similarColumns(t *testing.T, p *Fixture) {
	f := NewFeed(t, p, "shop")
	long := strings.Repeat("c", 64)
	for table, names := range map[string][]string{
		"ascii": {"v", "V"}, "unicode": {"ä", "Ä"}, "accent": {"e", "é"}, "cut": {long + "1", long + "2"},
	} {
		upFront := p.checkTables(t, tableColumns{public(table): names})
		err := tryWrite(t, f.Table(table), 1, Row(ID(1), Text(names[0], "a"), Text(names[1], "b")))
		if err == nil {
			require.Equal(t, "a|b", p.rows(t, table, names...), table)
			require.NoError(t, upFront, table)
			continue
		}
		require.Equal(t, replica.ReasonColumnName, Stop(t, err).Reason, table)
		require.Equal(t, err, upFront)
		require.Empty(t, p.columns(t, table), "no table is created")
	}

	w := f.Table("t")
	Write(t, w, 1, Put(1, "a"))
	_, added := f.Try(2, `alter table t add "V" text`)
	err := tryWrite(t, w, 3, Row(ID(1), Text("v", "a"), Text("V", "b")))
	if added == nil {
		require.NoError(t, err)
		require.Equal(t, "a|b", p.rows(t, "t", "v", "V"))
		return
	}
	require.ErrorContains(t, added, "cannot tell column V from v")
	require.Equal(t, replica.ReasonColumnName, Stop(t, err).Reason)
}

// similarTables: two tables keep their own rows, or are rejected both up front and by the writer.
func similarTables(t *testing.T, p *Fixture) {
	p.keep(t)
	write := func(table dispatcher.TableName, id int) error {
		w, err := p.Sink(t, Hooks{}).Open(t.Context(), p.Spec(Target{Schema: table.Schema, Table: table.Name}))
		if err != nil {
			return err
		}
		defer func() { require.NoError(t, w.Close()) }()
		if _, err := w.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: uint64(id)}, At(0), Always); err != nil {
			return err
		}
		return tryWrite(t, w, 1, Put(id, "a"))
	}
	long := strings.Repeat("t", 63)
	for _, pair := range [][2]dispatcher.TableName{
		{public("users"), public("Users")},
		{public("a.b"), {Schema: "a", Name: "b"}},
		{{Schema: "x.y", Name: "z"}, {Schema: "x", Name: "y.z"}},
		{public(long), public(long + "12")},
		{{Schema: "s1", Name: "t"}, {Schema: "s2", Name: "t"}},
	} {
		upFront := []error{p.checkTables(t, tableColumns{pair[0]: nil, pair[1]: nil}), p.checkTables(t, tableColumns{pair[1]: nil}, pair[0])}
		require.NoError(t, write(pair[0], 1))
		upFront = append(upFront, p.checkTables(t, tableColumns{pair[1]: nil}))
		written := write(pair[1], 2)
		require.Equal(t, []string{"1"}, p.Query(t, "SELECT id FROM "+p.Table(pair[0])), pair)
		for _, err := range append(upFront, written) {
			if written == nil {
				require.NoError(t, err, pair)
			} else {
				require.Equal(t, replica.ReasonTableName, Stop(t, err).Reason, pair)
			}
		}
	}
}

// keepsReferencingRows tests that a replicated delete does not cascade: what cascaded at the source is in the log.
func keepsReferencingRows(t *testing.T, p *Fixture) {
	t.Helper()
	w := NewFeed(t, p, "shop").Table("t")
	Write(t, w, 1, Put(1, "a"))
	p.Query(t, "CREATE TABLE child (id bigint PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE)")
	p.Query(t, "INSERT INTO child VALUES (1)")
	Write(t, w, 2, Delete(1))
	require.Equal(t, "1", p.rows(t, "child", "id"))
}
