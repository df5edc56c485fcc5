//go:build nightly

package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// The application of the random workload has three schemas. Patterns select the tables of a and b, except those whose names begin
// with x. Two tables of n are selected by name, and nobody selects the other two, which have a column named secret.

const (
	randomColumns = "id int NOT NULL, k text NOT NULL DEFAULT 'm', v int, s varchar(40), big text, e public.mood"
	randomKeys    = 400
)

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func createRandomTable(r *rand.Rand, name string) string {
	generated := pick(r, "", "", "", ", g bigint GENERATED ALWAYS AS (length(s) + 1) STORED")
	return fmt.Sprintf("CREATE TABLE %[1]s (%s%s, PRIMARY KEY (id)); ALTER TABLE %[1]s ALTER big SET STORAGE EXTERNAL", name, randomColumns, generated)
}

func label(number any) string {
	return fmt.Sprintf("(enum_range(NULL::public.mood))[1 + %v %% 3]", number)
}

func insertRandomRows(r *rand.Rand, name string, first, n int) string {
	return fmt.Sprintf("INSERT INTO %s (id, k, v, s, big, e) SELECT i, chr(97 + i %% 4 * 6), %d, 's' || i, "+
		"CASE WHEN i %% 3 = 0 THEN repeat(md5((i + %[2]d)::text), 80) END, %s FROM generate_series(%d, %d) i ON CONFLICT DO NOTHING",
		name, r.IntN(1000), label("i"), first, min(first+n, randomKeys-1))
}

func changeRandomRows(r *rand.Rand, name string) string {
	key, other := r.IntN(randomKeys), r.IntN(randomKeys)
	update := func(set string, n int) string {
		return fmt.Sprintf("UPDATE %s SET %s WHERE id BETWEEN %d AND %d", name, set, key, key+n)
	}
	return pick(r, insertRandomRows(r, name, key, r.IntN(12)), insertRandomRows(r, name, key, 2),
		update(fmt.Sprintf("v = %d", other), 6),
		update("s = "+pick(r, "NULL", "''", "'text'")+", e = "+label(other), 2),
		update(fmt.Sprintf("big = repeat(md5('%d'), %d)", other, pick(r, 1, 90)), 0),
		update(fmt.Sprint("id = ", other), 0)+fmt.Sprintf(" AND NOT EXISTS (SELECT FROM %s WHERE id = %d)", name, other),
		fmt.Sprintf("DELETE FROM %s WHERE id BETWEEN %d AND %d", name, key, key+r.IntN(8)))
}

func partitionBound(parent string, i int) (bound, condition string) {
	column, low, high := "id", fmt.Sprint(i*100), fmt.Sprint(i*100+100)
	if parent == "b.bytext" {
		column, low, high = "k", fmt.Sprintf("'%c'", 'a'+i*6), fmt.Sprintf("'%c'", 'g'+i*6)
	}
	return fmt.Sprintf("FOR VALUES FROM (%s) TO (%s)", low, high), fmt.Sprintf("%[1]s >= %s AND %[1]s < %[3]s", column, low, high)
}

func initialSchema(r *rand.Rand) []string {
	statements := []string{
		"CREATE SCHEMA a; CREATE SCHEMA b; CREATE SCHEMA n; CREATE TYPE mood AS ENUM ('x', 'y', 'z')",
		"CREATE TABLE a.byid (" + randomColumns + ", PRIMARY KEY (id)) PARTITION BY RANGE (id)",
		"CREATE TABLE b.bytext (" + randomColumns + ", PRIMARY KEY (id, k)) PARTITION BY RANGE (k)",
		"CREATE TABLE b.pd PARTITION OF b.bytext DEFAULT",
	}
	for name := range strings.FieldsSeq("a.t0 a.t1 a.t2 a.x0 b.t0 b.t1 b.t2 b.x0 n.t0 n.t1 n.t2 n.t3") {
		statements = append(statements, createRandomTable(r, name), insertRandomRows(r, name, 0, 300))
	}
	for _, parent := range []string{"a.byid", "b.bytext"} {
		for i := range 3 {
			bound, _ := partitionBound(parent, i)
			statements = append(statements, fmt.Sprintf("CREATE TABLE %sp0%d PARTITION OF %s %s", parent[:2], i, parent, bound))
		}
		statements = append(statements, insertRandomRows(r, parent, 0, 299))
	}
	for name := range strings.FieldsSeq("a.byid b.bytext a.t0 a.t1 b.t0 b.t1 n.t0") {
		statements = append(statements, "ALTER TABLE "+name+" ADD c0 int DEFAULT 0, ADD c1 text")
	}
	return append(statements, "ALTER TABLE n.t2 ADD secret int DEFAULT 1", "ALTER TABLE n.t3 ADD secret int DEFAULT 1")
}

