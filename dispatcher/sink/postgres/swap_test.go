//go:build full

package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/dispatcher/schema"
)

func TestASwapStoresWhatAWriteWould(t *testing.T) {
	p := newFixture(t)
	p.Query(t, "CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE t (id numeric PRIMARY KEY, b text, c text, i text, r float8, m mood[], u text UNIQUE)")
	const definition = "id bigint; b boolean; c character(3); i inet; r real; m mood[]; u uuid"
	row := func(id string) []string {
		return []string{"id bigint " + id, "b boolean true", "c character(3) a  ", "i inet 10.0.0.1", "r real 0.1", "m mood[] {sad}", "u uuid NULL"}
	}
	f := sinktest.NewStaging(t, p)
	w := f.Add("t")
	f.Migrate(sinktest.Recopy("t", definition, schema.CopyOwn))
	f.Fill(w, definition, sinktest.Rows(row("1"))...)
	f.Migrate(sinktest.Step("t", "t", definition))
	require.Empty(t, sinktest.Gaps(t, w))
	sinktest.Write(t, w, 100, sinktest.Rows(row("2"))...)
	require.Equal(t, []string{"2"}, p.Query(t, "SELECT count(*) FROM t GROUP BY b, c, i, r, m, u"))
}

func TestAViewInTheWayIsReportedBeforeTheCopy(t *testing.T) {
	p := newFixture(t)
	f := sinktest.NewStaging(t, p)
	w := f.Replica("t", sinktest.Plain, sinktest.Put(1, "a"))
	p.Query(t, "CREATE VIEW report AS SELECT v FROM t")
	f.Migrate(sinktest.Recopy("t", "id bigint; v bytea", schema.CopyOwn))
	require.Contains(t, sinktest.Gaps(t, w)[0].Detail, "used by a view")
	require.Equal(t, []string{"a"}, p.Query(t, "SELECT v FROM report"))
}
