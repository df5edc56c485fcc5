//go:build nightly

package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-project/weir/internal/testing/testflag"
)

// Someone drops, recreates, truncates, restores and rewrites the sinks' tables and columns. Nobody changes single rows, which only a
// verification could find.

// ownColumn is the name of a column that only the sink has.
const ownColumn = "mine"

// TestRandomTampering is the random workload with two tables and without faults. It is much cheaper, and few of its copies have another
// cause than the tampering, whose damage they would repair by chance.
func TestRandomTampering(t *testing.T) {
	for i := range uint64(testflag.Runs(20)) {
		seed := testflag.Seed() + i
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			r := &randomRun{t: t, cluster: sharedCluster(t), source: newDB(t, postgres15), counts: map[string]int{}, disturbed: true}
			r.source.exec(t, "CREATE SCHEMA a; CREATE TYPE mood AS ENUM ('x', 'y', 'z')")
			for _, name := range []string{"a.t0", "a.t1"} {
				r.source.exec(t, createRandomTable(random, name), insertRandomRows(random, name, 0, 300))
			}
			r.cluster.install(t, r.source)
			for _, f := range fanOut(t, r.source, []product{postgres, mariadb, sqlite}, "--table", "a.*") {
				r.feeds = append(r.feeds, &randomFeed{feed: f, pattern: regexp.MustCompile(`^a\.`)})
			}
			t.Cleanup(r.report)
			r.work(seed, 0, []randomSession{{400 * time.Millisecond, r.writeRows}, {5 * time.Second, r.changeColumns}, {600 * time.Millisecond, r.tamper}})
			r.checkAll()
			r.tamperAtRest(random)
			r.checkAll()
		})
	}
}

// changeColumns is changeSchema without the changes that need more tables.
func (r *randomRun) changeColumns(random *rand.Rand) {
	name := pick(random, r.tables()...).name
	c := &schemaChange{randomRun: r, random: random, serial: r.next(), table: name, altered: name, extra: []string{"c0", "c1"}}
	statements := c.inTransaction()[pick(random, "add column", "add column", "drop column", "retype")]()
	r.record("%v: %s", r.attempt("schema changes", statements...), statements)
}

// tampering is one act on a table at a sink.
type tampering struct {
	*randomRun
	sink   *db
	random *rand.Rand
	// name is as in a layout, and table is quoted.
	name, table string
}

func (r *randomRun) newTampering(f *randomFeed, random *rand.Rand, name string) *tampering {
	x := &tampering{randomRun: r, sink: f.sink, random: random, name: name, table: name}
	if f.sink.product != postgres {
		x.table = f.sink.quote(name)
	}
	return x
}

// someReplica returns "" if it cannot list the tables, as during a schema change.
func someReplica(f *randomFeed, random *rand.Rand) string {
	tables, _ := f.sink.layouts()
	if len(tables) == 0 {
		return ""
	}
	return pick(random, slices.Sorted(maps.Keys(tables))...)
}

// tamper acts on a replica. Every third time, it starts a copy first, and may then act on the staging table.
func (r *randomRun) tamper(random *rand.Rand) {
	f := pick(random, r.feeds...)
	name := someReplica(f, random)
	if !r.disturbed || name == "" {
		return
	}
	if random.IntN(3) == 0 {
		_, err := f.try(r.t, "table", "copy", f.name, "--table", name)
		r.record("copy %s %s: %v", f.name, name, err)
		if staging := awaitStagingTable(f.sink); staging != "" && random.IntN(2) == 0 {
			x := r.newTampering(f, random, staging)
			x.apply(f, "staging tables", x.replacements())
			return
		}
	}
	x := r.newTampering(f, random, name)
	acts := x.replacements()
	maps.Copy(acts, x.alterations())
	x.apply(f, "replicas", acts)
}

// tamperAtRest acts on each sink while nothing else happens, so that no copy for another cause can repair the damage by chance. Only
// then can Weir be sure to notice an emptied table at SQLite.
func (r *randomRun) tamperAtRest(random *rand.Rand) {
	for _, f := range r.feeds {
		for _, name := range slices.Compact([]string{someReplica(f, random), someReplica(f, random)}) {
			x := r.newTampering(f, random, name)
			acts := x.replacements()
			acts["truncate"] = func() error { return x.run(f.sink.truncate(x.table)) }
			acts["replace column"] = x.replaceColumn
			x.apply(f, "replicas at rest", acts)
		}
	}
}

// awaitStagingTable returns "" if none appears soon.
func awaitStagingTable(sink *db) string {
	query := map[product]string{
		postgres: "SELECT oid::regclass::text FROM pg_class WHERE relname ~ '^weir_copy_[0-9a-f]+$' AND relkind = 'r'",
		mariadb:  "SELECT table_name FROM information_schema.tables WHERE table_schema = database() AND table_name RLIKE '^weir_copy_[0-9a-f]+$'",
		sqlite:   "SELECT name FROM sqlite_schema WHERE name GLOB 'weir_copy_*' AND type = 'table'",
	}[sink.product]
	for range 20 {
		if rows, _ := sink.query(query); len(rows) > 0 {
			return rows[0][0]
		}
		time.Sleep(40 * time.Millisecond)
	}
	return ""
}

func (x *tampering) apply(f *randomFeed, target string, acts map[string]func() error) {
	act := pick(x.random, slices.Sorted(maps.Keys(acts))...)
	err := acts[act]()
	x.record("at the sink of %s: %s %s: %v", f.name, act, x.name, err)
	if err == nil {
		x.count(fmt.Sprintf("tampered %s at %s", target, f.sink.product))
	}
}

