//go:build full

package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	source "github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// openReading opens a writer of the changefeed that reads the given source.
func openReading(t *testing.T, sinkURI, sourceURI string) dispatcher.SpanWriter {
	t.Helper()
	sink, err := New(Config{})
	require.NoError(t, err)
	spec := (&sinktest.Fixture{URI: sinkURI}).Spec(sinktest.Target{})
	spec.Source, spec.Prober = sourceURI, &source.Source{}
	w, err := sink.Open(t.Context(), spec)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return w
}

func createAnchor(t *testing.T, d database.Database) {
	t.Helper()
	slot := slotname.Of("c1", "shop")
	query(t, d.URL(), "SELECT pg_create_logical_replication_slot('"+slot+"', 'pgoutput')")
	t.Cleanup(func() {
		db, err := d.Open()
		require.NoError(t, err)
		_, err = db.Exec("SELECT pg_drop_replication_slot($1)", slot)
		require.NoError(t, err)
		require.NoError(t, db.Close())
	})
}

func through(p *sinktest.Proxy, d database.Database) string {
	return strings.Replace(d.URL(), d.Address(), p.Address(), 1)
}

func requireClaimRejected(t *testing.T, w dispatcher.SpanWriter) {
	t.Helper()
	_, err := w.Claim(t.Context(), dispatcher.Token{Epoch: 9, Claim: 1}, fsm.Position{}, sinktest.Always)
	require.Equal(t, dispatcher.ReasonSinkIsSource, sinktest.Stop(t, err).Reason)
}

func TestClaimRejectsTheSourceUnderAnotherName(t *testing.T) {
	d := database.New(t, database.Logical)
	query(t, d.URL(), "CREATE ROLE "+d.Name+"_writer LOGIN; GRANT CREATE ON SCHEMA public TO PUBLIC")
	other := d
	other.User = d.Name + "_writer"
	for _, sink := range []string{d.URL(), other.URL(), through(sinktest.NewProxy(t, d.Address()), d)} {
		requireClaimRejected(t, openReading(t, sink, d.URL()))
	}
	require.Empty(t, query(t, d.URL(), "SELECT relname FROM pg_class WHERE relname LIKE 'weir%'"))
}

func TestSinkThatLooksLikeTheSourceIsAccepted(t *testing.T) {
	origin, clone := database.New(t, database.Logical), database.New(t, database.Logical)
	// A snapshot of the source's files has its slot and its publication.
	query(t, clone.URL(), "CREATE PUBLICATION "+slotname.Of("c1", "shop"))
	createAnchor(t, clone)
	w := openReading(t, clone.URL(), origin.URL())
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 10, sinktest.Put(1, "a"))
	require.Empty(t, query(t, clone.URL(), "SELECT objid FROM pg_locks WHERE locktype = 'advisory' AND database = "+
		"(SELECT oid FROM pg_database WHERE datname = current_database())"), "the probe releases its lock")
}

// namedApp creates a database whose name is the same on every server.
func namedApp(t *testing.T, kind database.Kind) database.Database {
	t.Helper()
	d := database.New(t, kind)
	db, err := d.Open()
	require.NoError(t, err)
	_, err = db.Exec("CREATE DATABASE app")
	require.NoError(t, err)
	t.Cleanup(func() {
		_, err = db.Exec("DROP DATABASE app WITH (FORCE)")
		require.NoError(t, errors.Join(err, db.Close()))
	})
	d.Name = "app"
	return d
}

func TestHostNameThatIsPointedAtTheOtherEnd(t *testing.T) {
	logical, plain := namedApp(t, database.Logical), namedApp(t, database.PostgreSQL)
	// Both databases get the same fence rows, as after a cutover to a clone, so that no token rejects the write.
	writers := map[database.Database]dispatcher.SpanWriter{}
	sinkName, sourceName := sinktest.NewProxy(t, plain.Address()), sinktest.NewProxy(t, plain.Address())
	writers[plain] = openReading(t, through(sinkName, plain), logical.URL())
	writers[logical] = openReading(t, logical.URL(), through(sourceName, plain))
	for _, w := range writers {
		sinktest.Claim(t, w, 1, 1, fsm.Position{})
		sinktest.Write(t, w, 10, sinktest.Put(1, "a"))
	}
	createAnchor(t, logical)

	t.Run("the sink's, while the pool reconnects without a claim", func(t *testing.T) {
		sinkName.Redirect(logical.Address())
		batch := dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(1, "overwritten")}, Resume: sinktest.At(20)}
		var err error
		for range replica.DefaultConnections + 1 { // the pool first hands out its dead sessions
			err = writers[plain].Write(t.Context(), batch, sinktest.Always)
			require.Error(t, err)
		}
		require.Equal(t, dispatcher.ReasonSinkIsSource, sinktest.Stop(t, err).Reason)
		require.Equal(t, []string{"a"}, query(t, logical.URL(), "SELECT v FROM t"))
	})
	t.Run("the source's, while the sink's sessions stay open", func(t *testing.T) {
		sourceName.Redirect(logical.Address())
		requireClaimRejected(t, writers[logical])
	})
}
