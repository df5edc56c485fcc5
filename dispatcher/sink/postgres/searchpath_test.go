//go:build full

package postgres

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
)

// newRole creates a role that may log in. Its name includes the database's, because all databases share their roles.
func newRole(t *testing.T, p *sinktest.Fixture, prefix string) string {
	t.Helper()
	name := prefix + "_" + p.Query(t, "SELECT current_database()")[0]
	p.Query(t, "CREATE ROLE "+quote(name)+" LOGIN")
	return name
}

func tryRows(t *testing.T, w dispatcher.SpanWriter, ts uint64, changes ...dispatcher.Change) error {
	t.Helper()
	return w.Write(t.Context(), dispatcher.Batch{Changes: changes, Resume: sinktest.At(ts)}, sinktest.Always)
}

func requireNoProblems(t *testing.T, p *sinktest.Fixture) {
	t.Helper()
	sink, err := New(Config{})
	require.NoError(t, err)
	problems, err := sink.Preflight(t.Context(), p.URI, map[dispatcher.TableName][]string{{Schema: "public", Name: "t"}: {"id"}}, nil)
	require.NoError(t, err)
	require.Empty(t, slices.DeleteFunc(problems, func(p preflight.Problem) bool { return p.Reason == preflight.ReasonNotDurable }))
}

// plantedFunction creates a function that counts its calls in a sequence, which a rollback does not reset.
func plantedFunction(signature, returns string) string {
	return "CREATE FUNCTION public." + signature + " RETURNS " + returns + " LANGUAGE plpgsql AS " +
		"$$ BEGIN PERFORM pg_catalog.nextval('public.calls'); RAISE 'planted code ran'; END $$;"
}

func plantedEquality(left, right string) string {
	return plantedFunction("eq("+left+", "+right+")", "boolean") +
		"CREATE OPERATOR public.= (LEFTARG = " + left + ", RIGHTARG = " + right + ", FUNCTION = public.eq);"
}

func TestPlantedFunctionsAndOperatorsDoNotRun(t *testing.T) {
	planted := "CREATE SEQUENCE public.calls;" + plantedFunction("unnest(text[])", "SETOF text") + plantedFunction("unnest(name[])", "SETOF name") +
		plantedFunction("hashtextextended(text, integer)", "bigint") + plantedFunction("format(text, name, name, name)", "text") +
		plantedFunction("pg_backend_pid()", "integer") + plantedFunction("set_config(text, text, boolean)", "text") +
		plantedFunction("current_schemas(boolean)", "name[]") + plantedEquality("varchar", "varchar") + plantedEquality("text", "text")
	for name, setup := range map[string]string{
		"any role may create":  "GRANT CREATE ON SCHEMA public TO PUBLIC; SET ROLE %[1]s; %[3]s",
		"the grant is revoked": "GRANT CREATE ON SCHEMA public TO %[1]s; SET ROLE %[1]s; %[3]s RESET ROLE; REVOKE CREATE ON SCHEMA public FROM %[1]s",
		"the owner sets the path": "ALTER DATABASE %[2]s OWNER TO %[1]s; SET ROLE %[1]s; %[3]s " +
			"ALTER DATABASE %[2]s SET search_path = public, pg_catalog",
	} {
		t.Run(name, func(t *testing.T) {
			p := newFixture(t)
			p.Query(t, "REVOKE CREATE ON SCHEMA public FROM pg_monitor")
			p.Query(t, fmt.Sprintf(setup, quote(newRole(t, p, "other")), quote(p.Query(t, "SELECT current_database()")[0]), planted))

			const definition = "id character varying(9); v text"
			changes := sinktest.Rows([]string{"id character_varying(9) a", "v text 1"}, []string{"id character_varying(9) b", "v text 2"})
			requireNoProblems(t, p)
			f := sinktest.NewTracked(t, p)
			w := f.Replica("t", definition, changes...)
			changes[0].Op, changes[0].Columns = dispatcher.OpDelete, nil
			for range 3 { // the later writes are pipelined
				require.NoError(t, f.Write(w, dispatcher.Batch{Changes: changes}))
			}
			f.Migrate(sinktest.Step("t", "u", definition))
			require.Equal(t, []string{"b|2"}, p.Query(t, "SELECT * FROM u"))
			f.Follow("u")
			f.Migrate(sinktest.Step("u", "", ""))
			require.Equal(t, []string{"f"}, p.Query(t, "SELECT is_called FROM calls"))
		})
	}
}

