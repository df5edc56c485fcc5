//go:build nightly

package replication

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// The bystander is an application that knows nothing of Weir. It runs the same migrations and writes in a database without Weir
// and in one with a changefeed, and the statements that fail only in the second must be those that the documentation lists.

// bystanderSetup precedes the changefeed. Each tenant has a role and a schema, whose name replaces the @.
const bystanderSetup = `CREATE TYPE state AS ENUM ('new'); CREATE DOMAIN price AS numeric; CREATE TYPE pair AS (a int);
	CREATE TABLE orders (id serial PRIMARY KEY, s state, n int, p price, label varchar(10));
	CREATE TABLE parts (id int PRIMARY KEY, v pair) PARTITION BY RANGE (id);
	CREATE TABLE parts_a PARTITION OF parts FOR VALUES FROM (0) TO (10);
	CREATE TABLE keyed (id int PRIMARY KEY, v int); CREATE TABLE scratch (id int PRIMARY KEY); CREATE TABLE old (id int PRIMARY KEY);
	INSERT INTO orders (s, n) SELECT 'new', g FROM generate_series(1, 50) g; INSERT INTO parts VALUES (1, ROW(1)); INSERT INTO keyed VALUES (1, 1);
	CREATE FUNCTION slow(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
		'BEGIN PERFORM pg_sleep(0.1) WHERE current_user LIKE ''%0''; RETURN i; END'`

// bystanderSteps are one transaction each, except that those with CONCURRENTLY or VACUUM run outside of any.
var bystanderSteps = []string{
	"CREATE TABLE items (id int PRIMARY KEY, v text); INSERT INTO items SELECT generate_series(1, 30)",
	"CREATE INDEX CONCURRENTLY items_slow ON items (@.slow(id))", // the first tenant's takes 3 s, while Weir publishes the table
	"DROP INDEX CONCURRENTLY items_slow",
	"ALTER TABLE orders ADD note text",
	"ALTER TABLE orders ADD paid bool NOT NULL DEFAULT false",
	"ALTER TABLE orders RENAME note TO remark",
	"ALTER TABLE orders ALTER label TYPE varchar(20)",
	"ALTER TABLE orders ALTER n TYPE bigint",
	"ALTER TABLE orders ALTER n SET DEFAULT 0",
	"ALTER TABLE orders ALTER paid DROP NOT NULL",
	"ALTER TABLE orders ADD CONSTRAINT positive CHECK (n >= 0) NOT VALID",
	"ALTER TABLE orders VALIDATE CONSTRAINT positive",
	"ALTER TABLE orders DROP remark",
	"ALTER TABLE orders SET (fillfactor = 90)",
	"ALTER TABLE items ADD FOREIGN KEY (id) REFERENCES orders",
	"ALTER TABLE items ADD twice int GENERATED ALWAYS AS (2 * id) STORED",
	"ALTER TABLE items REPLICA IDENTITY FULL; UPDATE items SET v = 'full'",
	"ALTER TABLE items RENAME TO things",
	"CREATE UNIQUE INDEX keyed_id ON keyed (id); ALTER TABLE keyed REPLICA IDENTITY USING INDEX keyed_id",
	"REINDEX TABLE CONCURRENTLY keyed",
	"DROP INDEX keyed_id; UPDATE keyed SET v = 2",
	"ALTER TABLE keyed REPLICA IDENTITY DEFAULT",
	"ALTER TABLE keyed DROP CONSTRAINT keyed_pkey; UPDATE keyed SET v = 3; DELETE FROM keyed WHERE v < 0",
	"ALTER TABLE keyed ADD PRIMARY KEY (id), REPLICA IDENTITY DEFAULT",
	"ALTER TYPE state ADD VALUE 'paid'",
	"ALTER TYPE state RENAME VALUE 'paid' TO 'settled'",
	"ALTER TYPE pair ADD ATTRIBUTE b int",
	"ALTER DOMAIN price ADD CHECK (VALUE >= 0)",
	"CREATE TABLE parts_b PARTITION OF parts FOR VALUES FROM (10) TO (20); INSERT INTO parts VALUES (11)",
	"CREATE TABLE parts_c (LIKE parts); ALTER TABLE parts ATTACH PARTITION parts_c FOR VALUES FROM (20) TO (30)",
	"ALTER TABLE parts ADD w int DEFAULT 7",
	"ALTER TABLE parts DETACH PARTITION parts_b",
	"ALTER TABLE parts DETACH PARTITION parts_c CONCURRENTLY",
	"CREATE TABLE copied AS SELECT id FROM things; UPDATE copied SET id = id + 1; ALTER TABLE copied ADD PRIMARY KEY (id)",
	"CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (copied); INSERT INTO heir VALUES (100)",
	"CREATE TEMP TABLE work (i int) ON COMMIT DROP; ALTER TABLE work ALTER i TYPE text",
	"CREATE VIEW open_things AS TABLE things; CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM things",
	"REFRESH MATERIALIZED VIEW totals",
	"COMMENT ON TABLE things IS 'things'; GRANT SELECT ON things TO PUBLIC; CREATE SEQUENCE numbers",
	"SAVEPOINT s; DROP TABLE keyed; ROLLBACK TO s",
	"DO 'BEGIN ALTER TABLE things ADD inner_column int; END'",
	"CREATE SCHEMA @_archive; ALTER TABLE parts_b SET SCHEMA @_archive",
	"ALTER SCHEMA @_archive RENAME TO @_attic",
	"TRUNCATE parts",
	"CLUSTER things USING items_pkey",
	"VACUUM FULL keyed",
	"DROP TABLE old",
	"DROP SCHEMA @_attic CASCADE",
	"ALTER TABLE scratch SET UNLOGGED",
	"DROP TABLE scratch",
}

