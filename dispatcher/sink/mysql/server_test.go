//go:build full

package mysql

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// Close must terminate a write that is blocked on a lock, because the server does not notice that its client is gone.
func TestCloseTerminatesTheServerSession(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	s, err := (&server{config: mustParse(t, p.URI).config}).connect(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	_, err = s.ExecContext(t.Context(), "START TRANSACTION", nil)
	require.NoError(t, err)
	_, err = s.ExecContext(t.Context(), "UPDATE t SET v = 'never seen'", nil)
	require.NoError(t, err)
	result := make(chan error, 1)
	go func() {
		result <- w.Write(context.Background(),
			dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(1, "b")}, Resume: sinktest.At(2)}, sinktest.Always)
	}()
	// Other sessions count as busy for a moment, while they close.
	const inserting = "SELECT count(*) FROM information_schema.PROCESSLIST WHERE DB = DATABASE() AND INFO LIKE 'INSERT%'"
	require.Eventually(t, func() bool { return p.Query(t, inserting)[0] == "1" }, time.Minute, 10*time.Millisecond)
	require.NoError(t, w.Close())
	require.ErrorIs(t, <-result, context.Canceled)
	require.Equal(t, []string{"0"}, p.Query(t, inserting))
	_, err = s.ExecContext(t.Context(), "ROLLBACK", nil)
	require.NoError(t, err)
	require.Equal(t, []string{"1|a"}, p.Query(t, "SELECT id, v FROM t"))
}

func mustParse(t *testing.T, uri string) location {
	t.Helper()
	loc, err := parseURI(uri)
	require.NoError(t, err)
	return loc
}

// An owner is partitioned during a schema change. Its successor must not run the change concurrently: it kills the old
// session and continues from the table's current state.
func TestHazard_SuccessorWaitsForTheStatementOfAStaleOwner(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key, n int)")
	sinktest.Write(t, f.Table("t"), 2, sinktest.Rows([]string{"id bigint 1", "n integer 5"})...)
	at, err := url.Parse(p.URI)
	require.NoError(t, err)
	proxy := sinktest.NewProxy(t, at.Host)
	through := *p
	through.URI = strings.Replace(p.URI, at.Host, proxy.Address(), 1)
	old := through.Open(t, through.Sink(t, sinktest.Hooks{}), sinktest.Target{Trigger: true})
	sinktest.Claim(t, old, 50, 1, fsm.Position{})
	checks, ready := 0, make(chan struct{})
	result := make(chan error, 1)
	go func() {
		_, err := old.WriteDDL(context.Background(), sinktest.DDL(10, "alter table t alter n type text"), func() error {
			checks++
			if checks == 4 { // the change has begun; drop its traffic
				proxy.Freeze(true)
				close(ready)
			}
			return nil
		})
		result <- err
	}()
	<-ready
	successor := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{Trigger: true})
	sinktest.Claim(t, successor, 51, 1, fsm.Position{})
	done, err := successor.WriteDDL(t.Context(), sinktest.DDL(10, "alter table t alter n type text"), sinktest.Always)
	require.NoError(t, err)
	require.False(t, done)
	require.Equal(t, "id|bigint|NO|source type: bigint, n|longtext|YES|source type: text", p.Layout(t, "t"))
	require.Equal(t, []string{"1|5"}, p.Query(t, "SELECT id, n FROM t"))
	require.Empty(t, p.Query(t, "SELECT * FROM weir_ddl_begun"))
	require.ErrorContains(t, old.Close(), "could not be terminated")
	require.Error(t, <-result)
}

// An owner fails at each step of a change in turn. Its successor must always complete the change with the same result.
func TestHazard_SchemaChangeInterruptedAtEveryStepIsCompleted(t *testing.T) {
	for statement, want := range map[string]string{
		"alter table t rename to u": "|id|bigint|NO|source type: bigint, " +
			"n|int|YES|source type: integer, s|longtext|YES|source type: text; 1|5|a",
		"alter table t add x text default 'it''s', drop n": "id|bigint|NO|source type: bigint, " +
			"s|longtext|YES|source type: text, x|longtext|YES|source type: text|; 1|a|it's",
		"alter table t alter n type text, alter s type varchar(3)": "id|bigint|NO|source type: bigint, " +
			"n|longtext|YES|source type: text, s|longtext|YES|source type: character varying(3)|; 1|5|a",
		"alter table t alter id type text": "id|varchar(768)|NO|source type: text, " +
			"n|int|YES|source type: integer, s|longtext|YES|source type: text|; 1|5|a",
		"alter table t drop constraint t_pkey, add primary key (s, n)": "id|bigint|YES|source type: bigint, " +
			"n|int|NO|source type: integer, s|varchar(760)|NO|source type: text|; 1|5|a",
	} {
		t.Run(statement, func(t *testing.T) {
			steps := 1
			for cut := 1; cut <= steps; cut++ {
				p := newFixture(t)
				f := sinktest.NewFeed(t, p, "shop")
				f.Must(1, "create table t(id bigint primary key, n int, s text)")
				sinktest.Write(t, f.Table("t"), 2, sinktest.Rows([]string{"id bigint 1", "n integer 5", "s text a"})...)
				gone, checks := errors.New("gone"), 0
				_, err := f.Trigger.WriteDDL(t.Context(), sinktest.DDL(10, statement), func() error {
					checks++
					if checks == cut {
						return gone
					}
					return nil
				})
				if checks >= cut && err != nil {
					require.ErrorIs(t, err, gone)
					steps = cut + 1
				}
				f.OpenTrigger()
				done, err := f.Try(10, statement)
				require.NoError(t, err, "interrupted at %d", cut)
				require.Equal(t, cut == steps, done, "interrupted at %d of %d", cut, steps)
				rows := ""
				for _, table := range []string{"t", "u"} {
					if rows == "" && p.Layout(t, table) != "" {
						rows = strings.Join(p.Query(t, "SELECT * FROM "+table), "; ")
					}
				}
				require.Equal(t, want, p.Layout(t, "t")+"|"+p.Layout(t, "u")+"; "+rows, "interrupted at %d", cut)
				require.Empty(t, p.Query(t, "SELECT * FROM weir_ddl_begun"))
			}
			require.Greater(t, steps, 4)
		})
	}
}

