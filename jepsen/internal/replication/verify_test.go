//go:build full

package replication

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// verification is the output of `changefeed verify`, and its exit code.
type verification struct {
	OK       bool
	Rows     int
	Tables   []tableVerification
	exitCode int
}

type tableVerification struct {
	Table, Verdict, Reason, Detail     string
	Missing, Extra, Changed, Undecided int
	RepairedRows                       int  `json:"repaired_rows"`
	CopiedAgain                        bool `json:"copied_again"`
	Differences                        []struct{ Kind, Key string }
}

func exitCodeOf(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

func (f *feed) verify(t *testing.T, flags ...string) (v verification) {
	t.Helper()
	out, err := f.try(t, append([]string{"changefeed", "verify", f.name, "-o", "json"}, flags...)...)
	require.NoError(t, json.Unmarshal([]byte(out), &v), "%v", err)
	v.exitCode = exitCodeOf(err)
	return v
}

func (f *feed) requireVerified(t *testing.T, flags ...string) verification {
	t.Helper()
	v := f.verify(t, flags...)
	others := slices.DeleteFunc(slices.Clone(v.Tables), func(table tableVerification) bool { return table.Verdict == "equal" })
	require.Empty(t, others, "in %s", f.sink.product)
	require.True(t, v.OK)
	require.Zero(t, v.exitCode)
	return v
}

func (v *verification) table(t *testing.T, name string) tableVerification {
	t.Helper()
	i := slices.IndexFunc(v.Tables, func(table tableVerification) bool { return table.Table == "public."+name })
	require.GreaterOrEqual(t, i, 0, "table %s is not listed", name)
	return v.Tables[i]
}

func (v *tableVerification) counts() [3]int { return [3]int{v.Missing, v.Extra, v.Changed} }

func (f *feed) wait(t *testing.T) {
	t.Helper()
	f.run(t, "changefeed", "wait", f.name, "--for", sized(waitLimit, 5*time.Minute).String())
}

// Each table has one type, in its key too. At the sink, one of its rows is deleted, one is added, and each extreme value and
// NULL is overwritten.
func TestVerifyFindsAndRepairsPlantedDifferences(t *testing.T) {
	t.Parallel()
	cases := sized([]typeCase{typeCases[3], typeCases[6], typeCases[8], typeCases[13], typeCases[16], typeCases[35]}, typeCases)
	for _, p := range sized([]product{postgres, mariadb, sqlite}, allSinks) {
		t.Run(string(p), func(t *testing.T) {
			t.Parallel()
			source := sharedCluster(t).install(t, newDB(t, postgres15))
			source.exec(t, typeDefinitions)
			tables := slices.DeleteFunc(valueTables(cases), func(v valueTable) bool { return v.mySQLSkips })
			for i := range tables {
				v := &tables[i]
				if v.notInMySQL != "" && !p.isMySQL() {
					v.values = append(strings.Split(v.notInMySQL, " | "), v.values...)
				}
				v.operations = []string{"copy", "update"}
				source.exec(t, slices.Concat(v.script())...)
			}
			f := sharedCluster(t).create(t, source, newDB(t, p), "--table", "public.*")
			f.wait(t)
			require.NoError(t, compare(source, f.sink))
			require.Len(t, f.requireVerified(t).Tables, len(tables))
			t.Logf("%d differences planted, found and repaired", plantAndRepair(t, f, tables))
		})
	}
}

func plantAndRepair(t *testing.T, f *feed, tables []valueTable) (planted int) {
	// At SQLite, Weir would notice a change of the row that it has written last, and repair the table by itself.
	for _, v := range tables {
		f.source.exec(t, fmt.Sprintf("INSERT INTO %[1]s SELECT 5000, k, v FROM %[1]s LIMIT 1", v.name))
	}
	f.wait(t)
	for _, v := range tables {
		f.sink.exec(t, fmt.Sprintf("INSERT INTO %[1]s SELECT id + 900, k, v FROM %[1]s WHERE id BETWEEN 100 AND 199", v.name),
			"DELETE FROM "+v.name+" WHERE id BETWEEN 100 AND 199", "UPDATE "+v.name+" SET v = k WHERE id BETWEEN 300 AND 399")
		planted += 3 * len(v.values)
	}
	require.GreaterOrEqual(t, planted, sized(50, 100))
	found := f.verify(t)
	require.Equal(t, 3, found.exitCode)
	for _, v := range tables {
		table, n := found.table(t, v.name), len(v.values)
		assert.Equal(t, [3]int{n, n, n}, table.counts(), "%s: %+v", v.typ, table)
	}
	repaired := f.requireVerified(t, "--repair")
	for _, v := range tables {
		assert.Equal(t, 3*len(v.values), repaired.table(t, v.name).RepairedRows, v.typ)
	}
	require.NoError(t, compare(f.source, f.sink))
	return planted
}

// The key's order at the source has nothing in common with the sink's, and the table is split.
func TestVerifyWithAnotherKeyOrder(t *testing.T) {
	t.Parallel()
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, "CREATE EXTENSION citext", "CREATE TYPE size AS ENUM ('small', 'medium', 'large')",
		"CREATE TABLE words (word citext, size size, n int, PRIMARY KEY (word, size))",
		`INSERT INTO words SELECT CASE n % 2 WHEN 0 THEN 'A' ELSE 'a' END || md5(n::text), (enum_range(NULL::size))[n % 3 + 1], n
			FROM generate_series(1, 6000) n`,
		"CREATE TABLE numbers (id int PRIMARY KEY, n int)", "INSERT INTO numbers SELECT n, n FROM generate_series(1, 6000) n")
	for _, f := range fanOut(t, source, sized([]product{sqlite}, allSinks), "--table", "words", "--table", "numbers,split=3") {
		f.wait(t)
		f.sink.exec(t, "ALTER TABLE numbers ADD note varchar(10)")
		// At SQLite, Weir watches the rows that it has written last, so those must not be among the planted ones.
		source.exec(t, "UPDATE words SET n = n WHERE n = 5", "UPDATE numbers SET n = n WHERE id = 5")
		f.wait(t) // at MySQL, Weir verifies an altered table, and would repair it by itself
		f.sink.exec(t, "DELETE FROM words WHERE n IN (1, 3000)", "UPDATE words SET n = 0 WHERE n = 2",
			"INSERT INTO words VALUES ('', 'small', 0), ('zz', 'no such label', 0), ('A8', 'large', 0)",
			"UPDATE numbers SET note = 'mine'", "UPDATE numbers SET n = 0 WHERE id = 4000",
			"DELETE FROM numbers WHERE id IN (1024, 1025, 6000)", "INSERT INTO numbers (id) VALUES (-1), (7000)")
		found := f.verify(t)
		words, numbers := found.table(t, "words"), found.table(t, "numbers")
		require.Equal(t, [3]int{2, 3, 1}, words.counts(), "%+v", words)
		require.Equal(t, [3]int{3, 2, 1}, numbers.counts(), "%+v", numbers)
		require.Contains(t, numbers.Differences, struct{ Kind, Key string }{"changed", "(id)=(4000)"})
		require.Equal(t, 12000, f.requireVerified(t, "--repair").Rows)
		require.NoError(t, compare(source, f.sink, "words"))
		require.Equal(t, "5997", f.sink.value(t, "SELECT count(note) FROM numbers"), "a repair leaves the sink's own column alone")
		require.Equal(t, "18003000", f.sink.value(t, "SELECT sum(n) FROM numbers"))
	}
}

