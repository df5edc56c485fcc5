package shardpgx_test

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards/shardpgx"
)

// Nothing connects to it.
const unusedURL = "postgres://app@127.0.0.1/app?timezone=UTC"

func TestEveryPoolHasALimit(t *testing.T) {
	for _, open := range []func(string) (*sql.DB, error){shardpgx.Open, shardpgx.OpenForGORM} {
		db, err := open(unusedURL)
		require.NoError(t, err)
		require.Equal(t, 16, db.Stats().MaxOpenConnections)
		require.NoError(t, db.Close())
	}
	for parameter, within := range map[string][2]int32{"": {4, 16}, "&pool_max_conns=50": {50, 50}} {
		pool, err := shardpgx.NewPool(t.Context(), unusedURL+parameter)
		require.NoError(t, err)
		require.GreaterOrEqual(t, pool.Config().MaxConns, within[0])
		require.LessOrEqual(t, pool.Config().MaxConns, within[1])
		pool.Close()
	}
}
