//go:build full

package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func TestABlockedCallNamesTheLockHolder(t *testing.T) {
	t.Parallel()
	p := newFixture(t)
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", sinktest.Plain, sinktest.Put(1, "a"))
	holder, err := pgconn.Connect(t.Context(), p.URI)
	require.NoError(t, err)
	defer func() { _ = holder.Close(t.Context()) }() // the test terminates its session
	_, err = holder.Exec(t.Context(), "SET application_name = report; BEGIN; SELECT * FROM t FOR UPDATE").ReadAll()
	require.NoError(t, err)
	want := fmt.Sprintf(`^session %d \(user "\w+", application "report", transaction open for \d+s\) holds a lock on table public.t `+
		`in the database \w+ at \S+; [\w .,]+ at the sink: SELECT pg_terminate_backend\(%[1]d\)$`, holder.PID())
	require.Regexp(t, want, f.BlockedWrite(w))
	sinktest.BlockedSchemaChange(t, f, func(text string) {
		require.Regexp(t, want, text)
		_, statement, _ := strings.Cut(text, "client at the sink: ")
		p.Query(t, statement)
	})
}
