package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/weir-project/weir/shards"
)

// failsafeLimit returns for how long the relay continues without the cluster. The default of zero turns failsafe mode off.
func failsafeLimit() time.Duration {
	limit, err := time.ParseDuration(cmp.Or(os.Getenv("FAILSAFE_LIMIT"), "0s"))
	if err != nil {
		log.Fatalf("set FAILSAFE_LIMIT to a duration, such as 1h: %v", err)
	}
	return limit
}

// retryWithoutLease repeats a handler that fails in failsafe mode, when no cluster is there to start it again.
func retryWithoutLease(handler shards.Handler) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		for {
			err := handler(ctx, s)
			if err == nil || !errors.Is(s.Check(), shards.ErrNoLease) {
				return err
			}
			log.Printf("shard %s retries in a second: %v", s.Name(), err)
			select {
			case <-ctx.Done():
				return err
			case <-time.After(time.Second):
			}
		}
	}
}