func TestVerifyAndWaitNeverClaimTooMuch(t *testing.T) {
	t.Parallel()
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, "CREATE TABLE a (id int PRIMARY KEY, v text)", "CREATE TABLE b (id int PRIMARY KEY, v text)",
		"INSERT INTO a VALUES (1, 'x')", "INSERT INTO b VALUES (1, 'x')")
	sink := newDB(t, postgres)
	sink.exec(t, "CREATE TABLE a (id int PRIMARY KEY, v text)")
	release := obstacle(t, sink, "a", 1)
	f := sharedCluster(t).create(t, source, sink, "--table", "public.*")
	require.Equal(t, "STILL_RUNNING", f.rejected(t, "changefeed", "wait", f.name, "--for", "2s").Reason, "the copy is blocked")
	release()
	source.exec(t, "CREATE TABLE c AS SELECT 1 AS id; ALTER TABLE c ADD PRIMARY KEY (id)")
	f.wait(t)
	require.NoError(t, compare(source, sink))
	require.Equal(t, "UNKNOWN_TABLE", f.rejected(t, "changefeed", "verify", f.name, "--table", "a", "--table", "typo").Reason)

	// While the sink is stuck, it has an old row, lacks a new one, and has a deleted one.
	source.exec(t, "INSERT INTO a VALUES (2, 'x')")
	f.wait(t)
	release = obstacle(t, sink, "a", 3)
	source.exec(t, "INSERT INTO a VALUES (3, 'x'); UPDATE a SET v = 'lagging' WHERE id = 1; DELETE FROM a WHERE id = 2")
	time.AfterFunc(3*time.Second, release)
	f.requireVerified(t)

	f.pause(t)
	source.exec(t, "UPDATE a SET v = 'y'")
	paused := f.verify(t)
	require.Equal(t, 1, paused.exitCode)
	require.Equal(t, "equal", paused.table(t, "b").Verdict)
	require.Equal(t, "not_compared", paused.table(t, "a").Verdict)
	require.Equal(t, "CHANGEFEED_PAUSED", paused.table(t, "a").Reason)
	require.Equal(t, "CHANGEFEED_PAUSED", f.rejected(t, "changefeed", "wait", f.name).Reason)
	f.run(t, "changefeed", "resume", f.name)

	sink.exec(t, "ALTER TABLE b DROP v")
	narrowed := f.verify(t, "--table", "b")
	require.Equal(t, "different", narrowed.table(t, "b").Verdict)
	require.Equal(t, "SCHEMA_MISMATCH", narrowed.table(t, "b").Reason)
	repaired := f.requireVerified(t, "--repair")
	require.True(t, repaired.table(t, "b").CopiedAgain)

	source.exec(t, "CREATE TABLE keyless (id int)")
	require.Equal(t, "TABLE_SKIPPED", f.rejected(t, "changefeed", "wait", f.name).Reason)
	f.awaitSkipped(t, "keyless")
	skipped := f.verify(t)
	require.Equal(t, 1, skipped.exitCode)
	require.Equal(t, "NO_PRIMARY_KEY", skipped.table(t, "keyless").Reason)
}
