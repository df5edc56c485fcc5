//go:build nightly

package replication

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ownColumn is the name of a column that only the sink has.
const ownColumn = "mine"

// injectFault acts on a changefeed or an agent. Weir may reject a request, which can race with a schema change.
func (r *randomRun) injectFault(random *rand.Rand) {
	f := pick(random, r.feeds...)
	spans := slices.DeleteFunc(f.dispatchers(r.t), func(d dispatcher) bool { return !strings.Contains(d.Table, ".") })
	if len(spans) == 0 {
		return
	}
	d, fault := pick(random, spans...), pick(random, "move", "split", "merge", "kill", "copy", "pause", "recopy")
	var err error
	switch id := strconv.Itoa(d.ID); fault {
	case "move":
		_, err = f.try(r.t, "operator", "move", id, "--to", pick(random, f.Agents...).Name)
	case "split":
		_, err = f.try(r.t, "operator", "split", id, "--key", fmt.Sprintf("x:208000000000%06x", 1+random.IntN(randomKeys)))
	case "merge":
		_, err = f.try(r.t, append([]string{"operator", "merge"}, mostSpans(spans)...)...)
	case "kill":
		f.crash(r.t, pick(random, f.Agents...).Name)
	case "copy":
		_, err = f.try(r.t, "table", "copy", f.name, "--table", d.Table)
	case "pause":
		r.pauseAndResume(f, random)
	case "recopy":
		r.pauseAndResume(f, random, "--recopy")
	}
	r.record("%s %s %s: %v", fault, f.name, d.Table, err)
	if err == nil {
		r.count(fault)
	}
}

// mostSpans returns the dispatchers of the table that has the most.
func mostSpans(spans []dispatcher) (ids []string) {
	byTable := map[string][]string{}
	for _, d := range spans {
		byTable[d.Table] = append(byTable[d.Table], strconv.Itoa(d.ID))
		if len(byTable[d.Table]) > len(ids) {
			ids = byTable[d.Table]
		}
	}
	return ids
}

func (r *randomRun) pauseAndResume(f *randomFeed, random *rand.Rand, flags ...string) {
	_, err := f.try(r.t, "changefeed", "pause", f.name)
	r.record("pause %s: %v", f.name, err)
	time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
	for range 60 { // a recopy is rejected until the last dispatcher has stopped
		_, err = f.try(r.t, append([]string{"changefeed", "resume", f.name}, flags...)...)
		if err == nil {
			return
		}
		time.Sleep(500 * time.Millisecond)
	}
	r.t.Error(err)
}

// tamper changes a replica behind Weir's back. It changes no single rows, which only a verification could find.
func (r *randomRun) tamper(random *rand.Rand) {
	f := pick(random, r.feeds...)
	tables, _ := f.sink.layouts() // a concurrent schema change can fail the query
	if !r.disturbed || len(tables) == 0 {
		return
	}
	name := pick(random, slices.Sorted(maps.Keys(tables))...)
	if f.sink.product == sqlite {
		name = f.sink.quote(name)
	}
	alter := "ALTER TABLE " + name
	statements := []string{"DROP TABLE " + name, alter + " DROP COLUMN v", alter + " ADD COLUMN " + ownColumn + " int DEFAULT 1"}
	if f.sink.product == postgres {
		statements = append(statements, "TRUNCATE "+name, alter+" SET UNLOGGED",
			fmt.Sprintf("CREATE SCHEMA IF NOT EXISTS reports; CREATE VIEW reports.v%d AS SELECT k FROM %s", r.next(), name))
		if rows, _ := f.sink.query("SELECT inhparent::regclass::text FROM pg_inherits WHERE inhrelid = '" + name + "'::regclass"); len(rows) > 0 {
			statements = append(statements, slices.Repeat([]string{"ALTER TABLE " + rows[0][0] + " DETACH PARTITION " + name}, 3)...)
		}
	}
	statement := pick(random, statements...)
	_, err := f.sink.pool.Exec(statement)
	r.record("at the sink of %s: %s: %v", f.name, statement, err)
	if err == nil {
		r.count("tamperings")
	}
}
