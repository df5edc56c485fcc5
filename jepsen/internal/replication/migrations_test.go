//go:build full

package replication

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

type migration struct {
	name    string
	queries []string
}

// manualSteps lists the migrations after which a table is skipped until an operator intervenes.
var manualSteps = map[string]struct{ table, reason, step string }{
	"rails: create join table":   {"articles_users", "NO_PRIMARY_KEY", "ALTER TABLE articles_users ADD PRIMARY KEY (user_id, article_id)"},
	"typeorm: add stored column": {"typeorm_metadata", "NO_PRIMARY_KEY", "ALTER TABLE typeorm_metadata ADD id serial PRIMARY KEY"},
}

// recorded returns each tool's migrations, and their total number.
func recorded(t *testing.T) (tools map[string][]migration, total int) {
	files, err := filepath.Glob("testdata/migrations/*.sql")
	require.NoError(t, err)
	tools = map[string][]migration{}
	for _, file := range files {
		tool, migrations := readMigrations(t, file)
		tools[tool] = migrations
		total += len(migrations)
	}
	return tools, total
}

func readMigrations(t *testing.T, file string) (tool string, migrations []migration) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	tool = strings.TrimSuffix(filepath.Base(file), ".sql")
	for _, section := range strings.Split(string(text), "\n-- migration: ")[1:] {
		lines := strings.Split(strings.TrimSpace(section), "\n")
		migrations = append(migrations, migration{tool + ": " + lines[0], lines[1:]})
	}
	return tool, migrations
}

// churn updates, deletes and inserts rows in every table that has a column named hits.
func churn(t *testing.T, source *db) {
	t.Helper()
	statements, err := churnStatements(source)
	require.NoError(t, err)
	source.exec(t, statements...)
}

func churnStatements(source *db) (statements []string, err error) {
	rows, err := source.query(`SELECT c.oid::regclass::text, bool_or(attname = 'id' AND atttypid IN (20, 23)),
			string_agg(quote_ident(attname), ', ') FILTER (WHERE attname <> 'id' AND attgenerated = '')
		FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
		WHERE relkind IN ('r', 'p') AND NOT relispartition AND attnum > 0 AND NOT attisdropped AND relnamespace::regnamespace::text <> 'repack'
		GROUP BY c.oid HAVING bool_or(attname = 'hits')`)
	for _, row := range rows {
		// Most rows stay untouched, so that the updates do not repair what a migration left wrong.
		statements = append(statements,
			fmt.Sprintf("UPDATE %[1]s SET hits = coalesce(hits, 0) + 1 WHERE ctid IN (SELECT max(ctid) FROM %[1]s)", row[0]))
		if row[1] == "true" {
			statements = append(statements, fmt.Sprintf(`WITH gone AS (DELETE FROM %[1]s WHERE id = (SELECT min(id) FROM %[1]s WHERE id > 10) RETURNING *)
				INSERT INTO %[1]s (id, %[2]s) OVERRIDING SYSTEM VALUE SELECT id + 100, %[2]s FROM gone`, row[0], row[2]))
		}
	}
	return statements, err
}

// fanOut creates a changefeed to each sink.
func fanOut(t *testing.T, source *db, sinks []product, flags ...string) (feeds []*feed) {
	for _, p := range sinks {
		feeds = append(feeds, sharedCluster(t).create(t, source, newDB(t, p), flags...))
	}
	return feeds
}

// wide limits the tests that use four changefeeds at once, because a source server has 50 replication slots.
var wide = make(chan struct{}, 2)

func parallelWide(t *testing.T) {
	t.Parallel()
	if nightly {
		wide <- struct{}{}
		t.Cleanup(func() { <-wide })
	}
}

func TestMigrations(t *testing.T) {
	t.Parallel()
	tools, total := recorded(t)
	t.Logf("%d migrations of %d tools are recorded; %d need a manual step", total, len(tools), len(manualSteps))
	require.GreaterOrEqual(t, total, 80)
	require.LessOrEqual(t, len(manualSteps), 5)
	sample := map[string]product{"alembic/batched": postgres, "knex/paused": sqlite, "sequelize/singly": mariadb}
	for tool, migrations := range tools {
		for mode, version := range map[string]product{
			"singly": postgres15, "batched": sized(postgres15, postgres18), "paused": postgres15, "killed": postgres15,
		} {
			sinks := sized([]product{sample[tool+"/"+mode]}, allSinks)
			if sinks[0] == "" {
				continue
			}
			t.Run(tool+"/"+mode, func(t *testing.T) {
				parallelWide(t)
				replay(t, version, sinks, mode, migrations)
			})
		}
	}
}

// replay compares source and sinks after each migration, or only at the end. A reader watches each sink throughout.
func replay(t *testing.T, version product, sinks []product, mode string, migrations []migration) {
	c := sharedCluster(t)
	if mode == "killed" {
		c = ownCluster(t, process.Weir(t))
	}
	source, counted := c.install(t, newDB(t, version)), newShrinkage()
	counted.exec(t, source, migrations[0].queries...)
	var feeds []*feed
	for _, p := range sinks {
		sink := newDB(t, p)
		feeds = append(feeds, c.create(t, source, sink, "--table", "*.*"))
		readThroughout(t, sink, counted)
	}
	each := func(do func(*feed)) {
		for _, f := range feeds {
			do(f)
		}
	}
	each(func(f *feed) { f.awaitEqual(t) })
	if mode == "paused" {
		each(func(f *feed) { f.pause(t) })
	}
	for i, m := range migrations[1:] {
		churn(t, source)
		counted.exec(t, source, m.queries...)
		if manual, needed := manualSteps[m.name]; needed {
			if mode == "singly" {
				each(func(f *feed) { require.Equal(t, manual.reason, f.awaitSkipped(t, manual.table).Reason) })
			}
			source.exec(t, manual.step)
		}
		churn(t, source)
		if mode == "killed" {
			time.Sleep(time.Duration(i%5) * 100 * time.Millisecond) // so that the kills hit different steps
			c.crash(t, c.Agents[i%len(c.Agents)].Name)
		}
		if mode == "singly" || (mode == "killed" && i%3 == 2) {
			t.Log(m.name)
			each(func(f *feed) { f.awaitEqual(t) })
		}
	}
	if mode == "paused" {
		each(func(f *feed) { f.run(t, "changefeed", "resume", f.name) })
	}
	each(func(f *feed) { f.awaitEqual(t) })
	churn(t, source) // a table that was only copied would miss this
	each(func(f *feed) {
		f.awaitWatermark(t)
		f.awaitEqual(t)
	})
	t.Logf("%d migrations ended equal in %d sinks", len(migrations), len(feeds))
}
