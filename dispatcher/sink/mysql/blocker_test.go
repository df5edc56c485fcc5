//go:build full

package mysql

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

func TestABlockedCallNamesTheLockHolder(t *testing.T) {
	d := database.New(t, product())
	f := sinktest.NewTracked(t, fixtureOf(t, d))
	w := f.Replica("t", sinktest.Plain, sinktest.Put(1, "a"))
	db, err := d.Open()
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	holder, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	var id int
	require.NoError(t, holder.QueryRowContext(t.Context(), "SELECT CONNECTION_ID() FROM t FOR UPDATE").Scan(&id))
	session := fmt.Sprintf(`session %d \(user "\w+", transaction open for \d+s\)`, id)
	want := fmt.Sprintf(`^%s holds a lock .* at the sink: KILL %d$`, session, id)
	instrumented := query(t, d, "SELECT @@performance_schema")[0] == "1"
	if product() == database.MySQL && !instrumented {
		want = "^another transaction holds a lock .* performance_schema"
	}
	require.Regexp(t, want, f.BlockedWrite(w))
	if !instrumented {
		want = "oldest transaction is that of " + session + ".* SHOW PROCESSLIST$"
	}
	sinktest.BlockedSchemaChange(t, f, func(text string) {
		require.NoError(t, holder.Rollback())
		require.Regexp(t, want, text)
	})
}
