//go:build full

package dispatcher_test

import (
	"database/sql"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	pgsink "github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// pageRelay copies table t page by page, as a dispatcher would.
type pageRelay struct {
	t      *testing.T
	spec   dispatcher.SourceSpec
	writer dispatcher.SpanWriter
	// afterFirst runs at the sink after the first page.
	afterFirst     func()
	binary, reread int
}

func (r *pageRelay) run() {
	t := r.t
	source, err := postgres.New(postgres.Config{})
	require.NoError(t, err)
	gaps, err := r.writer.(dispatcher.ReplicaWriter).Gaps(t.Context())
	require.NoError(t, err)
	r.spec.Tracked = &dispatcher.Tracked{Gaps: gaps}
	reader, err := source.Open(t.Context(), r.spec)
	require.NoError(t, err)
	defer func() { require.NoError(t, reader.Close()) }()
	reader.(dispatcher.RawPageReader).AllowRawPages()
	reader.(dispatcher.RawPageReader).AllowBinaryPages(r.writer.(dispatcher.RawPageWriter).WantsBinaryPages)
	for done := false; !done; {
		tx, err := reader.Next(t.Context())
		require.NoError(t, err)
		batch := dispatcher.Batch{Changes: tx.Changes, Raw: tx.Raw, Copy: tx.Copy, Resume: tx.Position}
		err = r.writer.Write(t.Context(), batch, func() error { return nil })
		if errors.Is(err, dispatcher.ErrBinaryPage) {
			r.reread++
			require.Equal(t, 1, r.reread)
			r.run()
			return
		}
		require.NoError(t, err)
		if tx.Raw != nil && tx.Raw.Binary != nil {
			r.binary++
		}
		if r.afterFirst != nil {
			r.afterFirst()
			r.afterFirst = nil
		}
		done = tx.Copy.Done
	}
}

func TestBinaryPagesGiveTheSameReplica(t *testing.T) {
	const table = "CREATE TABLE t (id int, flag bool, n int, v text, PRIMARY KEY (flag, id))"
	for name, c := range map[string]struct {
		atSource, atSink, meanwhile string
		span                        fsm.Span
		binary                      bool
		reread                      int
	}{
		"equal types":                 {atSink: table, binary: true},
		"a span":                      {span: fsm.Span{End: "\x20\x80\x00\x00\x00\x00\x00\x07\xd0"}, binary: true},
		"a wider type":                {atSink: table + "; ALTER TABLE t ALTER n TYPE bigint"},
		"a type that changes":         {meanwhile: "ALTER TABLE t ALTER n TYPE numeric", reread: 1},
		"a row that exists":           {meanwhile: "INSERT INTO t VALUES (2999, true, 0, 'old')", binary: true, reread: 1},
		"a very large row":            {atSource: "UPDATE t SET v = repeat('x', 1100000) WHERE id = 2999", binary: true},
		"a type that is not portable": {atSource: "ALTER TABLE t ADD i interval DEFAULT '1 day'"},
	} {
		t.Run(name, func(t *testing.T) {
			uri, from := openDatabase(t, database.Logical18, table+`; INSERT INTO t
				SELECT i, i % 2 = 1, nullif(i % 5, 0), (ARRAY['', E'\t\n\\.é', NULL])[i % 3 + 1] FROM generate_series(1, 3000) i;`+c.atSource)
			uri += "&ddl=false"
			anchor, err := postgres.CreateTrackedSlot(t.Context(), uri, postgres.SlotName("c", "binary"), postgres.Setup{}, nil)
			require.NoError(t, err)
			defer func() { require.NoError(t, postgres.DropSlot(t.Context(), uri, anchor.Slot)) }()
			sinkURI, to := openDatabase(t, database.PostgreSQL, "SELECT;"+c.atSink)
			sink, err := pgsink.New(pgsink.Config{})
			require.NoError(t, err)
			name, start := dispatcher.TableName{Name: "t"}, fsm.Position{TS: anchor.Start.TS}
			r := &pageRelay{t: t, spec: dispatcher.SourceSpec{URI: uri, Cluster: "c", Changefeed: "binary", Table: name, Span: c.span, Start: start}}
			r.writer, err = sink.Open(t.Context(),
				dispatcher.SinkSpec{URI: sinkURI, Cluster: "c", Changefeed: "binary", Run: 1, Table: name, Span: c.span, TrackCopies: true})
			require.NoError(t, err)
			defer func() { require.NoError(t, r.writer.Close()) }()
			_, err = r.writer.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, start, func() error { return nil })
			require.NoError(t, err)
			r.afterFirst = func() {
				_, err := to.ExecContext(t.Context(), "SELECT;"+c.meanwhile)
				require.NoError(t, err)
			}
			r.run()

			digest := func(db *sql.DB, condition string) (text string) {
				query := "SELECT count(*) || md5(string_agg(t::text, '' ORDER BY id)) FROM t WHERE " + condition
				require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&text))
				return text
			}
			want := "true"
			if c.span.End != "" {
				want = "id < 2000"
			}
			require.Equal(t, digest(from, want), digest(to, "true"))
			require.Equal(t, c.binary, r.binary > 0)
			require.Equal(t, c.reread, r.reread)
		})
	}
}
