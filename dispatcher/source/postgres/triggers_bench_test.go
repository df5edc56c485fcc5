//go:build full

package postgres

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

// benchRounds is the number of times that each workload runs in each of the two databases, alternately.
const benchRounds = 9

// cost is what one round of a workload took.
type cost struct{ cpu, wall, wal float64 }

// benchDatabase is a session in a database with 3,000 tables and a table with 1,000 partitions.
type benchDatabase struct {
	b    *testing.B
	conn *pgconn.PgConn
}

func openBenchDatabase(b *testing.B, at database.Database) *benchDatabase {
	conn, err := pgconn.Connect(b.Context(), at.URL())
	require.NoError(b, err)
	b.Cleanup(func() { closeConn(conn) })
	return &benchDatabase{b, conn}
}

// newBenchDatabases returns two equal databases. The second has the event triggers, and a changefeed's publication of all tables.
// There is no slot, because a slot delays the cleanup of the catalogs in all databases of the server alike.
func newBenchDatabases(b *testing.B, kind database.Kind) (plain, tracked *benchDatabase) {
	at := database.New(b, kind)
	d := openBenchDatabase(b, at)
	d.run("CREATE TYPE state AS ENUM ('new'); CREATE TABLE events (id int PRIMARY KEY, s state, v text) PARTITION BY LIST (id)")
	var tables []string
	for i := range 3000 {
		d.run(fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, name text NOT NULL, s state, n int, amount numeric, at timestamptz)", i))
		tables = append(tables, "t"+strconv.Itoa(i))
	}
	for i := range 1000 {
		d.run(fmt.Sprintf("CREATE TABLE events%d PARTITION OF events FOR VALUES IN (%[1]d)", i))
		tables = append(tables, "events"+strconv.Itoa(i))
	}
	copied := at
	copied.Name += "_weir"
	d.run("VACUUM ANALYZE", "CREATE DATABASE "+copied.Name+" TEMPLATE "+at.Name+" STRATEGY file_copy")
	require.NoError(b, Install(b.Context(), copied.URL()))
	openBenchDatabase(b, copied).run("CREATE PUBLICATION weir_bench FOR TABLE " + strings.Join(tables, ", "))
	return openBenchDatabase(b, at), openBenchDatabase(b, copied)
}

func (d *benchDatabase) run(queries ...string) {
	for _, query := range queries {
		_, err := querySimple(d.b.Context(), d.conn, query)
		require.NoError(d.b, err, query)
	}
}

// meters returns the backend's CPU time so far, which needs Linux, and the WAL position.
func (d *benchDatabase) meters() (cpu, wal float64) {
	row, err := singleRow(querySimple(d.b.Context(), d.conn,
		"SELECT split_part(pg_read_file('/proc/self/schedstat'), ' ', 1), pg_current_wal_insert_lsn() - '0/0'"))
	require.NoError(d.b, err)
	_, err = fmt.Sscan(row.at(0)+" "+row.at(1), &cpu, &wal)
	require.NoError(d.b, err)
	return cpu, wal
}

func (d *benchDatabase) measure(queries []string) cost {
	cpuBefore, walBefore := d.meters()
	began := time.Now()
	d.run(queries...)
	wall := time.Since(began)
	cpu, wal := d.meters()
	return cost{cpu - cpuBefore, float64(wall), wal - walBefore}
}

// repeat fills in a template n times. $N is unique among the rounds, and $T is an existing table that no other round alters.
func repeat(n, round int, template ...string) (statements []string) {
	for i := range n {
		fill := strings.NewReplacer("$N", strconv.Itoa(10000+round*1000+i), "$T", "t"+strconv.Itoa(round*300+i))
		for _, statement := range template {
			statements = append(statements, fill.Replace(statement))
		}
	}
	return statements
}

func asOneQuery(statements []string) []string { return []string{strings.Join(statements, ";\n")} }

// mixedMigration has 300 statements of the kinds that migration tools generate.
func mixedMigration(prefix string, round int) []string {
	statements := repeat(20, round,
		"CREATE TABLE @$N (id bigserial PRIMARY KEY, name text NOT NULL, s state, parent int, created_at timestamptz DEFAULT now())",
		"CREATE INDEX ON @$N (name)", "ALTER TABLE @$N ADD FOREIGN KEY (parent) REFERENCES $T",
		"CREATE TABLE @$N_tags (id bigint, tag text, PRIMARY KEY (id, tag))", "COMMENT ON TABLE @$N IS 'new'",
		"ALTER TABLE $T ADD @a text", "ALTER TABLE $T ADD @b boolean NOT NULL DEFAULT false", "CREATE INDEX ON $T (@a)",
		"ALTER TABLE $T RENAME @a TO @c", "ALTER TABLE $T ALTER @c SET DEFAULT ''", "ALTER TABLE $T DROP @b",
		"ALTER TYPE state ADD VALUE '@$N'", "CREATE TABLE @$N_part (LIKE events)",
		"ALTER TABLE events ATTACH PARTITION @$N_part FOR VALUES IN (#$N)", "DROP TABLE @$N_tags")
	for i := range statements {
		statements[i] = strings.NewReplacer("@", prefix, "#", strconv.Itoa(len(prefix))).Replace(statements[i])
	}
	return statements
}

// BenchmarkEventTriggers reports what the application's DDL costs with Weir, as ratios to a database without Weir.
func BenchmarkEventTriggers(b *testing.B) {
	workloads := []struct {
		name    string
		queries func(round int) []string
	}{
		{"temporary_tables", func(r int) []string { return repeat(1000, r, "CREATE TEMP TABLE x (i int) ON COMMIT DROP") }},
		{"temporary_tables_dropped", func(r int) []string {
			return repeat(300, r, "CREATE TEMP TABLE x (i int PRIMARY KEY, v text)", "DROP TABLE x")
		}},
		{"migration_as_one_query", func(r int) []string { return asOneQuery(mixedMigration("m", r)) }},
		{"migration_by_statement", func(r int) []string { return mixedMigration("mm", r) }},
		{"only_create_table", func(r int) []string {
			return asOneQuery(repeat(300, r, "CREATE TABLE c$N (id int PRIMARY KEY, v text)"))
		}},
		{"only_add_column", func(r int) []string { return asOneQuery(repeat(300, r, "ALTER TABLE $T ADD added text")) }},
	}
	for name, kind := range map[string]database.Kind{"15": database.Logical, "18": database.Logical18} {
		b.Run(name, func(b *testing.B) {
			plain, tracked := newBenchDatabases(b, kind)
			for _, w := range workloads {
				b.Run(w.name, func(b *testing.B) {
					var cpu, wall, wal []float64
					for round := range benchRounds {
						without, with := plain.measure(w.queries(round)), tracked.measure(w.queries(round))
						cpu, wall, wal = append(cpu, with.cpu/without.cpu), append(wall, with.wall/without.wall), append(wal, with.wal/without.wal)
					}
					for unit, ratios := range map[string][]float64{"x-cpu": cpu, "x-time": wall, "x-wal": wal} {
						slices.Sort(ratios)
						b.ReportMetric(ratios[len(ratios)/2], unit)
					}
					b.ReportMetric(0, "ns/op")
				})
			}
		})
	}
}
