//go:build full

package postgres

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

// shortLeaseFixture has a statement timeout of one second.
func shortLeaseFixture(t *testing.T) *sinktest.Fixture {
	t.Helper()
	p := newFixture(t)
	p.New = func(sinktest.Hooks) (dispatcher.Sink, error) { return New(Config{Lease: time.Second}) }
	return p
}

func TestASlowTableGetsSmallerStatements(t *testing.T) {
	t.Parallel()
	sinktest.SlowTable(t, shortLeaseFixture(t), 8, "CREATE FUNCTION slow(text) RETURNS boolean LANGUAGE sql AS "+
		"$$SELECT pg_sleep(CASE $1 WHEN 'slow' THEN 0.13 WHEN 'stuck' THEN 60 ELSE 0 END) IS NOT NULL$$",
		"ALTER TABLE t ADD CHECK (slow(v))")
}

func TestABlockedStatementIsNotCalledSlow(t *testing.T) {
	t.Parallel()
	p := shortLeaseFixture(t)
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", sinktest.Plain, sinktest.Put(1, "a"))
	holder, err := pgconn.Connect(t.Context(), p.URI)
	require.NoError(t, err)
	defer func() { require.NoError(t, holder.Close(t.Context())) }()
	_, err = holder.Exec(t.Context(), "BEGIN; SELECT * FROM t FOR UPDATE").ReadAll()
	require.NoError(t, err)
	require.ErrorContains(t, f.Write(w, dispatcher.Batch{Changes: puts(1, 3, "b")}), replica.ReasonBusy)
}