// If a manual change makes the outcome of a rename ambiguous, the barrier needs a manual decision.
func TestHazard_AmbiguousRenameNeedsADecision(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key)")
	checks := 0
	_, err := f.Trigger.WriteDDL(t.Context(), sinktest.DDL(10, "alter table t rename to u"), func() error {
		checks++
		if checks > 3 { // the target name is free and the rename is journaled, perhaps applied
			return errors.New("gone")
		}
		return nil
	})
	require.Error(t, err)
	p.Query(t, "CREATE TABLE u (other INT)")
	_, err = f.Try(10, "alter table t rename to u")
	require.ErrorContains(t, err, replica.ReasonUndecided)
	require.ErrorIs(t, err, dispatcher.ErrBarrierUndecided)
	require.ErrorContains(t, err, "weir barrier decide shop 10/ddl --as written")
	var stop *dispatcher.StopError
	require.NotErrorAs(t, err, &stop, "the dispatcher must report an unknown outcome")
}

// The first action of a statement cannot be rolled back when the second is rejected.
func TestPartlyAppliedSchemaChange(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewFeed(t, p, "shop")
	f.Must(1, "create table t(id bigint primary key, s text)")
	sinktest.Write(t, f.Table("t"), 2, sinktest.Rows([]string{"id bigint 1", "s text a"})...)
	_, err := f.Try(3, "alter table t add x int, alter s type int using length(s)")
	require.ErrorContains(t, err, "it computes new values of column s by an expression, and the log does not carry them (1 "+
		"of its steps already committed; inspect the table first)")
}

// A write must not recreate a dropped table: the implicit commit would separate the rows from their resume position.
func TestWriteDoesNotRecreateADroppedTable(t *testing.T) {
	p := newFixture(t)
	w := p.Open(t, p.Sink(t, sinktest.Hooks{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	p.Query(t, "DROP TABLE t")
	err := w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(2, "b")}, Resume: sinktest.At(2)}, sinktest.Always)
	require.ErrorContains(t, err, "table t is missing from the sink; it will be recreated after the next claim")
	require.Equal(t, sinktest.At(1), sinktest.Claim(t, w, 1, 2, fsm.Position{}))
	sinktest.Write(t, w, 2, sinktest.Put(2, "b"))
	require.Equal(t, []string{"2|b"}, p.Query(t, "SELECT id, v FROM t"))
}

func TestConnectionErrorsNameARemedy(t *testing.T) {
	d := database.New(t, product())
	query(t, d, "CREATE USER guest@'127.0.0.1' IDENTIFIED BY 'se\\\\cret'")
	with := func(change func(*url.URL)) string {
		u, err := url.Parse(d.URL())
		require.NoError(t, err)
		change(u)
		return u.String()
	}
	t.Setenv("HOME", t.TempDir())
	for uri, want := range map[string][2]string{
		with(func(u *url.URL) { u.Host = "127.0.0.1:1" }):     {replica.ReasonUnreachable, "is unreachable (connection refused); check that the database server is running"},
		with(func(u *url.URL) { u.Path = "/nothing" }):        {replica.ReasonInvalidSink, "does not exist; create it"},
		with(func(u *url.URL) { u.User = url.User("guest") }): {replica.ReasonDenied, "Access denied for user"},
		with(func(u *url.URL) { u.RawQuery = "tls=true" }):    {replica.ReasonUnreachable, "TLS"},
	} {
		s, err := New(Config{})
		require.NoError(t, err)
		p := sinktest.Fixture{URI: uri}
		w, err := s.Open(t.Context(), p.Spec(sinktest.Target{}))
		require.NoError(t, err, "Open does not connect")
		_, err = w.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, sinktest.Always)
		require.ErrorContains(t, err, want[0], uri)
		require.ErrorContains(t, err, want[1], uri)
		require.NotContains(t, err.Error(), "\n", "one sentence")
		require.NoError(t, w.Close())
		require.Zero(t, s.Databases(), "nothing stays open")
	}
	query(t, d, "GRANT ALL ON "+d.Name+".* TO guest@'127.0.0.1'")
	file := filepath.Join(t.TempDir(), "weir.cnf")
	require.NoError(t, os.WriteFile(file,
		[]byte("[mysqld]\npassword=no\n# the agent's\n[client]\nuser = x\npassword = \"se\\\\cret\"\n"), 0o600))
	for name, uri := range map[string]string{
		"option file": with(func(u *url.URL) { u.User, u.RawQuery = url.User("guest"), "option-file="+file }),
		"environment": with(func(u *url.URL) { u.User = url.User("guest") }),
	} {
		t.Run(name, func(t *testing.T) {
			if name == "environment" {
				t.Setenv("MYSQL_PWD", `se\cret`)
			}
			s, err := New(Config{})
			require.NoError(t, err)
			p := sinktest.Fixture{URI: uri}
			sinktest.Claim(t, p.Open(t, s, sinktest.Target{}), 1, 1, fsm.Position{})
		})
	}
}
