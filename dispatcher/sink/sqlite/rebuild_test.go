package sqlite

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

// retype gives column v of a table that the user has created another storage class, for which the table is rebuilt.
func retype(t *testing.T, definition string) (p *sinktest.Fixture, state string) {
	t.Helper()
	p = at(filepath.Join(t.TempDir(), "replica.db"))
	p.Query(t, "CREATE TABLE t "+definition)
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", "id bigint; v bigint")
	f.Migrate(sinktest.Step("t", "t", sinktest.Plain, sinktest.Retype("v", "text")))
	return p, sinktest.State(t, w)
}

func TestARebuildKeepsDefaultsAndNotNull(t *testing.T) {
	p, state := retype(t, `(id INTEGER PRIMARY KEY, v INTEGER, "check" TEXT NOT NULL DEFAULT 'unique', strict DEFAULT (1 + 2) /* references */)`)
	require.Equal(t, sinktest.Complete, state)
	p.Query(t, "INSERT INTO t (id, v) VALUES (1, '007')")
	require.Equal(t, []string{"007|unique|3"}, p.Query(t, `SELECT v, "check", strict FROM t`))
	require.Equal(t, []string{"1"}, p.Query(t, `SELECT "notnull" FROM pragma_table_info('t') WHERE name = 'check'`))
}

func TestATableIsSkippedIfARebuildWouldLoseAClause(t *testing.T) {
	for _, rest := range []string{"CHECK (mine <> ''))", "REFERENCES other (id))", "collate nocase)", ", UNIQUE (mine))", ") STRICT"} {
		definition := "(id INTEGER PRIMARY KEY, v INTEGER, mine TEXT " + rest
		p, state := retype(t, definition)
		require.Equal(t, replica.ReasonMismatch, state, rest)
		require.Equal(t, []string{"CREATE TABLE t " + definition}, p.Query(t, "SELECT sql FROM sqlite_schema WHERE name = 't'"))
	}
}
