//go:build full

package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// beginTracked creates a pgoutput anchor that publishes the tables, and returns the start position without a copy.
func (s *server) beginTracked(tables ...string) fsm.Position {
	var setup Setup
	for _, name := range tables {
		setup.Tables = append(setup.Tables, dispatcher.TableName{Name: name})
	}
	at, err := CreateTrackedSlot(s.t.Context(), s.uri, SlotName("cluster", "feed"), setup, nil)
	require.NoError(s.t, err)
	require.Equal(s.t, pgoutput, at.Plugin)
	return at.WithoutRows()
}

func (s *server) openTracked(table string, start fsm.Position, gaps ...dispatcher.Gap) *testReader {
	spec := s.spec(table, start)
	spec.Tracked = &dispatcher.Tracked{Gaps: gaps}
	return s.open(spec)
}

// failure reads until the reader fails.
func (r *testReader) failure() error {
	ctx, cancel := context.WithTimeout(r.t.Context(), 20*time.Second)
	defer cancel()
	for {
		tx, err := r.Next(ctx)
		if err == nil && tx.More != nil {
			err = tx.More(ctx, func([]dispatcher.Change) error { return nil })
		}
		if err != nil {
			return err
		}
		r.seen = append(r.seen, tx)
	}
}

func (r *testReader) requireSkip(reason string) {
	r.t.Helper()
	var skip *dispatcher.TableError
	require.ErrorAs(r.t, r.failure(), &skip)
	require.Equal(r.t, reason, skip.Stop.Reason, skip.Stop.Text)
}

func describeSteps(steps []schema.Step) string {
	var all []string
	for _, s := range steps {
		text := s.From.Name + ">" + s.To.Name
		for _, a := range s.Actions {
			text += " " + map[schema.ActionKind]string{
				schema.ActionAddColumn: "+", schema.ActionDropColumn: "-", schema.ActionAlterType: "~", schema.ActionDropNotNull: "?",
			}[a.Kind] + a.Name + a.Column.Name
			if a.To != "" {
				text += ":" + a.To
			}
			if a.Column.Default != nil {
				text += "=" + a.Column.Default.Text
			}
		}
		all = append(all, strings.TrimSpace(text+map[bool]string{true: " truncate"}[s.Truncate]+map[bool]string{true: " copy"}[s.Copy != 0]+" "+s.Reason))
	}
	return strings.Join(all, "; ")
}