type sourceTable struct {
	name, oid, parent, bound string
	partitioned, secret      bool
}

func (r *randomRun) tables() (tables []sourceTable) {
	rows, err := r.source.query(`SELECT nspname || '.' || relname, c.oid::text, relkind::text,
		coalesce((SELECT inhparent::regclass::text FROM pg_inherits WHERE inhrelid = c.oid), ''), coalesce(pg_get_expr(relpartbound, 0), ''),
		(SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attname = 'secret')
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname IN ('a', 'b', 'n') AND relkind IN ('r', 'p') ORDER BY 1`)
	if err != nil {
		r.t.Error(err)
	}
	for _, row := range rows {
		tables = append(tables, sourceTable{name: row[0], oid: row[1], partitioned: row[2] == "p", parent: row[3], bound: row[4], secret: row[5] != "0"})
	}
	return tables
}

// attempt runs statements in one session. The sessions race with each other, so errors are normal, except inside Weir's triggers.
func (r *randomRun) attempt(what string, statements ...string) error {
	ctx := context.WithoutCancel(r.t.Context())
	session, err := r.source.pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer session.Close() //nolint:errcheck // it returns to the pool
	for _, statement := range statements {
		if _, err := session.ExecContext(ctx, statement); err != nil {
			if pg, ok := errors.AsType[*pgconn.PgError](err); ok && strings.Contains(pg.Where, "weir_source") {
				r.t.Errorf("the application got %v in %.200s: %s", err, statement, pg.Where)
			}
			_, rollback := session.ExecContext(ctx, "ROLLBACK")
			return errors.Join(err, rollback)
		}
	}
	r.count(what)
	return nil
}

func (r *randomRun) writeRows(random *rand.Rand) {
	tables, statements := r.tables(), []string{"BEGIN"}
	for range 1 + random.IntN(4) {
		statement := changeRandomRows(random, pick(random, tables...).name)
		if random.IntN(7) == 0 {
			statement = "SAVEPOINT s; " + statement + "; " + pick(random, "ROLLBACK TO", "RELEASE") + " s"
		}
		statements = append(statements, statement)
	}
	if random.IntN(16) == 0 {
		statements = append(statements, fmt.Sprintf("SELECT pg_sleep(%.2f)", random.Float64()))
	}
	_ = r.attempt("transactions", append(statements, pick(random, append(slices.Repeat([]string{"COMMIT"}, 12), "ROLLBACK")...))...)
}

// schemaChange chooses the objects of one change.
type schemaChange struct {
	*randomRun
	random *rand.Rand
	serial int
	// free has the plain tables that may be dropped and moved anywhere. Of the others, named may be moved, and secrets stay in n.
	free, named, secrets, partitions []sourceTable
	// table is one of free. altered is a table of any kind but a partition, and extra has its columns c0 to c3.
	table, parent, altered string
	extra                  []string
}

func (r *randomRun) newSchemaChange(random *rand.Rand) *schemaChange {
	c := &schemaChange{randomRun: r, random: random, serial: r.next(), parent: pick(random, "a.byid", "b.bytext")}
	for _, table := range r.tables() {
		switch {
		case table.secret:
			c.secrets = append(c.secrets, table)
		case slices.Contains(r.feeds[1].named, table.oid):
			c.named = append(c.named, table)
		case table.parent != "":
			c.partitions = append(c.partitions, table)
		case !table.partitioned:
			c.free = append(c.free, table)
		}
	}
	c.table = pick(random, c.free...).name
	c.altered = pick(random, c.table, c.table, c.parent, pick(random, c.named...).name)
	rows, _ := r.source.query("SELECT attname::text FROM pg_attribute WHERE attrelid = '" + c.altered + "'::regclass AND attname ~ '^c[0-9]'")
	c.extra = append(slices.Concat(rows...), "c0")[:max(len(rows), 1)]
	return c
}

func (c *schemaChange) alter(format string, args ...any) []string {
	return []string{"ALTER TABLE " + c.altered + " " + fmt.Sprintf(format, args...)}
}

func (c *schemaChange) someColumn() string { return pick(c.random, c.extra...) }