// run executes statements in one session, and in one transaction where DDL allows that.
func (x *tampering) run(statements ...string) error {
	ctx := context.WithoutCancel(x.t.Context())
	session, err := x.sink.pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer session.Close() //nolint:errcheck // it returns to the pool
	begin := "BEGIN"
	if x.sink.product == sqlite {
		begin = "BEGIN IMMEDIATE"
	}
	for _, statement := range slices.Concat([]string{begin}, statements, []string{"COMMIT"}) {
		if statement == recreateTable { // in the transaction, the definition is still the current one
			err = session.QueryRowContext(ctx, "SELECT 'DROP TABLE ' || ?2 || '; ' || sql FROM sqlite_schema WHERE name = ?1", x.name, x.table).Scan(&statement)
		}
		if err == nil {
			_, err = session.ExecContext(ctx, statement)
		}
		if err != nil {
			_, rollback := session.ExecContext(ctx, "ROLLBACK")
			return errors.Join(err, rollback)
		}
	}
	return nil
}

// recreateTable stands for the statements that drop a SQLite table and create it with the same text.
const recreateTable = "recreate"

// replacements lists the acts that apply to staging tables too.
func (x *tampering) replacements() map[string]func() error {
	older := fmt.Sprintf("id <> %d AND id %% 50 <> 49", x.random.IntN(randomKeys))
	acts := map[string]func() error{
		"recreate":           func() error { return x.restore("false") },
		"restore older rows": func() error { return x.restore(older) },
		"restore all rows":   func() error { return x.restore("true") },
	}
	if x.sink.product != sqlite { // where DELETE is the only way to truncate
		acts["truncate"] = func() error { return x.run("TRUNCATE " + x.table) }
		acts["reload"] = func() error { return x.reload(older) }
	}
	return acts
}

func (x *tampering) dumpName() string { return fmt.Sprint("weir_dump_", x.next()) }

// restore replaces the table with one that has the same definition, and those of its rows that meet a condition.
func (x *tampering) restore(condition string) error {
	dump, rows := x.dumpName(), "SELECT * FROM "+x.table+" WHERE "+condition
	switch x.sink.product {
	case sqlite:
		return x.run("CREATE TEMP TABLE "+dump+" AS "+rows, recreateTable, "INSERT INTO "+x.table+" SELECT * FROM "+dump, "DROP TABLE "+dump)
	case mariadb:
		return x.run("CREATE TABLE "+dump+" LIKE "+x.table, "INSERT INTO "+dump+" "+rows,
			fmt.Sprintf("RENAME TABLE %[1]s TO %[2]s_old, %[2]s TO %[1]s", x.table, dump), "DROP TABLE "+dump+"_old")
	default:
		schema, name, _ := strings.Cut(x.name, ".")
		return x.run("LOCK "+x.table, "CREATE TABLE "+dump+" (LIKE "+x.table+" INCLUDING ALL)", "INSERT INTO "+dump+" "+rows, "DROP TABLE "+x.table,
			"ALTER TABLE "+dump+" SET SCHEMA "+schema, "ALTER TABLE "+schema+"."+dump+" RENAME TO "+name)
	}
}

// reload truncates the table, and inserts those of its rows that meet a condition.
func (x *tampering) reload(condition string) error {
	dump, lock, unlock := x.dumpName(), "LOCK "+x.table, "SELECT 1"
	if x.sink.product == mariadb { // as in the output of mysqldump; otherwise the inserts would be changes of single rows
		lock, unlock = "LOCK TABLES "+x.table+" WRITE", "UNLOCK TABLES"
	}
	return x.run(lock, "CREATE TEMPORARY TABLE "+dump+" AS SELECT * FROM "+x.table+" WHERE "+condition, "TRUNCATE "+x.table,
		"INSERT INTO "+x.table+" SELECT * FROM "+dump, unlock, "DROP TABLE "+dump)
}

// replaceColumn never uses the same definition twice, which SQLite could not show, nor MariaDB within one second.
func (x *tampering) replaceColumn() error {
	declared := fmt.Sprintf("varchar(%d)", 40+x.next())
	if x.sink.product == sqlite {
		return x.run("ALTER TABLE "+x.table+" DROP COLUMN s", "ALTER TABLE "+x.table+" ADD COLUMN s "+declared)
	}
	return x.run("ALTER TABLE " + x.table + " DROP COLUMN s, ADD COLUMN s " + declared)
}

// alterations lists the other acts.
func (x *tampering) alterations() map[string]func() error {
	alter := "ALTER TABLE " + x.table
	statement := func(text string) func() error { return func() error { return x.run(text) } }
	acts := map[string]func() error{
		"drop": statement("DROP TABLE " + x.table), "drop column": statement(alter + " DROP COLUMN v"),
		"add column": statement(alter + " ADD COLUMN " + ownColumn + " int DEFAULT 1"), "replace column": x.replaceColumn,
		"compact": func() error {
			_, err := x.sink.pool.Exec(x.sink.compact(x.table))
			return err
		},
	}
	if x.sink.product != postgres {
		return acts
	}
	acts["rewrite column"] = statement(alter + " ALTER s TYPE varchar(40) USING upper(s)")
	acts["unlog"] = statement(alter + " SET UNLOGGED")
	acts["view"] = statement(fmt.Sprintf("CREATE SCHEMA IF NOT EXISTS reports; CREATE VIEW reports.v%d AS SELECT k FROM %s", x.next(), x.table))
	if rows, _ := x.sink.query("SELECT inhparent::regclass::text FROM pg_inherits WHERE inhrelid = '" + x.table + "'::regclass"); len(rows) > 0 {
		acts["detach"] = statement("ALTER TABLE " + rows[0][0] + " DETACH PARTITION " + x.table)
	}
	return acts
}
