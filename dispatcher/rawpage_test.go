//go:build full

package dispatcher_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/jepsen/database"
)

func openDatabase(t *testing.T, kind database.Kind, statements string) (uri string, db *sql.DB) {
	d := database.New(t, kind)
	db, err := d.Open()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	_, err = db.ExecContext(t.Context(), statements)
	require.NoError(t, err)
	return d.URL(), db
}

// bothForms returns the only page of a table with awkward values, as changes and raw.
func bothForms(t *testing.T) (decoded, raw dispatcher.Transaction) {
	uri, _ := openDatabase(t, database.Logical18, `CREATE TABLE t (id int PRIMARY KEY, flag bool, b bytea, v text, f float8, at timestamptz,
			list text[], twice int GENERATED ALWAYS AS (2 * id) STORED);
		INSERT INTO t VALUES (1, true, '\x005c0a', E'\t\n\\.\n\r\b é😀', 'NaN', now(), ARRAY['a"\', NULL]),
			(2, false, '', '\N', 0.1, 'infinity', '{}'), (3, NULL, NULL, '', NULL, NULL, NULL)`)
	uri += "&ddl=false"
	anchor, err := postgres.CreateTrackedSlot(t.Context(), uri, postgres.SlotName("c", "raw"), postgres.Setup{}, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, postgres.DropSlot(t.Context(), uri, anchor.Slot)) }()
	source, err := postgres.New(postgres.Config{})
	require.NoError(t, err)
	for _, into := range []*dispatcher.Transaction{&decoded, &raw} {
		reader, err := source.Open(t.Context(), dispatcher.SourceSpec{
			URI: uri, Cluster: "c", Changefeed: "raw", Table: dispatcher.TableName{Name: "t"}, Start: anchor.Start,
			Tracked: &dispatcher.Tracked{Gaps: []dispatcher.Gap{{}}},
		})
		require.NoError(t, err)
		if r, ok := reader.(dispatcher.RawPageReader); ok && into == &raw {
			r.AllowRawPages()
		}
		*into, err = reader.Next(t.Context())
		require.NoError(t, err)
		require.NoError(t, reader.Close())
	}
	return decoded, raw
}

func TestARawPageGivesTheSameReplica(t *testing.T) {
	decoded, raw := bothForms(t)
	decode, decodes := raw.Raw.Decode, 0
	raw.Raw.Decode = func() ([]dispatcher.Change, error) {
		decodes++
		return decode()
	}
	uri, db := openDatabase(t, database.PostgreSQL, "SELECT")
	sink, err := pgsink.New(pgsink.Config{})
	require.NoError(t, err)
	always := func() error { return nil }
	const columns = "CREATE TABLE %[1]s (id int PRIMARY KEY, flag bool, b bytea, v text, f float8, at timestamptz, list text[], "
	for n, c := range []struct {
		name, setup, rejection string
		decodes                int
	}{
		{name: "created by Weir", setup: "SELECT '%s'"},
		{name: "other types and order", setup: "CREATE TABLE %s (twice numeric, extra int DEFAULT 7, list text, at text, f text, v varchar, " +
			"b bytea, flag text, id bigint PRIMARY KEY)"},
		{name: "generated", setup: columns + "twice int GENERATED ALWAYS AS (2 * id) STORED)", decodes: 1},
		{name: "existing row", setup: columns + "twice int); INSERT INTO %[1]s (id, v) VALUES (2, 'old')", decodes: 1},
		{name: "partitioned", setup: columns + "twice int) PARTITION BY LIST (id); CREATE TABLE %[1]s_all PARTITION OF %[1]s DEFAULT", decodes: 1},
		{name: "lossy type", setup: columns + "twice real)", rejection: "would change values"},
		{name: "trigger", rejection: "has trigger", setup: columns + "twice int); CREATE TRIGGER g BEFORE UPDATE ON %[1]s FOR EACH ROW " +
			"EXECUTE FUNCTION suppress_redundant_updates_trigger(); ALTER TABLE %[1]s ENABLE ALWAYS TRIGGER g"},
		{name: "newer owner", setup: columns + "twice int); UPDATE weir_fence SET epoch = 2", rejection: "FENCED"},
	} {
		var replicas [2]sql.NullString
		decodes = 0
		for form, tx := range []*dispatcher.Transaction{&decoded, &raw} {
			table := fmt.Sprintf("t%d_%d", n, form)
			w, err := sink.Open(t.Context(), dispatcher.SinkSpec{
				URI: uri, Cluster: "c", Changefeed: "raw", Run: 1, Table: dispatcher.TableName{Name: table}, TrackCopies: true,
			})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, w.Close()) })
			_, err = w.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, tx.Position, always)
			require.NoError(t, err)
			_, err = db.ExecContext(t.Context(), fmt.Sprintf(c.setup, table))
			require.NoError(t, err)
			err = w.Write(t.Context(), dispatcher.Batch{Changes: tx.Changes, Raw: tx.Raw, Copy: tx.Copy, Resume: tx.Position}, always)
			if c.rejection == "" {
				require.NoError(t, err, c.name)
			} else {
				require.ErrorContains(t, err, c.rejection, c.name)
			}
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT string_agg(t::text, '' ORDER BY id) FROM "+table+" t").Scan(&replicas[form]))
		}
		require.Equal(t, c.rejection == "", replicas[0].Valid, c.name)
		require.Equal(t, replicas[0], replicas[1], c.name)
		require.Equal(t, c.decodes, decodes, c.name)
	}
}