// bystanderPairs run in two sessions on the same objects: the first part of one transaction, the other transaction, and the rest.
var bystanderPairs = [][3]string{
	{"ALTER TYPE state ADD VALUE 'lost'", "ALTER TABLE orders ADD a int", "SELECT count(*) FROM orders"},
	{"ALTER TYPE state RENAME VALUE 'lost' TO 'missing'", "ALTER TABLE orders ADD b int", "SELECT count(*) FROM orders"},
	{"ALTER TABLE orders ADD c int", "ALTER TYPE state RENAME VALUE 'missing' TO 'gone'", "SELECT 1"},
	{"SELECT 1", "ALTER TABLE keyed ADD a int", "ALTER TABLE keyed ADD b int DEFAULT 1"},
	{"SELECT 1", "ALTER TABLE parts_c ADD a int", "DROP TABLE parts_c"},
}

// unavoidable maps the statements that may fail only with Weir to the text by which the documentation lists them.
var unavoidable = map[string]string{
	"ALTER TABLE scratch SET UNLOGGED":                  "`ALTER TABLE ... SET UNLOGGED`",
	"ALTER TABLE virtual ALTER v SET EXPRESSION AS (1)": "`ALTER COLUMN ... SET EXPRESSION`",
}

// tenant is one role of the application, with its sessions.
type tenant struct {
	name, isolation      string
	main, second, writer *pgconn.PgConn
}

// bystander runs the application in one database, and collects the statements that fail.
type bystander struct {
	t       *testing.T
	tenants []*tenant

	mu       sync.Mutex
	failures map[string]string // the error by statement
}

func newBystander(t *testing.T, source *db) *bystander {
	b := &bystander{t: t, failures: map[string]string{}}
	// Two serializable tenants, because it takes two to fail a serialization check.
	for i, isolation := range []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE", "SERIALIZABLE"} {
		at := source.at
		at.User = fmt.Sprintf("%s_tenant%d", at.Name, i)
		source.exec(t, fmt.Sprintf("CREATE ROLE %[1]s LOGIN; CREATE SCHEMA AUTHORIZATION %[1]s; GRANT CREATE ON DATABASE %s TO %[1]s", at.User, at.Name))
		connect := func() *pgconn.PgConn {
			conn, err := pgconn.Connect(t.Context(), at.URL()+"&lock_timeout=30s") // a statement that hangs counts as failed
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, conn.Close(context.Background())) })
			return conn
		}
		one := &tenant{name: at.User, isolation: isolation, main: connect(), second: connect(), writer: connect()}
		b.send(one, one.main, bystanderSetup)
		if source.product == postgres18 {
			b.send(one, one.main, "CREATE TABLE virtual (id int PRIMARY KEY, v int GENERATED ALWAYS AS (id) VIRTUAL)")
		}
		b.tenants = append(b.tenants, one)
	}
	require.Empty(t, b.failures)
	return b
}

