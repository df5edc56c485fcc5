package service_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
	"github.com/weir-project/weir/shards/service"
)

func (w *world) group() *weirv1.Group {
	found, err := weirv1.NewGroupsClient(w.Client()).GetGroup(w.t.Context(), &weirv1.GetGroupRequest{Name: "g"})
	require.NoError(w.t, err)
	return found.GetGroup()
}

func (w *world) concerns() (reasons []string) {
	for _, c := range w.group().GetConcerns() {
		reasons = append(reasons, c.GetReason())
	}
	return reasons
}

// halves gives the shards 0 and 1 to the first member, and 2 and 3 to the second.
func (w *world) halves() (a, b *member) {
	a, b = w.pair()
	w.Move("2", b.Worker)
	w.Move("3", b.Worker)
	return a, b
}

func (w *world) shardsOf(m *member) (count int) {
	for shard := range w.count {
		if w.Owner("g", strconv.Itoa(shard)) == m.Worker {
			count++
		}
	}
	return count
}

func TestAnUnreachableWorkerLosesItsShardsBeforeRequestsFail(t *testing.T) {
	for _, kind := range []string{"http", "grpc", "direct"} {
		inWorldOf(t, kind, 4, func(t *testing.T, w *world) {
			w.mount = mounts["http"]
			w.options.MaxHold = 15 * time.Second // as with the default lease
			a, b := w.halves()
			call := w.via(a)
			if kind == "direct" {
				call = w.via(nil)
			}
			b.crash()
			stop := w.traffic(500*time.Millisecond, func(i int) { assert.Equal(t, "ok", call(t.Context(), fmt.Sprint(i), "id"), kind) })
			time.Sleep(20 * time.Second)
			stop()
			time.Sleep(time.Minute)
			require.Zero(t, w.shardsOf(b))
			require.Equal(t, []string{"WORKER_UNREACHABLE"}, w.concerns())
			require.Contains(t, w.group().GetConcerns()[0].GetCause(), "g/a cannot deliver to g/b at b:80")
			w.replace(b, func(string) []string { return nil })
			time.Sleep(3 * time.Second)
			require.Empty(t, w.concerns())
		})
	}
}

func TestWorkersWithOneAddressAreReported(t *testing.T) {
	inWorldOf(t, "http", 4, func(t *testing.T, w *world) {
		w.adjust = func(c *shards.Config) { c.Address = "127.0.0.1:80" }
		w.halves()
		time.Sleep(15 * time.Second)
		require.Equal(t, []string{"WORKER_UNREACHABLE"}, w.concerns())
	})
}

func TestErrorsMoveShardsOnlyIfTheWorkerIsToBlame(t *testing.T) {
	for name, c := range map[string]struct {
		fails          func(address, shard string) bool
		status, shards int
		concerns       []string
	}{
		"one worker": {func(address, _ string) bool { return address == "b:80" }, 500, 0, []string{"REQUESTS_FAILING"}},
		"clients":    {func(address, _ string) bool { return address == "b:80" }, 400, 2, nil},
		"all":        {func(_, _ string) bool { return true }, 500, 2, []string{"SHARD_STALLED", "REQUESTS_FAILING"}},
		"one shard":  {func(_, shard string) bool { return shard == "3" }, 500, 2, []string{"SHARD_STALLED", "REQUESTS_FAILING"}},
	} {
		inWorldOf(t, "http", 4, func(t *testing.T, w *world) {
			w.handler = func(m *member, out http.ResponseWriter, r *http.Request) {
				if c.fails(m.address, m.service.Owned(r.Context()).Name()) {
					out.WriteHeader(c.status)
				}
			}
			process := &shards.Process{}
			w.adjust = func(c *shards.Config) { c.Process = process }
			a, b := w.halves()
			defer w.traffic(200*time.Millisecond, func(i int) { w.text(a, fmt.Sprint("key=", i), nil) })()
			time.Sleep(39 * time.Second)
			require.Equal(t, c.shards, w.shardsOf(b), name)
			require.Equal(t, c.concerns, w.concerns(), name)
			metrics := httptest.NewRecorder()
			process.ServeHTTP(metrics, httptest.NewRequest(http.MethodGet, "/metrics", nil))
			result := map[int]string{400: "ok", 500: "error"}[c.status]
			require.Regexp(t, `weir_worker_requests_total{group="g",node="g/b",result="`+result+`"} \d\d`, metrics.Body.String())
		})
	}
}

func TestAnAddressThatCannotWorkIsRejected(t *testing.T) {
	for _, address := range []string{"", ":80", "0.0.0.0:80", "[::]:80", "host:0", "http://host:80", "fd00::1:80", "$(POD_IP):80", "host:80\n"} {
		_, err := service.New(service.Config[int]{Worker: shards.Config{Group: "g", Address: address}})
		require.ErrorContains(t, err, "set Worker.Address", address)
	}
}

func TestRefusalsDuringAnOutageAreNotHeldAgainstAWorker(t *testing.T) {
	inWorldOf(t, "http", 4, func(t *testing.T, w *world) {
		w.adjust = func(c *shards.Config) { c.Lease = 10 * time.Second }
		a, _ := w.halves()
		time.Sleep(time.Second) // the router learns of the moves
		w.BeginOutage()
		require.Contains(t, w.text(a, "key="+keyIn(3, 4), nil), "does not own the shard")
		w.EndOutage()
		for range 15 {
			time.Sleep(time.Second)
			require.NotContains(t, w.concerns(), "WORKER_UNREACHABLE")
		}
	})
}

func TestAWorkerWhoseCallersGiveUpDuringAStallLosesItsShardsUntilItServes(t *testing.T) {
	inWorldOf(t, "http", 4, func(t *testing.T, w *world) {
		var repaired atomic.Bool
		w.handler = func(m *member, _ http.ResponseWriter, r *http.Request) {
			if m.address == "a:80" || repaired.Load() {
				return
			}
			shard := (*worker.Shard)(m.service.Owned(r.Context()).Shard)
			shard.SetStall(r, "SHARD_DATABASE_UNREACHABLE", "connection refused", 0)
			defer time.AfterFunc(time.Second, func() { shard.ClearStall(r) })
			<-r.Context().Done()
		}
		a, b := w.halves()
		call := w.via(a)
		defer w.traffic(200*time.Millisecond, func(i int) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			call(ctx, fmt.Sprint(i), "id")
		})()
		time.Sleep(25 * time.Second)
		require.Zero(t, w.shardsOf(b), "the shards have not hung for 30 s yet")
		time.Sleep(2 * time.Minute)
		require.Equal(t, []string{"REQUESTS_FAILING"}, w.concerns())
		repaired.Store(true)
		w.Move("3", b.Worker)
		time.Sleep(5 * time.Second)
		require.Empty(t, w.concerns())
	})
}