func TestMetadataTableWithCodeOfAnotherRoleIsRejected(t *testing.T) {
	p := newFixture(t)
	other := quote(newRole(t, p, "other"))
	p.Query(t, "GRANT CREATE ON SCHEMA public TO "+other+"; SET ROLE "+other+"; CREATE SEQUENCE calls;"+plantedFunction("f()", "boolean")+
		"CREATE TABLE weir_fence_lock (table_name text PRIMARY KEY CONSTRAINT planted CHECK (f()))")
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	_, err := w.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, sinktest.Always)
	require.Contains(t, sinktest.Stop(t, err).Text, `"public".weir_fence_lock at the sink belongs to role `+other)
	require.Equal(t, []string{"f"}, p.Query(t, "SELECT is_called FROM calls"))

	p.Query(t, "ALTER TABLE weir_fence_lock DROP CONSTRAINT planted")
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
}

func TestMetadataTablesStayInTheConfiguredPath(t *testing.T) {
	const homes = "SELECT DISTINCT nspname FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE relname LIKE 'weir\\_%' ORDER BY 1"
	for _, c := range []struct{ name, setup, option, home string }{
		{name: "user's schema", setup: "CREATE SCHEMA AUTHORIZATION %[1]s"},
		{name: "role's path", setup: "CREATE SCHEMA meta AUTHORIZATION %[1]s; ALTER ROLE %[1]s SET search_path = missing, meta", home: "meta"},
		{name: "URI's path", setup: `CREATE SCHEMA "a'?""b" AUTHORIZATION %[1]s`, option: `"a'?""b"`, home: `a'?"b`},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newFixture(t)
			user := newRole(t, p, "sink")
			p.Query(t, fmt.Sprintf("GRANT CREATE ON SCHEMA public TO %[1]s;"+c.setup, quote(user)))
			if c.home == "" {
				c.home = user
			}
			p.Query(t, "GRANT CREATE ON SCHEMA "+quote(c.home)+" TO PUBLIC")
			uri, err := url.Parse(p.URI)
			require.NoError(t, err)
			uri.User = url.User(user)
			p.URI = uri.String()
			if c.option != "" {
				p.URI += "&search_path=" + url.QueryEscape(c.option)
			}
			requireNoProblems(t, p)
			sinktest.NewTracked(t, p).Replica("t", sinktest.Plain, sinktest.Put(1, "a"))
			require.Equal(t, []string{c.home}, p.Query(t, homes))
			p.Query(t, "REVOKE CREATE ON SCHEMA "+quote(c.home)+" FROM PUBLIC, "+quote(user))
			requireNoProblems(t, p)
		})
	}
	t.Run("an earlier schema appears", func(t *testing.T) {
		p := newFixture(t)
		sinktest.Write(t, sinktest.NewFeed(t, p, "shop").Table("t"), 7, sinktest.Put(1, "a"))
		p.Query(t, "CREATE SCHEMA AUTHORIZATION CURRENT_USER")
		sink, err := New(Config{})
		require.NoError(t, err)
		require.Equal(t, sinktest.At(7), sinktest.Claim(t, p.Open(t, sink, sinktest.Target{}), 9, 1, fsm.Position{}))
		require.Equal(t, []string{"public"}, p.Query(t, homes))
	})
}

