//go:build full

package mysql

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

// A page must give the result of an ordinary write, whether it is loaded or falls back. This test changes a global setting
// and reads a global counter, so it is not parallel.
func TestAPageIsLoadedLikeItsRowsAreInserted(t *testing.T) {
	for _, kind := range []database.Kind{database.MariaDB, database.MySQL} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			p := fixtureOf(t, database.New(t, kind))
			defer p.Query(t, "SET GLOBAL local_infile = DEFAULT")
			for i, c := range loadCases() {
				p.Query(t, "SET GLOBAL local_infile = "+strconv.FormatBool(!c.disabled))
				c.run(t, p, i)
			}
		})
	}
}

type loadCase struct {
	source string   // the type of column v
	values []string // of v
	setup  string   // runs on the table, in place of #
	// loaded is false if the writer must fall back to ordinary statements.
	disabled, loaded bool
}

func loadCases() []loadCase {
	texts := []string{"", "NULL", `\N`, `\0`, "a\tb\nc\rd\\", "\x00\x1a", `'"`, " ü😀 ", "\ufeff", strings.Repeat("long\n", 40_000)}
	return []loadCase{
		{source: "text", values: texts, loaded: true},
		{source: "bytea", values: append([]string{"\xff\xc3"}, texts...), loaded: true},
		{source: "boolean", values: []string{"true", "false"}, loaded: true},
		{source: "bigint", values: []string{"-9223372036854775808", "0"}, loaded: true},
		{source: "numeric(9,2)", values: []string{"-1234567.89", "0.10"}, loaded: true},
		{source: "double precision", values: []string{"1e-300", "0.1", "-1.7976931348623157e+308"}, loaded: true},
		{source: "timestamp with time zone", values: []string{"2020-01-01 00:30:00.000001+01"}, loaded: true},
		{source: "time without time zone", values: []string{"24:00:00", "00:00:00.5"}, loaded: true},
		{source: "date", values: []string{"0001-01-01"}, loaded: true},
		{source: "text", values: []string{"ü"}, loaded: true, setup: "ALTER TABLE # ADD extra int NOT NULL DEFAULT 7, CONVERT TO CHARACTER SET latin1"},

		{source: "text", values: []string{"x"}, disabled: true},
		{source: "text", values: []string{"new"}, setup: "INSERT INTO # VALUES (1, 'old')"},
		{source: "text", values: []string{"x", strings.Repeat("x", largeValue)}},
		{source: "text", values: []string{"\xc3", "x"}},
		{source: "text", values: []string{"too long"}, setup: "ALTER TABLE # MODIFY v varchar(2) COMMENT 'source type: text'"},
		{source: "text", values: []string{"x"}, setup: "ALTER TABLE # ADD CHECK (v <> 'x')"},
		{source: "numeric(9,2)", values: []string{"123456789012"}},
		{source: "double precision", values: []string{"NaN"}},
		{source: "text", values: []string{"😀"}, setup: "ALTER TABLE # MODIFY v text CHARACTER SET latin1 COMMENT 'source type: text'"},
		{source: "text", values: []string{"x"}, setup: "ALTER TABLE # MODIFY v text NOT NULL COMMENT 'source type: text'"},
		{source: "text", values: []string{"x"}, setup: "ALTER TABLE # ADD required int NOT NULL"},
	}
}

func (c loadCase) run(t *testing.T, p *sinktest.Fixture, n int) {
	t.Helper()
	rows := sinktest.Rows([]string{"id bigint 0", "v " + strings.ReplaceAll(c.source, " ", "_") + " NULL"})
	for i, value := range c.values {
		rows = append(rows, sinktest.Row(sinktest.ID(i+1), sinktest.Typed("v", c.source, value)))
	}
	loads := func() string { return p.Query(t, "SHOW GLOBAL STATUS LIKE 'Com_load'")[0] }
	f, definition := sinktest.NewTracked(t, p), "id bigint; v "+c.source
	write := func(table string, page *dispatcher.CopyProgress) (stored []string, reason string, keepsLoading bool) {
		w := f.Add(table)
		progress := &dispatcher.CopyProgress{Table: new(sinktest.Define(definition))}
		require.NoError(t, f.Write(w, dispatcher.Batch{Copy: progress}))
		if c.setup != "" {
			p.Query(t, strings.ReplaceAll(c.setup, "#", table))
		}
		if err := f.Write(w, dispatcher.Batch{Changes: rows, Copy: page}); err != nil {
			var stop *dispatcher.StopError
			require.ErrorAs(t, err, &stop)
			reason = stop.Reason
		}
		stored = p.Query(t, "SELECT * FROM "+table+" ORDER BY id")
		before, next := loads(), sinktest.Row(sinktest.ID(-1), rows[0].Columns[1])
		_ = f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{next}, Copy: progress}) // a fallback suspends loads
		return stored, reason, loads() != before
	}
	want, wantReason, _ := write(fmt.Sprint("inserted", n), nil)
	have, reason, loaded := write(fmt.Sprint("loaded", n), &dispatcher.CopyProgress{Table: new(sinktest.Define(definition))})
	require.Equal(t, want, have, "case %d", n)
	require.Equal(t, wantReason, reason, "case %d", n)
	require.Equal(t, c.loaded, loaded, "case %d", n)
	if c.loaded {
		require.Len(t, have, len(rows), "case %d", n)
	}
}
