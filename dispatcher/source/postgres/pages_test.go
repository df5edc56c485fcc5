//go:build full

package postgres

import (
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// copyOf returns the prepared copy of a whole table.
func (s *server) copyOf(table string, start fsm.Position) *pagedCopy {
	r, ok := s.openTracked(table, start, dispatcher.Gap{}).Reader.(*trackedReader)
	require.True(s.t, ok)
	require.NoError(s.t, r.copy.prepare(s.t.Context()))
	return r.copy
}

// readSpan returns the sorted keys that a copy finds in a span of a small table, and the number of rows that the server sends.
func readSpan(t *testing.T, c *pagedCopy, span fsm.Span) (keys []string, sent int) {
	keys = []string{}
	require.NoError(t, c.access.query(t.Context(), "copy", c.at, func(conn *pgconn.PgConn, _ *liveTable) error {
		p, err := c.read(t.Context(), conn, &dispatcher.Gap{Span: span}, nil)
		require.NoError(t, err, "%v", span)
		require.True(t, p.done)
		for i := range p.changes {
			keys = append(keys, p.changes[i].Key)
		}
		sent = p.rows
		return nil
	}))
	slices.Sort(keys)
	return keys, sent
}

func TestASpanReadsOnlyItsOwnKeys(t *testing.T) {
	s := newServerOf(t, database.Logical18)
	s.exec("CREATE DOMAIN amount AS numeric; CREATE DOMAIN token AS uuid")
	const words = `(ARRAY['a', 'B', 'é', 'a,"', '''\', ' '])[i % 6 + 1] || i`
	cases := []struct {
		declared, value, others string
		narrowed                bool
	}{
		{"uuid", "md5(i::text)::uuid", "", true},
		{"token", "md5(i::text)::uuid", "", true},
		{"bytea", "sha256(i::text::bytea)", `"",\\x00`, true},
		{"numeric", "(i - 20) * 1.50", "NaN,Infinity,-Infinity", true},
		{"float8", "(i - 20) / 7.0", "NaN,Infinity,-Infinity", true},
		{`text COLLATE "C"`, words, `""`, true},
		{`varchar(9) COLLATE pg_c_utf8`, words, "", true},
		{"date", "date '2025-01-01' + i", "infinity,-infinity,0001-01-01,9999-12-31", true},
		{"timestamp(3)", "timestamp '2025-01-01' + i * interval '0.25 s'", "", true},
		{"timestamptz", "timestamptz '2025-01-01' + i * interval '0.25 s'", "infinity", true},
		{"date", "date '2025-01-01' + i", "2025-01-20 BC", false},
		{"timestamptz", "timestamptz '2025-01-01' + i * interval '1 day'", "10000-01-01", false},
		{`text COLLATE "en-x-icu"`, words, "", false},
		{"amount", "i", "", false},
	}
	for n, c := range cases {
		s.exec(fmt.Sprintf("CREATE TABLE t%d (id %s PRIMARY KEY); INSERT INTO t%[1]d SELECT %[3]s FROM generate_series(1, 40) i; "+
			"INSERT INTO t%[1]d SELECT unnest(coalesce(array_agg(id), '{%[4]s}')) FROM t%[1]d WHERE false", n, c.declared, c.value, c.others))
	}
	odd := []string{"\x20\x80\x00\x00\x00\x00\x00\x00\x05", "\x40\xff\x00\x01", "\x41"}
	for _, text := range []string{"8", "A0", "2025-01-20", "2025-01-01 00:00:03.50", "2025-13-01"} {
		odd = append(odd, "\x40"+text+"\x00\x01")
	}
	start := s.beginTracked()
	for n, c := range cases {
		pages := s.copyOf(fmt.Sprint("t", n), start)
		all, _ := readSpan(t, pages, fsm.WholeTable())
		read := func(from, to string) int {
			span := fsm.Span{Start: from, End: to}
			keys, sent := readSpan(t, pages, span)
			require.Equal(t, slices.DeleteFunc(slices.Clone(all), func(key string) bool { return !span.Contains(key) }), keys,
				"%s from %s to %s", c.declared, keycode.Describe(from), keycode.Describe(to))
			return sent
		}
		sent := read("", all[10]) + read(all[10], all[31]) + read(all[31], "")
		if c.narrowed {
			require.Equal(t, len(all)+2, sent, "%s: only the two bounds are read twice", c.declared)
		}
		for _, bound := range odd {
			read("", bound)
			read(bound, "")
		}
	}
}

func TestRawPagesHaveTheRowsAndCursorsOfDecodedOnes(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id uuid, flag bool, b bytea, v text, PRIMARY KEY (id, b, flag))",
		`INSERT INTO t SELECT md5((i / 3)::text)::uuid, i % 2 = 0, int4send(i), (ARRAY['', '\N', NULL, E'\t\n\r\\.é'])[i % 4 + 1]
			FROM generate_series(1, 2000) i`,
		"UPDATE t SET v = repeat('x', 1100000) WHERE b = (SELECT b FROM t WHERE id::text > '5' ORDER BY id LIMIT 1)")
	start := s.beginTracked("t")
	gap := dispatcher.Gap{Span: fsm.Span{Start: "\x404\x00\x01", End: "\x40c\x00\x01"}}
	decoded := s.openTracked("t", start, gap)
	var raw, converted int
	for pages := s.copyOf("t", start); ; {
		pages.gaps, pages.raw = []dispatcher.Gap{gap}, true
		have, err := pages.next(t.Context())
		require.NoError(t, err)
		want, err := decoded.Next(t.Context())
		require.NoError(t, err)
		if have.Raw == nil {
			converted++
		} else {
			raw++
			have.Changes, err = have.Raw.Decode()
			require.NoError(t, err)
			require.Len(t, have.Changes, have.Raw.Rows)
		}
		require.Equal(t, want.Changes, have.Changes)
		require.Equal(t, want.Copy.Gap, have.Copy.Gap)
		gap = have.Copy.Gap
		if have.Copy.Done {
			break
		}
	}
	require.Equal(t, 1, converted, "the page with the large row")
	require.Greater(t, raw, 1)
	var rows uint64
	require.NoError(t, s.db.QueryRowContext(t.Context(), "SELECT count(*) FROM t WHERE id::text ~ '^[4-9ab]'").Scan(&rows))
	require.Equal(t, rows, gap.Rows)
}

