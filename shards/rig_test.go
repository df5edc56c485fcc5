package shards_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// inCluster runs a test in fake time, so its sleeps are exact and cost nothing.
func inCluster(t *testing.T, test func(*testing.T, *shardstest.Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, shardstest.New(t)) })
}

func group(count int) shards.Config { return shards.Config{Group: "g", Count: count} }

func idle(ctx context.Context, _ *shards.Shard) error {
	<-ctx.Done()
	return ctx.Err()
}

// recorder remembers the calls of handlers.
type recorder struct {
	mu    sync.Mutex
	calls []*call
}

type call struct {
	*shards.Shard
	began, ended time.Time
	cause        error
}

func (r *recorder) record(handler shards.Handler) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		c := &call{Shard: s, began: time.Now()}
		r.mu.Lock()
		r.calls = append(r.calls, c)
		r.mu.Unlock()
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			c.ended, c.cause = time.Now(), context.Cause(ctx)
		}()
		return handler(ctx, s)
	}
}

func (r *recorder) of(shard string) (calls []call) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.calls {
		if c.Name() == shard {
			calls = append(calls, *c)
		}
	}
	return calls
}

func status(t *testing.T, c *shardstest.Cluster, shard string) *weirv1.Shard {
	t.Helper()
	for s, err := range c.Client().Shards(t.Context(), &weirv1.ListShardsRequest{Group: "g"}) {
		require.NoError(t, err)
		if s.GetName() == shard {
			return s
		}
	}
	t.Fatalf("there is no shard %s", shard)
	return nil
}

func progress(t *testing.T, c *shardstest.Cluster, shard string) *weirv1.Progress {
	t.Helper()
	request := &weirv1.GetDispatcherRequest{Dispatcher: status(t, c, shard).GetDispatcher()}
	resp, err := weirv1.NewDispatchersClient(c.Client()).GetDispatcher(t.Context(), request)
	require.NoError(t, err)
	return resp.GetDispatcher().GetProgress()
}

func removeGroup(t *testing.T, c *shardstest.Cluster) {
	t.Helper()
	_, err := weirv1.NewGroupsClient(c.Client()).RemoveGroup(t.Context(), &weirv1.RemoveGroupRequest{Name: "g"})
	require.NoError(t, err)
	time.Sleep(time.Second)
}

// logBuffer collects a worker's warnings.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Output: &b.text, Mutex: &b.mu, Level: hclog.Warn})
}

func (b *logBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), text)
}

// background runs a worker until the test ends, and delivers its result.
func background(t *testing.T, config shards.Config, handler shards.Handler) <-chan error {
	result := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { result <- shards.Run(t.Context(), config, handler) })
	t.Cleanup(wg.Wait)
	return result
}

// switchable returns a function that connects the configuration to another cluster, or to none.
func switchable(config *shards.Config) func(*shardstest.Cluster) {
	var mu sync.Mutex
	var conns []net.Conn
	dial := config.Dial
	config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		if dial == nil {
			return nil, errors.New("partitioned")
		}
		conn, err := dial(ctx, address)
		if err == nil {
			conns = append(conns, conn)
		}
		return conn, err
	}
	return func(to *shardstest.Cluster) {
		mu.Lock()
		defer mu.Unlock()
		for _, conn := range conns {
			_ = conn.Close()
		}
		dial = nil
		if to != nil {
			dial = to.Config(shards.Config{}).Dial
		}
	}
}
