//go:build full

package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// All readers see a DDL event at the same position, correctly ordered among the rows.
func TestSchemaChangesAreOrderedAmongRows(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)", "CREATE SCHEMA other")
	start := s.begin()
	s.exec(
		"BEGIN; INSERT INTO t VALUES (1); ALTER TABLE t ADD COLUMN v text; INSERT INTO t VALUES (2, 'b'); CREATE TABLE other.u "+
			"(id int PRIMARY KEY, r int REFERENCES t); COMMIT",
		"CREATE TEMP TABLE hidden (id int)", "CREATE INDEX ON t (v)", "TRUNCATE t CASCADE", "ALTER TABLE t RENAME COLUMN v TO w",
		"INSERT INTO t VALUES (3, 'c')",
		"DROP TABLE t CASCADE", "CREATE TABLE last (id int PRIMARY KEY)",
	)
	table := s.open(s.spec("t", fsm.Position{TS: start.TS, Stage: fsm.StageRows}))
	table.until("event DROP TABLE public.t")
	table.inOrder()
	trigger := s.open(s.spec("", start))
	trigger.until("event CREATE TABLE last")
	trigger.inOrder()

	require.Len(t, table.lines(), 7)
	require.Equal(t, []string{"upsert 1", table.lines()[1], "upsert 2,b"}, table.lines()[:3])
	require.Equal(t, "upsert 3,c", table.lines()[5])
	events := map[fsm.Position]dispatcher.Event{}
	var kinds []schema.Kind
	for _, tx := range trigger.seen {
		if tx.Event != nil {
			events[tx.Position] = *tx.Event
			kinds = append(kinds, tx.Event.Change.Kind)
		}
	}
	require.Equal(t, []schema.Kind{
		schema.KindAlter, schema.KindCreate, schema.KindTruncate, schema.KindAlter, schema.KindDrop, schema.KindCreate,
	}, kinds)
	for _, tx := range table.seen {
		if tx.Event != nil {
			require.Equal(t, events[tx.Position], *tx.Event)
		}
	}
}

func TestMissingEventTriggerIsRejected(t *testing.T) {
	s := newServer(t)
	s.exec("ALTER EVENT TRIGGER weir_drop DISABLE")
	_, err := Begin(t.Context(), s.wal2jsonURI(), "cluster", "feed")
	require.Equal(t, ReasonNoEventTrigger, stopOf(t, err).Reason)
	require.Empty(t, s.slots())
	_, err = Begin(t.Context(), s.wal2jsonURI()+"&ddl=false", "cluster", "feed")
	require.NoError(t, err)
}

// The state machine rejects a start that the watermark has passed, so at an idle source no table could be added.
func TestACopyStartsAfterEveryEarlierWatermark(t *testing.T) {
	s := newServer(t)
	var watermark fsm.Position
	for range 5 {
		start, err := Now(t.Context(), s.uri)
		require.NoError(t, err)
		require.True(t, watermark.Less(start), "the start %v is not after the watermark %v", start, watermark)
		watermark = Anchor{Start: start}.WithoutRows()
	}
}

// The replica would get rows of the new layout before the schema change.
func TestTableChangedBeforeItsCopy(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)", "CREATE TABLE gone (id int PRIMARY KEY)",
		"CREATE TABLE emptied (id int PRIMARY KEY)")
	start := s.begin()
	s.exec("ALTER TABLE t ADD COLUMN v text", "DROP TABLE gone", "TRUNCATE emptied", "INSERT INTO emptied VALUES (7)")
	_, err := s.open(s.spec("t", start)).Next(t.Context())
	stop := stopOf(t, err)
	require.Equal(t, ReasonCopyOutdated, stop.Reason)
	require.Contains(t, stop.Parts().Line(), "ALTER TABLE t ADD COLUMN v text")

	s.open(s.spec("gone", start)).until("event DROP TABLE public.gone")
	emptied := s.open(s.spec("emptied", start))
	emptied.until("event TRUNCATE")
	emptied.until("upsert 7")
	require.Equal(t, []string{"upsert 7", "event TRUNCATE public.emptied", "upsert 7"}, emptied.lines())

	later, err := Now(t.Context(), s.uri)
	require.NoError(t, err)
	s.open(s.spec("t", later)).until("upsert 1,null")
}
