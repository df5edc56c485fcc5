package shards_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

func get(t *testing.T, process *shards.Process, path string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	process.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	return response
}

func TestReadyMeansThatEveryWorkerHoldsALease(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		process := &shards.Process{}
		ready := func() bool {
			require.Equal(t, http.StatusOK, get(t, process, "/healthz").Code)
			return get(t, process, "/readyz").Code == http.StatusOK
		}
		require.False(t, ready(), "before Run")
		c.CreateGroup("empty")
		standby := c.Start(shards.Config{Group: "empty", Process: process}, idle)
		time.Sleep(time.Second)
		require.True(t, ready(), "without a shard")

		c.CreateGroup("g", "3")
		owner := c.Start(shards.Config{Group: "g", Process: process}, slowToStop)
		standby.CutLease()
		require.False(t, ready(), "one of two has no lease")
		standby.Reconnect()
		time.Sleep(time.Second)
		require.True(t, ready())

		go func() { _ = owner.Stop() }()
		time.Sleep(time.Second)
		require.False(t, ready(), "during a shutdown")
		require.Equal(t, http.StatusNotFound, get(t, process, "/other").Code)
	})
}

func TestMetricsCountOnlyShardsThatWork(t *testing.T) {
	inCluster(t, func(t *testing.T, c *shardstest.Cluster) {
		process := &shards.Process{}
		c.CreateGroup("g", "good", "stuck", "bad")
		c.Start(shards.Config{Group: "other", Name: `a"b`, Count: 2, Process: process}, idle)
		config := shards.Config{Group: "g", Name: "w", ProgressDeadline: 2 * time.Second, StopGrace: time.Hour, Process: process}
		w := c.Start(config, func(ctx context.Context, s *shards.Shard) error {
			switch s.Name() {
			case "bad":
				s.AddLoad(5)
				return shards.Fatal(errors.New("corrupt"))
			case "good":
				s.AddLoad(2)
				_ = every((*shards.Shard).Progress)(ctx, s)
			}
			return idle(t.Context(), s) // ignores its cancellation
		})
		expect := func(lines ...string) {
			text := get(t, process, "/metrics").Body.String()
			problems, err := promlint.New(strings.NewReader(text)).Lint()
			require.NoError(t, err)
			require.Empty(t, problems)
			for _, line := range lines {
				require.Contains(t, text, "\nweir_worker_"+strings.ReplaceAll(line, "$", `group="g",node="g/w"`)+"\n")
			}
		}
		time.Sleep(4 * time.Second)
		expect("lease_held{$} 1", "shards{$} 2", "working_shards{$} 1", "stalled_shards{$} 1", "load_total{$} 7", "handler_starts_total{$} 3",
			`handler_failures_total{$,reason="HANDLER_FAILED"} 1`, `working_shards{group="other",node="other/a\"b"} 2`)
		w.CutLease()
		expect("lease_held{$} 0", "lease_lapses_total{$} 1", "shards{$} 2", "working_shards{$} 0")
	})
}