func TestEachTransactionBecomesOneBarrierWithItsNetEffect(t *testing.T) {
	for _, kind := range []database.Kind{database.Logical, database.Logical18} {
		t.Run(fmt.Sprint(int(kind)), func(t *testing.T) {
			s := newServerOf(t, kind)
			s.exec("CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE pair AS (m mood, n int); CREATE DOMAIN short AS text",
				"CREATE TABLE t (id int PRIMARY KEY, a varchar(5) NOT NULL, b int, d short); INSERT INTO t VALUES (1, 'a', 1)",
				"CREATE TABLE u (id int PRIMARY KEY, p pair[]); CREATE TABLE p (id int PRIMARY KEY) PARTITION BY HASH (id)")
			trigger := s.openTracked("", s.beginTracked("t", "u"))
			for _, c := range [][2]string{
				{"CREATE INDEX ON t (b); COMMENT ON TABLE t IS 'x'; CREATE TEMP TABLE tmp (); ALTER TABLE t ADD c bool DEFAULT true", "t>t +c=t"},
				{"ALTER TABLE t ADD l text[] DEFAULT '{x,\"y z\"}', ALTER a TYPE text, ALTER a DROP NOT NULL", `t>t ~a ?a +l={x,"y z"}`},
				{"ALTER TABLE t RENAME b TO old; ALTER TABLE t RENAME a TO b; ALTER TABLE t DROP l", "t>t -l b:old a:b"},
				{"ALTER TABLE t RENAME b TO x; ALTER TABLE t RENAME old TO b; ALTER TABLE t RENAME x TO old", "t>t copy"},
				{"ALTER TABLE t ADD r float8 DEFAULT random()", "t>t +r copy"},
				{"ALTER TABLE t ALTER b TYPE int USING b + 1", "t>t copy"},
				{"ALTER TABLE t ADD n int; UPDATE t SET n = b; ALTER TABLE t ALTER n SET NOT NULL", "t>t +n"},
				{"ALTER TABLE t ADD m int; UPDATE t SET m = n; ALTER TABLE t DROP n", "t>t -n +m copy"},
				{"DROP DOMAIN short CASCADE", "t>t -d"},
				{"TRUNCATE t, u", "t>t truncate; u>u truncate"},
				{"ALTER TYPE mood ADD VALUE 'fine'; ALTER TABLE t ADD z int", "t>t +z"},
				{"ALTER TYPE mood RENAME VALUE 'fine' TO 'great'", "u>u copy COPY_NEEDED"},
				{"ALTER TYPE mood RENAME VALUE 'ok' TO 'good'", "u>u copy COPY_NEEDED"},
				{"ALTER TYPE pair ADD ATTRIBUTE z int", "u>u copy COPY_NEEDED"},
				{"CREATE TABLE p0 PARTITION OF p FOR VALUES WITH (MODULUS 1, REMAINDER 0)", ">p0 copy"},
				{"ALTER TABLE p ADD v int", "p0>p0 +v"},
				{"ALTER TABLE p DROP CONSTRAINT p_pkey", "p0>p0 copy NO_PRIMARY_KEY"},
				{"ALTER TABLE p ADD PRIMARY KEY (id)", "p0>p0 copy"},
				{"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; ALTER TABLE p ADD w int DEFAULT 1; ALTER TABLE p DROP v", "p0>p0 -v +w=1"},
				{"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; ALTER TABLE p RENAME w TO x", "p0>p0 w:x"},
				{"CREATE TABLE q (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE q0 (id int NOT NULL); CREATE TABLE q1 (LIKE q0);" +
					"ALTER TABLE q ATTACH PARTITION q0 DEFAULT; ALTER TABLE q ATTACH PARTITION q1 FOR VALUES IN (1)", ">q0 copy; >q1 copy"},
				{"ALTER TABLE q DETACH PARTITION q1; ALTER TABLE q ATTACH PARTITION q1 FOR VALUES IN (2); ALTER TABLE q ADD v int", "q1>q1 +v; q0>q0 +v"},
				{"ALTER VIEW t RENAME z TO y", "t>t z:y"},
				{"CREATE TABLE gone (); DROP TABLE gone; CREATE TABLE k AS SELECT 1 AS id", ">k copy NO_PRIMARY_KEY"},
				{"ALTER TABLE k ADD PRIMARY KEY (id)", "k>k copy"},
				{"ALTER TABLE k RENAME TO k2; DROP TABLE p", "k>k2; p>; p0>"},
				{"ALTER TABLE u RENAME TO u_old; ALTER TABLE k2 RENAME TO u", ">u_old copy; k2>; u>u -p copy"},
				{"DROP TABLE u_old; CREATE TABLE u_old (id int PRIMARY KEY)", "u_old>u_old -p copy"},
				{"CREATE UNIQUE INDEX same ON t (id); ALTER TABLE t REPLICA IDENTITY USING INDEX same", "t>t"},
				{"DROP INDEX same; DELETE FROM t", "t>t copy TABLE_NOT_REPLICABLE"},
				{"ALTER TABLE t REPLICA IDENTITY NOTHING; UPDATE t SET b = 0", "t>t copy TABLE_NOT_REPLICABLE"},
				{`SELECT pg_logical_emit_message(true, 'weir', '{"format": 1}'); CREATE TABLE weir_x (id int PRIMARY KEY)`, "weir_x>weir_x copy"},
			} {
				trigger.seen = nil
				s.exec(c[0])
				trigger.until("event")
				require.Equal(t, c[1], describeSteps(trigger.seen[len(trigger.seen)-1].Event.Change.Steps), c[0])
			}
		})
	}
}

