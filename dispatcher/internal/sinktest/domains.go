package sinktest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

const withDomains = "id serial_no as integer; v flag as boolean"

func domainRow(id, v string) dispatcher.Change {
	return Row(Typed("id", "serial_no as integer", id), Typed("v", "flag as boolean", v))
}

// domainsAsBaseTypes: the sink sorts the keys as numbers, while spans still divide them as text.
func domainsAsBaseTypes(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	w := f.Replica("t", withDomains, domainRow("10", "t"), domainRow("9", "f"))
	require.NoError(t, f.stream(w, domainRow("9", "t"), domainRow("8", "f")))
	f.Migrate(Step("t", "t", withDomains+"; added flag as boolean", AddColumn("added", "flag as boolean", "t")))
	require.Equal(t, []string{"9", "10"}, p.Query(t, "SELECT id FROM t WHERE v AND added ORDER BY id"))

	low := f.claim(Target{Table: "t", Span: fsm.Span{End: domainRow("9", "t").Key}}, At(f.ts))
	require.NoError(t, low.Delete(t.Context(), Always))
	require.Equal(t, "9", p.rows(t, "t", "id"))
}

// DomainsInTextColumns checks that a MySQL or SQLite replica of release 0.2.0 keeps the source's text, also through a new copy.
func DomainsInTextColumns(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	w := f.Replica("t", "id serial_no; v flag", Rows([]string{"id serial_no 9", "v flag f"})...)
	require.NoError(t, f.stream(w, domainRow("9", "t"), domainRow("10", "f")))
	require.Equal(t, []string{"10|f", "9|t"}, p.Query(t, "SELECT id, v FROM t ORDER BY id"))

	// That release's triggers do not log the base type of the added column, so the first staging table has text for it.
	const definition = withDomains + "; added flag as boolean"
	f.Migrate(Recopy("t", withDomains+"; added flag as unknown", schema.CopyOwn))
	for range 2 {
		f.Fill(w, definition, Row(append(domainRow("8", "t").Columns, Typed("added", "flag as boolean", "t"))...))
		f.Migrate(Step("t", "t", definition))
	}
	require.Empty(t, Gaps(t, w))
	require.Equal(t, []string{"8|t"}, p.Query(t, "SELECT id, v FROM t WHERE added"))

	half := f.claim(Target{Table: "u", Span: fsm.Span{End: Key(Text("id", "5"))}}, At(f.ts))
	require.Equal(t, replica.ReasonSplitKey, Stop(t, f.stream(half, Row(Typed("id", "ratio as real", "1e+06")))).Reason)
}
