//go:build full

package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

func TestRowsAreCopiedAndThenFollowed(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t SELECT n, 'old ' || n FROM generate_series(1, 1200) n")
	start := s.begin()
	s.exec("UPDATE t SET v = 'new' WHERE id = 2", "DELETE FROM t WHERE id = 3") // in both the copy and the WAL
	r := s.open(s.spec("t", start))
	s.exec("INSERT INTO t VALUES (2000, 'last')")
	r.until("upsert 2000,last")
	r.inOrder()

	replica := map[string]string{}
	for _, tx := range r.seen {
		require.Equal(t, tx.Copied, tx.Position == start)
		for _, c := range tx.Changes {
			replica[c.Key] = printChange(c)
			if c.Op == dispatcher.OpDelete {
				delete(replica, c.Key)
			}
		}
	}
	require.Len(t, replica, 1200)
	require.Contains(t, r.lines(), "upsert 2,new")
	require.NotContains(t, r.lines(), "upsert 2,old 2")

	// A reader that resumes after the copy does not repeat it.
	again := s.open(s.spec("t", fsm.Position{TS: start.TS, Stage: fsm.StageRows}))
	again.until("upsert 2000,last")
	require.Equal(t, []string{"upsert 2,new", "delete 3", "upsert 2000,last"}, again.lines())
	sinkIsAhead := s.spec("t", start)
	sinkIsAhead.Written = fsm.Position{TS: start.TS, Stage: fsm.StageRows}
	again = s.open(sinkIsAhead)
	again.until("upsert 2000,last")
	require.Len(t, again.lines(), 3)
}

// A copied row must equal the same row from the WAL, for all types.
func TestCopiedValuesAreThoseOfTheLog(t *testing.T) {
	s := newServer(t)
	s.exec(
		"CREATE TYPE mood AS ENUM ('fine', 'Not so')", `CREATE TYPE "Odd Name" AS (a int, b text)`,
		"CREATE DOMAIN small AS int CHECK (value < 100)",
		`CREATE TABLE t (b int, a bigint, n numeric(12,2), u numeric, f real, d double precision, flag boolean, raw bytea, txt text, vc varchar(20), c char(5),
			at timestamptz, local timestamp, day date, clock time, span interval, j json, jb jsonb, id uuid, ints int[], texts text[], m mood, odd "Odd Name", dom small,
			ip inet, bits bit(3), range int4range, point point, "ch" "char", o oid, money money, "Quoted, Name" text, twice int GENERATED ALWAYS AS (b * 2) STORED, xml text,
			PRIMARY KEY (a, b))`,
	)
	start := s.begin()
	s.exec(`INSERT INTO t VALUES (1, -9223372036854775808, 6.00, 123456789012345678901234567890.1234567890, 0.1, 1e-300, true, '\x00ff00', E'a"\\ \n é😀', 'v', 'c',
		'2026-12-01 13:10:18.349895+05:30', '1999-12-31 23:59:59.5', '0044-03-15 BC', '24:00', '1 year 2 mons -3 days 04:05:06.7', '{"a" : 1.0 }', '{"b": [1, null]}',
		'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{1,NULL,3}', '{"a b",NULL,"c,d"}', 'Not so', '(1,"x y")', 99, '192.168.0.0/24', B'101', '[1,5)', '(1.5,2)', 'x', 4000000000, 12.34, 'q')`,
		"INSERT INTO t (b, a, n, u, f, d) VALUES (2, 0, 'NaN', 1, 'Infinity', '-Infinity')")
	fromLog := s.open(s.spec("t", fsm.Position{TS: start.TS, Stage: fsm.StageRows}))
	fromLog.until("upsert 2,0")
	copied := s.open(s.spec("t", start))
	for len(copied.lines()) < 2 {
		tx, err := copied.Next(t.Context())
		require.NoError(t, err)
		copied.seen = append(copied.seen, tx)
	}
	var logged []dispatcher.Change
	for _, tx := range fromLog.seen {
		logged = append(logged, tx.Changes...)
	}
	require.Equal(t, logged, copied.seen[0].Changes)
	require.Len(t, logged[0].Columns, 34)
}

func TestWal2jsonNeverTurnsANumberIntoNull(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id float8 PRIMARY KEY, n numeric(12,2), f real, i int); ALTER TABLE t REPLICA IDENTITY FULL",
		"CREATE TABLE other (id int PRIMARY KEY, a numeric, b numeric)")
	start := fsm.At(s.begin().TS)
	s.exec("INSERT INTO other VALUES (1, NULL, 'NaN')", "INSERT INTO t VALUES (1, NULL, 2), ('-Infinity', 'NaN', 'Infinity')",
		"UPDATE t SET f = 'NaN', n = 3 WHERE id < 0", "DELETE FROM t WHERE id < 0")
	r := s.open(s.spec("t", start))
	r.until("delete")
	require.Equal(t, []string{
		"upsert 1,null,2,null", "upsert -Infinity,NaN,Infinity,null", "upsert -Infinity,3.00,NaN,null", "delete -Infinity",
	}, r.lines())
	stop := stopOf(t, s.open(s.spec("other", start)).failure())
	require.Equal(t, ReasonTable, stop.Reason)
	require.Contains(t, stop.Text, "NaN")
}

func TestSpansSplitTheRowsAmongThem(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t SELECT generate_series(1, 1000)")
	start := s.begin()
	cuts, err := SplitKeys(t.Context(), s.uri, dispatcher.TableName{Name: "t"}, 4)
	require.NoError(t, err)
	require.Len(t, cuts, 3)
	bounds := append(append([]string{""}, cuts...), "")
	total := 0
	for i := range 4 {
		spec := s.spec("t", start)
		spec.Span = fsm.Span{Start: bounds[i], End: bounds[i+1]}
		r := s.open(spec)
		for len(r.seen) == 0 || r.seen[len(r.seen)-1].Copied {
			tx, err := r.Next(t.Context())
			require.NoError(t, err)
			r.seen = append(r.seen, tx)
		}
		n := len(r.lines())
		require.InDelta(t, 250, n, 10)
		total += n
	}
	require.Equal(t, 1000, total)
}