func (b *bystander) send(from *tenant, conn *pgconn.PgConn, statement string) {
	b.sendFor(statement, conn, strings.ReplaceAll(statement, "@", from.name))
}

// sendFor counts a query's failure against the statement.
func (b *bystander) sendFor(statement string, conn *pgconn.PgConn, query string) {
	if _, err := conn.Exec(b.t.Context(), query).ReadAll(); err != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.failures[statement] = err.Error()
	}
}

// together runs fn for all tenants at once, and waits for them.
func (b *bystander) together(fn func(*tenant)) {
	var running sync.WaitGroup
	for _, one := range b.tenants {
		running.Go(func() { fn(one) })
	}
	running.Wait()
}

// step keeps every tenant's transaction open until all have run the statement, so that they overlap on every run.
func (b *bystander) step(statement string) {
	if strings.Contains(statement, "CONCURRENTLY") || strings.HasPrefix(statement, "VACUUM") {
		// One at a time, because these wait for each other's snapshots and can deadlock without Weir too.
		for _, one := range b.tenants {
			b.send(one, one.main, statement)
		}
		return
	}
	b.together(func(one *tenant) {
		b.sendFor(statement, one.main, "BEGIN ISOLATION LEVEL "+one.isolation)
		b.send(one, one.main, statement)
	})
	b.together(func(one *tenant) { b.sendFor(statement, one.main, "COMMIT") })
}

func (b *bystander) run(product product) {
	// A migration below may wait for the writer, and the writer for the migration, but never both at once.
	ctx, stop := context.WithCancel(b.t.Context())
	var writers sync.WaitGroup
	for _, one := range b.tenants {
		writers.Go(func() {
			for ctx.Err() == nil {
				b.send(one, one.writer, "INSERT INTO orders (s, n) VALUES ('new', 1)")
				b.send(one, one.writer, "UPDATE orders SET n = n + 1 WHERE id % 20 = 0")
				b.send(one, one.writer, "DELETE FROM orders WHERE id > 50 AND id % 3 = 0")
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	for _, statement := range bystanderSteps {
		b.step(statement)
	}
	if product == postgres18 {
		b.step("ALTER TABLE virtual ALTER v SET EXPRESSION AS (1)")
	}
	for _, pair := range bystanderPairs {
		b.together(func(one *tenant) {
			name := strings.Join(pair[:], " | ")
			b.sendFor(name, one.main, "BEGIN ISOLATION LEVEL "+one.isolation+"; "+pair[0])
			b.sendFor(name, one.second, pair[1])
			b.sendFor(name, one.main, pair[2])
			b.sendFor(name, one.main, "COMMIT")
		})
	}
	stop()
	writers.Wait()
}

func TestTheApplicationDoesNotNoticeWeir(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/replication/source.md")
	require.NoError(t, err)
	for _, product := range allSources {
		t.Run(string(product), func(t *testing.T) {
			t.Parallel()
			// The transactions that the tenants keep open would delay the slots of other tests.
			c, sink := sharedCluster(t), newDB(t, postgres)
			plain, _ := ownServer(t, product)
			without := newBystander(t, plain)
			without.run(product)
			require.Empty(t, without.failures, "the application must not fail by itself")

			source := plain.sibling(t, "")
			with := newBystander(t, source)
			c.install(t, source)
			var patterns []string
			for _, one := range with.tenants {
				patterns = append(patterns, "--table", one.name+".*")
			}
			f := c.create(t, source.role(t, "REPLICATION IN ROLE pg_read_all_data"), sink, patterns...)
			f.source = source
			f.awaitEqual(t)
			with.run(product)

			require.Contains(t, with.failures, "ALTER TABLE scratch SET UNLOGGED", "the tables must have been published")
			for statement, listed := range unavoidable {
				require.Contains(t, string(page), listed)
				delete(with.failures, statement)
			}
			require.Empty(t, with.failures)
			f.awaitEqual(t)
		})
	}
}