func TestKeysOfExtensionTypesUseTheirOwnOperators(t *testing.T) {
	p := newFixture(t)
	p.Query(t, `CREATE EXTENSION citext; CREATE DOMAIN email AS citext; CREATE SEQUENCE calls;
		CREATE TABLE t (n integer, k email, PRIMARY KEY (n, k));`+plantedEquality("email", "email"))
	row := func(op dispatcher.Op, k string) dispatcher.Change {
		pk := []dispatcher.Column{sinktest.Typed("n", "integer", "1"), sinktest.Typed("k", "email", k)}
		return dispatcher.Change{Op: op, Key: sinktest.Key(pk...), PK: pk, Columns: pk}
	}
	w := sinktest.NewFeed(t, p, "shop").Table("t")
	sinktest.Write(t, w, 1, row(dispatcher.OpUpsert, "Ann"), row(dispatcher.OpUpsert, "Bob"))
	sinktest.Write(t, w, 2, row(dispatcher.OpDelete, "ann"))
	require.Equal(t, []string{"Bob"}, p.Query(t, "SELECT k FROM t"))

	// As text, the upper-case keys sort before the end of the first page, and would be skipped.
	p.Query(t, "INSERT INTO t SELECT 1, letter || i FROM generate_series(1, 1500) AS i, (VALUES ('a'), ('Z')) AS v (letter)")
	span := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{Span: fsm.Span{End: row(dispatcher.OpDelete, "a").Key}})
	sinktest.Claim(t, span, 9, 1, fsm.Position{})
	require.NoError(t, span.Delete(t.Context(), sinktest.Always))
	require.Equal(t, []string{"a|1500"}, p.Query(t, "SELECT left(k::text, 1), count(*) FROM t GROUP BY 1"))
	require.Equal(t, []string{"f"}, p.Query(t, "SELECT is_called FROM calls"))
}

func TestKeyComparisonsUseTheIndex(t *testing.T) {
	p := newFixture(t)
	p.Query(t, `CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('1');
		CREATE TABLE t (other mood, a citext, b varchar(3), c mood, d char(3), e integer[], PRIMARY KEY (a, b, c, d, e))`)
	loc, err := parseURI(p.URI)
	require.NoError(t, err)
	db := stdlib.OpenDB(*loc.config, stdlib.OptionAfterConnect(func(ctx context.Context, conn *pgx.Conn) error {
		_, err := securePath(ctx, conn)
		return err
	}))
	defer func() { require.NoError(t, db.Close()) }()
	tbl, err := tables{}.Layout(t.Context(), db, "public.t")
	require.NoError(t, err)
	require.Equal(t, "mood as enum", tbl.Columns[0].Declared, "the source omits the schema public")
	for _, c := range tbl.Columns[1:] {
		condition := compare(&c, "=", "'{1}'::text::"+c.Cast)
		if c.Name == "c" {
			condition = compare(&c, "=", "'1'::"+c.Cast)
		}
		plan := p.Query(t, "SET search_path = pg_catalog; SET enable_seqscan = off; EXPLAIN SELECT FROM public.t WHERE "+condition)
		require.Contains(t, fmt.Sprint(plan), "Index Cond", condition)
	}
}

func TestFunctionsOfConstraintsFindTrustedSchemas(t *testing.T) {
	const table = `CREATE FUNCTION helper(text) RETURNS boolean IMMUTABLE LANGUAGE sql AS 'SELECT true';
		CREATE FUNCTION valid(text) RETURNS boolean IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN helper($1); END';
		CREATE TABLE t (id bigint PRIMARY KEY, v text CHECK (valid(v)));`
	trusted := newFixture(t)
	trusted.Query(t, table+"REVOKE CREATE ON SCHEMA public FROM pg_monitor")
	sinktest.Write(t, sinktest.NewFeed(t, trusted, "shop").Table("t"), 1, sinktest.Put(1, "a"))

	p := newFixture(t)
	p.Query(t, table)
	w := sinktest.NewFeed(t, p, "shop").Table("t")
	stop := sinktest.Stop(t, tryRows(t, w, 1, sinktest.Put(1, "a")))
	require.Equal(t, replica.ReasonMismatch, stop.Reason)
	require.Contains(t, stop.Parts().Line(), "valid(text)")
	require.Contains(t, stop.Parts().Line(), "ALTER FUNCTION NAME SET search_path = public, pg_temp")
	p.Query(t, "ALTER FUNCTION valid SET search_path = public, pg_temp")
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
}