func TestPgoutputAndItsCopyDeliverExactValues(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, n numeric, f float8, b bytea, ok bool, v text)")
	start := s.beginTracked("t")
	s.exec(`INSERT INTO t VALUES (1, 'NaN', '-Infinity', '\x6869', true, '')`, "UPDATE t SET id = 2, v = NULL")
	r := s.openTracked("t", start, dispatcher.Gap{})
	r.until("upsert 2")
	r.seen = append(r.seen, dispatcher.Transaction{Changes: []dispatcher.Change{{Op: dispatcher.OpDelete}}}) // lets until continue
	r.until("upsert 2")
	require.Equal(t, []string{
		"upsert 2,NaN,-Infinity,hi,true,null", "delete ", "upsert 1,NaN,-Infinity,hi,true,", "delete 1", "upsert 2,NaN,-Infinity,hi,true,null",
	}, r.lines())
}

func TestAnOversizedRowSkipsOnlyItsTable(t *testing.T) {
	s := newServer(t)
	s.source.cfg.MaxRowBytes = 100 << 10
	s.exec("CREATE TABLE big (id int PRIMARY KEY, v text); CREATE TABLE small (id int PRIMARY KEY)")
	start := s.beginTracked("big", "small")
	s.exec("INSERT INTO big VALUES (1, repeat('x', 200000)); INSERT INTO small VALUES (1)")
	s.openTracked("small", start).until("upsert 1")
	s.openTracked("big", start).requireSkip(ReasonRowTooLarge)
	s.openTracked("big", start, dispatcher.Gap{}).requireSkip(ReasonRowTooLarge)
}

func TestACopyWaitsForALaterSchemaChange(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	start := s.beginTracked()
	s.exec("ALTER TABLE t ADD v text")
	s.openTracked("t", start, dispatcher.Gap{}).requireSkip(dispatcher.ReasonCopyDeferred)
}

// The stream lacks what a transaction wrote before its table was published.
func TestACopyWaitsForEarlierWriters(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	start := s.beginTracked()
	tx, err := s.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "INSERT INTO t VALUES (1)")
	require.NoError(t, err)
	committed := make(chan error)
	go func() {
		_, _ = tx.ExecContext(t.Context(), `DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_publication_rel) LOOP PERFORM pg_sleep(0.01); END LOOP;
			PERFORM pg_sleep(0.2); END $$`)
		committed <- tx.Commit()
	}()
	r := s.openTracked("t", start, dispatcher.Gap{})
	page, err := r.Next(t.Context())
	require.NoError(t, <-committed)
	require.NoError(t, err)
	require.Len(t, page.Changes, 1)
}

func TestWithoutEventTriggersAChangedRelationNeedsACopy(t *testing.T) {
	s := newServer(t)
	require.NoError(t, Uninstall(t.Context(), s.uri))
	s.uri += "&ddl=recopy"
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE u (id int PRIMARY KEY)")
	start := s.beginTracked("t", "u")
	altered, renamed := s.openTracked("t", start), s.openTracked("u", start)
	s.exec("ALTER TABLE t DROP v; INSERT INTO t VALUES (1); ALTER TABLE u RENAME TO w; INSERT INTO w VALUES (1)")
	altered.requireSkip(dispatcher.ReasonCopyNeeded)
	renamed.requireSkip(ReasonUnknownTable)
	require.Equal(t, ReasonSlotInUse, stopOf(t, Uninstall(t.Context(), s.uri)).Reason)
}

