package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestLevel8StopsAChangefeedWithoutAPatternFromTakingNewTables(t *testing.T) {
	products, salaries := fsm.TableRef{Schema: "public", Name: "products"}, fsm.TableRef{Schema: "payroll", Name: "salaries"}
	for _, c := range []struct {
		source  string
		scope   fsm.Scope
		takeAll bool
	}{
		{source: "postgres://u@h/db"},
		{source: "wal2json:changes.ndjson"},
		{source: "postgres://u@h/db?new_tables=add", takeAll: true},
		{source: "postgres://u@h/db", scope: fsm.Scope{Include: "*.*"}, takeAll: true},
		{source: "mylog:", takeAll: true},
	} {
		cluster := newCluster(t, 1)
		cluster.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level7})
		cluster.ok(&fsm.SetFeatureLevel{Level: fsm.Level7})
		cluster.ok(&fsm.CreateChangefeed{
			Name: "store", Source: c.source, Sink: "sqlite:store.db", SinkFenced: true, Scope: c.scope,
			Tables: []fsm.TableSpec{{Schema: products.Schema, Name: products.Name}},
		})
		feed, _ := cluster.s.Changefeed("store")
		require.True(t, feed.Joins(salaries), "old logs replay as they did")

		raiseToLevel8(t, cluster.s)
		feed, _ = cluster.s.Changefeed("store")
		require.Equal(t, c.takeAll, feed.Joins(salaries), c)
		require.True(t, feed.Joins(products), c)
		require.True(t, feed.Follows(products, salaries), c)
		require.NoError(t, cluster.s.CheckInvariants())
	}
}

func TestANewChangefeedTakesOnlyItsNamesUntilItGetsAPattern(t *testing.T) {
	cluster := newCluster(t, 1)
	cluster.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level8})
	cluster.ok(&fsm.SetFeatureLevel{Level: fsm.Level8})
	cluster.ok(&fsm.CreateChangefeed{Name: "store", Source: "postgres://u@h/db", Sink: "sqlite:store.db", SinkFenced: true})
	joins := func(name string) bool {
		feed, _ := cluster.s.Changefeed("store")
		return feed.Joins(fsm.TableRef{Schema: "public", Name: name})
	}
	require.False(t, joins("products"))
	cluster.ok(&fsm.AddTables{Changefeed: "store", Tables: []fsm.TableSpec{{Schema: "public", Name: "products"}}})
	require.True(t, joins("products"))
	require.False(t, joins("users"))
	cluster.ok(&fsm.AddTables{Changefeed: "store", Scope: fsm.Scope{Include: "public.*"}})
	require.True(t, joins("users"))
}