func TestUsingExpressionNeedsTheOperatorsOfItsColumns(t *testing.T) {
	const table, change = "CREATE EXTENSION citext; CREATE TABLE t (id bigint PRIMARY KEY, v citext);",
		"ALTER TABLE t ALTER v TYPE boolean USING v = 'yes'"
	feed := func(p *sinktest.Fixture) *sinktest.Feed {
		f := sinktest.NewFeed(t, p, "shop")
		sinktest.Write(t, f.Table("t"), 1, sinktest.Row(sinktest.ID(1), sinktest.Typed("v", "citext", "YES")))
		return f
	}
	trusted := newFixture(t)
	trusted.Query(t, table+"REVOKE CREATE ON SCHEMA public FROM pg_monitor")
	feed(trusted).Must(2, change)
	require.Equal(t, []string{"t"}, trusted.Query(t, "SELECT v FROM t"))

	p := newFixture(t)
	p.Query(t, table)
	_, err := feed(p).Try(2, change)
	require.ErrorContains(t, err, "may need operators")
}

func TestOwnerOfAReplicaRunsCodeAsTheSinkUser(t *testing.T) {
	p := newFixture(t)
	owner := quote(newRole(t, p, "owner"))
	p.Query(t, "GRANT CREATE ON SCHEMA public TO "+owner+"; SET ROLE "+owner+`; CREATE TABLE seen (place text, who text);
		CREATE FUNCTION witness(text) RETURNS text LANGUAGE sql AS 'INSERT INTO public.seen VALUES ($1, current_user) RETURNING place';
		CREATE FUNCTION note(text, text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.witness($1); END';
		CREATE TABLE t (id bigint PRIMARY KEY, v text CHECK (note('check', v) <> ''), extra text DEFAULT witness('default'));
		CREATE INDEX ON t (note('index', v))`)
	sinktest.Write(t, sinktest.NewFeed(t, p, "shop").Table("t"), 1, sinktest.Put(1, "a"))
	require.Equal(t, []string{"check", "default", "index"}, p.Query(t, "SELECT DISTINCT place FROM seen WHERE who = current_user ORDER BY 1"))
}

func TestSinkUserCanStallOrSkipReplication(t *testing.T) {
	p := newFixture(t)
	w := sinktest.NewFeed(t, p, "shop").Table("t")
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	p.Query(t, "UPDATE weir_fence SET resume_ts = '99' WHERE table_name = 'public.t'")
	require.Equal(t, sinktest.At(99), sinktest.Claim(t, w, 5, 1, fsm.Position{}), "the changes up to 99 are skipped")
	p.Query(t, "UPDATE weir_fence SET epoch = 1000")
	require.Error(t, tryRows(t, w, 100, sinktest.Put(2, "b")))
	require.Equal(t, []string{"1|a"}, p.Query(t, "SELECT * FROM t"))
}

func TestMetadataHoldsNoAddressOrCredential(t *testing.T) {
	t.Setenv("PGPASSWORD", "secret-password")
	p := newFixture(t)
	sink := p.Sink(t, sinktest.Hooks{Clock: func() int64 { return 1 }})
	open := func(target sinktest.Target) dispatcher.SpanWriter {
		target.Ledger, target.Tracked = true, true
		spec := p.Spec(target)
		spec.Source = "postgres://secret-user@secret-host/secret-database?passfile=secret-file"
		w, err := sink.Open(t.Context(), spec)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, w.Close()) })
		sinktest.Claim(t, w, 1, 1, sinktest.At(1))
		return w
	}
	sinktest.Write(t, open(sinktest.Target{}), 2, sinktest.Put(1, "a"))
	_, err := open(sinktest.Target{Trigger: true}).WriteDDL(t.Context(), sinktest.DDL(3, "ALTER TABLE t ADD note text"), sinktest.Always)
	require.NoError(t, err)
	var stored []string
	for _, table := range p.Query(t, "SELECT tablename FROM pg_tables WHERE starts_with(tablename, 'weir_')") {
		stored = append(stored, p.Query(t, "SELECT * FROM "+table)...)
	}
	require.Contains(t, fmt.Sprint(stored), "ADD note text")
	require.NotContains(t, fmt.Sprint(stored), "secret")
}
