//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/shardsql"
)

func (r *rig) checkpointOf(s *shards.Shard, name string, token uint64) context.Context {
	ctx := r.attemptOf(s, name)
	action := worker.ActionOf(ctx)
	instance, _ := fsm.IntervalToken(name)
	action.Checkpoint, action.Token, action.Instance = true, token, int64(instance)
	return ctx
}

func TestOnceCommitsEachCheckpointOnceAndInOrder(t *testing.T) {
	each(t, cursorTargets, func(t *testing.T, r *rig) {
		owned, _ := r.own("w", 2)
		commit := func(s *shards.Shard, name string, token uint64) error {
			return writeOnce(r.checkpointOf(s, name, token), r.db, s, name)
		}
		for i := range uint64(5) {
			for j, s := range owned {
				require.NoError(t, commit(s, fmt.Sprint("interval-", 10*i), 10*i+1+uint64(j)))
				require.Equal(t, int(i)+1, r.writes())
			}
		}
		var rows int
		require.NoError(t, r.db.QueryRowContext(t.Context(), "SELECT count(*) FROM weir_shard_cursor WHERE cursor_name = ':barrier'").Scan(&rows))
		require.Equal(t, 2, rows)

		require.NoError(t, commit(owned[0], "requested", 60))
		passesMarker, err := shardsql.Committed(r.db)(t.Context(), owned[0], "requested")
		require.NoError(t, err)
		require.False(t, passesMarker)
		for name, token := range map[string]uint64{"interval-30": 32, "interval-35": 36, "interval-50": 51, "canceled": 59} {
			require.ErrorContains(t, commit(owned[1], name, token), "FENCED", name)
		}
		require.Equal(t, 6, r.writes())

		ctx := r.checkpointOf(owned[1], "interval-70", 71)
		require.NoError(t, writeOnce(ctx, r.db, owned[1], "interval-70"))
		require.ErrorContains(t, writeOnce(ctx, r.db, owned[1], "interval-70"), "BARRIER_ONCE_MISUSED")
		require.ErrorContains(t, shardsql.Tx(ctx, r.db, owned[1], func(*sql.Tx) error { return nil }), "BARRIER_ACTION_UNRECORDED")
		require.NoError(t, owned[1].Check())

		ctx = r.attemptOf(owned[0], "stopping")
		worker.ActionOf(ctx).Token = 90
		require.NoError(t, writeOnce(ctx, r.db, owned[0], "stopping"))
		require.ErrorContains(t, commit(owned[1], "canceled by force", 80), "FENCED")
	})
}
