//go:build full

package replication

import (
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// surroundings are the conditions under which TestMigrationsInOtherSurroundings replays migrations.
type surroundings struct {
	// writers keep changing rows during the migrations.
	writers bool
	// dumped fills the sink's schema from pg_dump, once the given share of the migrations has run.
	dumped     bool
	dumpedFrom float64
	// extensionSchema holds the extensions.
	extensionSchema string
}

var allSurroundings = map[string]surroundings{
	"writers":      {writers: true, extensionSchema: "public"},
	"pg_dump":      {dumped: true, extensionSchema: "public"},
	"late pg_dump": {dumped: true, dumpedFrom: 0.5, extensionSchema: "public"},
	"extensions":   {extensionSchema: "extensions"},
	"all":          {writers: true, dumped: true, extensionSchema: "extensions"},
}

// A sink from pg_dump has constraints that Weir does not maintain, so it may have to skip a table for a while. It must say so.
func TestMigrationsInOtherSurroundings(t *testing.T) {
	t.Parallel()
	tools, _ := recorded(t)
	name, migrations := readMigrations(t, "testdata/extensions.sql")
	tools[name] = migrations
	for tool, migrations := range tools {
		for mode, s := range allSurroundings {
			if !nightly && tool+"/"+mode != "extensions/all" {
				continue
			}
			t.Run(tool+"/"+mode, func(t *testing.T) {
				parallelWide(t)
				s.replay(t, migrations)
			})
		}
	}
}

func (s surroundings) replay(t *testing.T, migrations []migration) {
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, "CREATE SCHEMA IF NOT EXISTS "+s.extensionSchema, "ALTER DATABASE "+source.at.Name+" SET search_path = public, extensions")
	for _, extension := range []string{"citext", "ltree", "hstore"} {
		source.exec(t, "CREATE EXTENSION "+extension+" SCHEMA "+s.extensionSchema)
	}
	source = open(t, source.product, source.at) // the search path applies to new sessions
	migrate := func(m migration) {
		source.exec(t, m.queries...)
		if manual, needed := manualSteps[m.name]; needed {
			source.exec(t, manual.step)
		}
	}
	first := 1 + int(s.dumpedFrom*float64(len(migrations)-1))
	for _, m := range migrations[:first] {
		migrate(m)
	}
	var feeds []*feed
	if s.dumped {
		feeds = []*feed{sharedCluster(t).create(t, source, dumpedSink(t, source), "--table", "*.*")}
	} else {
		feeds = fanOut(t, source, allSinks, "--table", "*.*")
	}
	for _, m := range migrations[first:] {
		s.around(t, source, m.name, func() { migrate(m) })
		if s.dumped {
			t.Log(m.name)
			feeds[0].awaitEqualOrReported(t)
		}
	}
	churn(t, source) // a table that was only copied would miss this
	for _, f := range feeds {
		if !s.dumped {
			f.awaitWatermark(t)
			f.awaitEqual(t)
			continue
		}
		require.Empty(t, f.awaitEqualOrReported(t))
	}
}

// unlockedBackfill replaces the nulls in a column, and only then locks the table to make the column NOT NULL. If a writer inserts a
// null in between, the migration fails at the source.
const unlockedBackfill = "rails: change null with backfill"

// around runs a migration between row changes, or during them.
func (s surroundings) around(t *testing.T, source *db, name string, migrate func()) {
	if !s.writers || name == unlockedBackfill {
		churn(t, source)
		migrate()
		churn(t, source)
		return
	}
	var stop atomic.Bool
	var rounds atomic.Int64
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop.Store(true)
	for range 2 {
		writers.Go(func() {
			for !stop.Load() {
				rounds.Add(writeRound(source))
			}
		})
	}
	awaitWrites := func() {
		want := rounds.Load() + 4
		eventually(t, waitLimit, func() error {
			if rounds.Load() < want {
				return errors.New("the writers make no progress")
			}
			return nil
		})
	}
	awaitWrites()
	migrate()
	awaitWrites()
}

// writeRound returns the number of transactions that committed. Like an application's, some fail because a migration has changed
// their table. They stay open for a moment, so that migrations meet them, and give way before they could deadlock with one.
func writeRound(source *db) (committed int64) {
	statements, _ := churnStatements(source) // a table can vanish during the query
	for _, statement := range statements {
		if _, err := source.pool.Exec("SET LOCAL lock_timeout = '100ms'; " + statement + "; SELECT pg_sleep(0.01)"); err == nil {
			committed++
		}
	}
	time.Sleep(10 * time.Millisecond)
	return committed
}

// dumpedSink returns a PostgreSQL sink with the source's schema, loaded as the manual describes.
func dumpedSink(t *testing.T, source *db) *db {
	sinkKind := postgres
	if source.product == postgres18 {
		sinkKind = postgres18 // an older server cannot load the dump
	}
	sink := newDB(t, sinkKind)
	sink.product = postgres
	program := func(name string) string {
		path, err := kinds[source.product].Program(name)
		require.NoError(t, err)
		return path
	}
	const script = `set -o pipefail; "$1" --schema-only --no-owner --no-publications --exclude-schema weir_source "$2" |
		sed '/^CREATE EVENT TRIGGER weir_/,/;$/d; /^ALTER EVENT TRIGGER weir_/d' | "$3" -Xq -v ON_ERROR_STOP=1 "$4"`
	out, err := exec.Command("bash", "-c", script, "dump", program("pg_dump"), source.uri, program("psql"), sink.uri).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return sink
}

// awaitEqualOrReported waits until each of the source's tables is equal or skipped for a lasting reason, and returns the latter.
func (f *feed) awaitEqualOrReported(t *testing.T) (reported []skipped) {
	t.Helper()
	f.awaitWatermark(t)
	f.await(t, func(s status) error {
		tables, err := f.source.layouts()
		if err != nil {
			return err
		}
		reported = slices.DeleteFunc(s.Skipped, func(skip skipped) bool { return skip.Reason == "COPY_DEFERRED" })
		for _, skip := range reported {
			delete(tables, strings.TrimPrefix(skip.Table, "public."))
		}
		if len(reported) > 0 && s.Health == "ok" {
			return fmt.Errorf("the health is ok, although %v is skipped", reported)
		}
		if len(tables) == 0 {
			return nil
		}
		return compare(f.source, f.sink, slices.Collect(maps.Keys(tables))...)
	})
	return reported
}