func (c *schemaChange) someName() string {
	return fmt.Sprint(pick(c.random, "t", "t", "t", "x"), c.random.IntN(8))
}

func renameTable(from, to string) string { return "ALTER TABLE " + from + " RENAME TO " + to + "; " }

func swapTables(a, b string) []string {
	if a == b || a[0] != b[0] {
		return nil
	}
	return []string{renameTable(a, "tmp") + renameTable(b, a[2:]) + renameTable(a[:2]+"tmp", b[2:])}
}

// inTransaction lists the changes that can be part of a transaction, with or without the event triggers.
func (c *schemaChange) inTransaction() map[string]func() []string {
	r := c.random
	return map[string]func() []string{
		"add column": func() []string {
			return c.alter("ADD c%d %s", r.IntN(4), pick(r, "int", "int DEFAULT 7", "text DEFAULT 'it''s'", "bigint DEFAULT (random() * 99)::int"))
		},
		"drop column":    func() []string { return c.alter("DROP %s", c.someColumn()) },
		"replace column": func() []string { return c.alter("DROP %[1]s, ADD %[1]s int DEFAULT %d", c.someColumn(), c.serial) },
		"rename column":  func() []string { return c.alter("RENAME %s TO c%d", c.someColumn(), r.IntN(4)) },
		"retype": func() []string {
			return c.alter("ALTER %s", pick(r, "v TYPE bigint", "v TYPE numeric", "v TYPE int USING v::int + 1", "v TYPE text", "id TYPE bigint"))
		},
		"truncate": func() []string {
			return []string{"TRUNCATE " + c.altered + pick(r, "", "; "+insertRandomRows(r, c.table, 0, 90))}
		},
		"create": func() []string {
			name := pick(r, "a.", "b.") + c.someName()
			return []string{createRandomTable(r, name) + "; " + insertRandomRows(r, name, 0, 200)}
		},
		"drop":   func() []string { return []string{"DROP TABLE " + c.table}[:min(len(c.free)/7, 1)] },
		"rename": func() []string { return []string{renameTable(c.table, c.someName())} },
		"move":   func() []string { return []string{"ALTER TABLE " + c.table + " SET SCHEMA " + pick(r, "a", "b")} },
		"swap":   func() []string { return swapTables(c.table, pick(r, c.free...).name) },
		"rename named": func() []string {
			return []string{renameTable(pick(r, slices.Concat(c.named, c.secrets)...).name, c.someName())}
		},
		"move named": func() []string {
			return []string{"ALTER TABLE " + pick(r, c.named...).name + " SET SCHEMA " + pick(r, "a", "n")}
		},
		"swap named": func() []string { return swapTables(pick(r, c.named...).name, pick(r, c.secrets...).name) },
		"promote named": func() []string {
			secret := pick(r, c.secrets...).name
			return []string{renameTable(secret, fmt.Sprint("old", c.serial)) + renameTable(pick(r, c.named...).name, secret[2:])}
		},
		"relabel": func() []string { return []string{c.relabel()} },
		"partition": func() []string {
			bound, _ := partitionBound(c.parent, r.IntN(4))
			return []string{fmt.Sprintf("CREATE TABLE %sp%d PARTITION OF %s %s", c.parent[:2], c.serial, c.parent, bound)}
		},
		"drop partition": func() []string {
			return []string{"DROP TABLE " + pick(r, c.partitions...).name}[:min(len(c.partitions)/4, 1)]
		},
	}
}

func (c *schemaChange) someLabel() string {
	rows, _ := c.source.query("SELECT enumlabel::text FROM pg_enum ORDER BY enumsortorder") // the statement then fails
	return pick(c.random, append(slices.Concat(rows...), "x")[:max(len(rows), 1)]...)
}

func (c *schemaChange) relabel() string {
	return fmt.Sprintf("ALTER TYPE public.mood RENAME VALUE '%s' TO 'l%d'", c.someLabel(), c.serial)
}

