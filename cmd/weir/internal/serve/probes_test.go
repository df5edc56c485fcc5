package serve

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func probe(p *probes, path string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	p.handler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
	return response
}

func TestProbesFollowTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &probes{}
		expect := func(after time.Duration, live, ready bool, when string) {
			synctest.Sleep(after)
			require.Equal(t, live, probe(p, "/healthz").Code == http.StatusOK, when)
			require.Equal(t, ready, probe(p, "/readyz").Code == http.StatusOK, when)
		}
		expect(time.Hour, true, false, "starting")
		ctx, shutDown := context.WithCancel(t.Context())
		lock := make(chan struct{}, 1) // unlike a sync.Mutex, it lets fake time pass
		stop := p.follow(ctx, func() bool {
			lock <- struct{}{}
			<-lock
			return true
		})
		defer stop()
		expect(time.Second, true, true, "running")
		lock <- struct{}{}
		expect(unresponsiveAfter+time.Second, false, false, "hung")
		<-lock
		expect(time.Second, true, true, "resumed")
		shutDown()
		expect(time.Second, true, false, "shutting down")
	})
}

func TestHealthPortServesNothingElse(t *testing.T) {
	for _, path := range []string{"/", "/metrics", "/debug/pprof/", "/debug/pprof/heap", "/healthz/x"} {
		require.Equal(t, http.StatusNotFound, probe(&probes{}, path).Code, path)
	}
	require.Equal(t, "ok\n", probe(&probes{}, "/healthz?verbose").Body.String())
}