func TestTablesArePublishedTogether(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); CREATE TABLE c (id int PRIMARY KEY); CREATE TABLE keyless ()")
	s.beginTracked("a")
	tables := []dispatcher.TableName{{Name: "a"}, {Name: "b"}, {Name: "keyless"}, {Name: "missing"}, {Name: "c"}, {Name: "b"}}
	_, added, err := PrepareTables(t.Context(), s.uri, SlotName("cluster", "feed"), Setup{Tables: tables})
	require.NoError(t, err)
	require.Equal(t, []dispatcher.TableName{{Name: "b"}, {Name: "c"}}, added)
	var members string
	require.NoError(t, s.db.QueryRowContext(t.Context(),
		"SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_publication_tables").Scan(&members))
	require.Equal(t, "a b c", members)
}

func TestAReusedSessionStillFlushesItsCommits(t *testing.T) {
	s := newServer(t)
	s.exec("DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET synchronous_commit = off', current_database()); END $$")
	loc, err := parseURI(s.uri)
	require.NoError(t, err)
	defer loc.openPool().close()
	for range 2 {
		require.NoError(t, loc.withConn(t.Context(), "test", func(conn *pgconn.PgConn) error {
			row, err := singleRow(querySimple(t.Context(), conn, "SHOW synchronous_commit"))
			require.NoError(t, err)
			require.Equal(t, "local", row.at(0))
			return nil
		}))
	}
}

func TestTheTotalOfACopyFollowsItsTable(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v text) WITH (autovacuum_enabled = off)",
		"INSERT INTO t SELECT i, repeat('x', 500) FROM generate_series(1, 2000) i")
	pages := s.copyOf("t", s.beginTracked("t"))
	tx, err := pages.next(t.Context())
	require.NoError(t, err)
	require.Equal(t, uint64(2000), tx.Copy.Total, "the table has no statistics")

	s.exec("ANALYZE t", "INSERT INTO t SELECT i, repeat('x', 500) FROM generate_series(2001, 20000) i")
	for !tx.Copy.Done {
		tx, err = pages.next(t.Context())
		require.NoError(t, err)
		require.InEpsilon(t, 20000, tx.Copy.Total, 0.15, "after %d rows", tx.Copy.Gap.Rows)
	}
	require.Equal(t, uint64(20000), tx.Copy.Total)
}
