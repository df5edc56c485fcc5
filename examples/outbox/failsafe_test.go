//go:build full

package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

func TestAFailedHandlerKeepsItsShardOnlyWithoutTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, tokens, failures := shardstest.New(t), make(chan uint64, 3), make(chan error)
		agree := func(context.Context, *shards.Shard) error { return nil }
		config := shards.Config{Group: "outbox", Count: 1, Failsafe: shards.Failsafe{Limit: time.Hour, Claim: agree, Confirm: agree}}
		cluster.Start(config, retryWithoutLease(func(ctx context.Context, s *shards.Shard) error {
			tokens <- s.Token()
			select {
			case <-ctx.Done():
				return nil
			case err := <-failures:
				return err
			}
		}))
		tokenAfterFailure := func() uint64 {
			failures <- errors.New("the database is down")
			time.Sleep(5 * time.Second)
			require.Len(t, tokens, 1)
			return <-tokens
		}
		first := <-tokens
		cluster.BeginOutage()
		require.Equal(t, first, tokenAfterFailure())
		cluster.EndOutage()
		require.Greater(t, tokenAfterFailure(), first)
	})
}