func TestAnotherHistoryOrALostPublicationStopsTheChangefeed(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	start, name := s.beginTracked("t"), SlotName("cluster", "feed")
	open := func(options string) error {
		spec := s.spec("t", start)
		spec.Tracked, spec.URI = &dispatcher.Tracked{}, s.uri+options
		r, err := s.source.Open(t.Context(), spec)
		if err == nil {
			require.NoError(t, r.Close())
		}
		return err
	}
	s.exec(fmt.Sprintf(`SELECT weir_source.create_publication('%s', replace(obj_description(oid, 'pg_publication'), '"1"', '"7"'))
		FROM pg_publication`, name))
	require.Equal(t, ReasonDiverged, stopOf(t, open("")).Reason)
	require.ErrorContains(t, open(""), "add timeline=1")
	require.NoError(t, open("&timeline=1"))

	s.uri += "&timeline=1"
	r := s.openTracked("t", start)
	s.exec("INSERT INTO t VALUES (1)")
	r.until("upsert 1")
	s.exec("DROP PUBLICATION "+name, "INSERT INTO t VALUES (2)")
	require.Equal(t, ReasonPublicationLost, stopOf(t, r.failure()).Reason)
	require.Equal(t, ReasonPublicationLost, stopOf(t, open("")).Reason)
}

func TestAReplicationUserNeedsOnlySelect(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE secret (id int PRIMARY KEY); INSERT INTO t VALUES (1)",
		"CREATE ROLE least LOGIN REPLICATION; GRANT SELECT ON t TO least; CREATE ROLE app LOGIN")
	as := func(user string) string { return "postgres://" + user + s.uri[strings.IndexByte(s.uri, '@'):] }
	_, err := CreateTrackedSlot(t.Context(), as("app")+"&plugin=pgoutput", "weir_other", Setup{}, nil)
	require.ErrorContains(t, err, "only replication users")

	s.uri = as("least")
	start := s.beginTracked()
	s.openTracked("t", start, dispatcher.Gap{}).until("upsert 1")
	s.openTracked("secret", start, dispatcher.Gap{}).requireSkip(ReasonNoRight)
}

func TestRowsFollowTheRenameOfTheirSchema(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	spec := s.spec("t", s.beginTracked("t"))
	s.exec("INSERT INTO t VALUES (1)") // the stream describes the table now, and not again
	written, err := Now(t.Context(), s.uri)
	require.NoError(t, err)
	s.exec("ALTER SCHEMA public RENAME TO other", "INSERT INTO other.t VALUES (2)")
	spec.Tracked, spec.Table.Schema, spec.Written = &dispatcher.Tracked{}, "other", written
	s.open(spec).until("upsert 2")
}

// With a later change ahead of it, a reader does not know what its table was called at its position. It must still recognize the row of
// a transaction that was open across a rename of the schema.
func TestARowUnderAnOldSchemaNameIsDelivered(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	s.beginTracked("t")
	writer, err := pgconn.Connect(t.Context(), s.uri)
	require.NoError(t, err)
	defer func() { require.NoError(t, writer.Close(t.Context())) }()
	_, err = querySimple(t.Context(), writer, "BEGIN; INSERT INTO t VALUES (1)")
	require.NoError(t, err)
	s.exec("ALTER SCHEMA public RENAME TO other")
	afterRename, err := Now(t.Context(), s.uri)
	require.NoError(t, err)
	_, err = querySimple(t.Context(), writer, "COMMIT")
	require.NoError(t, err)
	s.exec("ALTER TABLE other.t ADD n int")

	spec := s.spec("t", fsm.At(afterRename.TS))
	spec.Tracked, spec.Table.Schema = &dispatcher.Tracked{}, "other"
	s.open(spec).until("upsert 1")
}

func TestRowsOfOtherSpansYieldEmptyChunks(t *testing.T) {
	s := newServer(t)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, v text)")
	spec := s.spec("t", s.beginTracked("t"))
	s.exec("INSERT INTO t SELECT g, repeat('x', 1000) FROM generate_series(1, 5000) g")
	last, err := keycode.Parse("5000", []string{"integer"})
	require.NoError(t, err)
	spec.Tracked, spec.Span.Start = &dispatcher.Tracked{}, last
	var tx dispatcher.Transaction
	for r := s.open(spec); tx.More == nil; require.NoError(t, err) {
		tx, err = r.Next(t.Context())
	}
	var sizes []int
	require.NoError(t, tx.More(t.Context(), func(chunk []dispatcher.Change) error {
		sizes = append(sizes, len(chunk))
		return nil
	}))
	require.Equal(t, []int{0, 0, 1}, sizes)
}
