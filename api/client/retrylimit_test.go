package client

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRetryRateDoesNotGrowWithWaitingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Config{Addresses: []string{"127.0.0.1:1"}})
		require.NoError(t, err)
		defer c.Close()
		var retries atomic.Int64
		var recovered atomic.Bool
		var calls sync.WaitGroup
		for range 2000 {
			calls.Go(func() {
				for b := c.backoff(); b.wait(t.Context()) == nil && !recovered.Load(); {
					retries.Add(1)
				}
			})
		}
		time.Sleep(time.Second)
		recovered.Store(true)
		began := time.Now()
		c.retries.succeeded()
		calls.Wait()
		require.Positive(t, retries.Load())
		require.LessOrEqual(t, retries.Load(), int64(retrySlots*time.Second/(c.config.BackoffMin/2)))
		require.LessOrEqual(t, time.Since(began), c.config.BackoffMax, "one success releases every call")
	})
}