// onTheirOwn lists the other changes.
func (c *schemaChange) onTheirOwn() map[string]func() []string {
	r := c.random
	return map[string]func() []string{
		"rebuild": func() []string {
			next := fmt.Sprint(c.table[:2], pick(r, "t", "x"), 100+c.serial)
			return []string{createRandomTable(r, next), insertRandomRows(r, next, 0, 150), "DROP TABLE " + c.table + "; " + renameTable(next, c.table[2:])}
		},
		"identity": func() []string {
			return []string{"ALTER TABLE " + c.table + " REPLICA IDENTITY " + pick(r, "FULL", "DEFAULT")}
		},
		"rekey": func() []string {
			rows, _ := c.source.query("SELECT conname::text FROM pg_constraint WHERE conrelid = '" + c.table + "'::regclass AND contype = 'p'")
			return []string{fmt.Sprintf("ALTER TABLE %[1]s DROP CONSTRAINT %s; %s; ALTER TABLE %[1]s ADD PRIMARY KEY (%[4]s)",
				c.table, strings.Join(slices.Concat(rows...), ""), changeRandomRows(r, c.table), pick(r, "id", "id, k"))}
		},
		"vacuum": func() []string { return []string{"VACUUM FULL " + c.altered} },
		"detach": func() []string {
			p := pick(r, c.partitions...)
			detach, attach := "ALTER TABLE "+p.parent+" DETACH PARTITION "+p.name, "ALTER TABLE "+p.parent+" ATTACH PARTITION "+p.name+" "+p.bound
			return pick(r, []string{detach, attach}, []string{detach + "; " + attach})
		},
		"attach": func() []string {
			name := fmt.Sprint(c.parent[:2], "p", c.serial)
			bound, condition := partitionBound(c.parent, r.IntN(4))
			return []string{
				"CREATE TABLE " + name + " (LIKE " + c.parent + " INCLUDING ALL)", insertRandomRows(r, name, 0, randomKeys),
				"DELETE FROM " + name + " WHERE NOT (" + condition + ")",
				fmt.Sprintf("DO $$ BEGIN ALTER TABLE %s ATTACH PARTITION %s %s; EXCEPTION WHEN OTHERS THEN DROP TABLE %[2]s; END $$", c.parent, name, bound),
			}
		},
		"migration": func() []string {
			statements := []string{"BEGIN"}
			for range 2 + r.IntN(3) {
				change := c.inTransaction()[pick(r, "add column", "retype", "truncate", "drop column", "replace column")]()
				if r.IntN(4) == 0 {
					change = slices.Concat([]string{"SAVEPOINT s"}, change, []string{"ROLLBACK TO s"})
				}
				statements = slices.Concat(statements, change, []string{changeRandomRows(r, c.altered)})
			}
			return append(statements, "COMMIT")
		},
		"relabel beside a writer": func() []string {
			return c.besideRelabel("UPDATE " + c.table + " SET e = " + label("id") + " WHERE id < 9")
		},
		"relabel beside a new column": func() []string {
			return c.besideRelabel(fmt.Sprintf("ALTER TABLE %s ADD c%d public.mood DEFAULT '%s'", c.table, r.IntN(4), c.someLabel()))
		},
	}
}

// besideRelabel renames a label while another transaction, which has run the statement, is open.
func (c *schemaChange) besideRelabel(statement string) []string {
	done := make(chan error)
	go func() { done <- c.attempt("transactions", "BEGIN", statement, "SELECT pg_sleep(0.5)", "COMMIT") }()
	relabel := c.relabel()
	c.record("%s beside %s: %v", relabel, statement, errors.Join(c.attempt("relabels", "SELECT pg_sleep(0.2)", relabel), <-done))
	return nil
}

// withoutTriggers returns a transaction that the event triggers do not see.
func (c *schemaChange) withoutTriggers(statements []string) []string {
	if c.source.product == postgres18 && c.random.IntN(2) == 0 {
		return slices.Concat([]string{"BEGIN", "SET LOCAL event_triggers = off"}, statements, []string{"COMMIT"})
	}
	return slices.Concat([]string{"BEGIN", setTriggers("DISABLE")}, statements, []string{setTriggers("ENABLE ALWAYS"), "COMMIT"})
}

func (r *randomRun) changeSchema(random *rand.Rand) {
	c, what := r.newSchemaChange(random), "schema changes"
	changes := c.inTransaction()
	if r.disturbed && random.IntN(4) == 0 {
		what = "unlogged changes"
	} else {
		maps.Copy(changes, c.onTheirOwn())
	}
	statements := changes[pick(random, slices.Sorted(maps.Keys(changes))...)]()
	if len(statements) == 0 {
		return
	}
	var shown []string
	for part := range strings.SplitSeq(strings.Join(statements, "; "), "; ") {
		shown = append(shown, fmt.Sprintf("%.80s", part))
	}
	if what == "unlogged changes" {
		statements = c.withoutTriggers(statements)
	}
	r.record("%s: %v: %s", what, r.attempt(what, statements...), strings.Join(shown, "; "))
}
