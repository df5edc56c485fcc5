package serve

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/identity"
	"github.com/weir-project/weir/internal/identity/identitytest"
)

func TestOnlyOperatorsReadProfiles(t *testing.T) {
	ca, address := identitytest.New(t), freeAddress(t)
	sec, err := openSecurity(ca.Files("n1.agent", time.Hour), hclog.NewNullLogger(), "n1", identity.Agent)
	require.NoError(t, err)
	defer sec.store.Close()
	_, stop, err := startExporter(address, sec, nil)
	require.NoError(t, err)
	defer stop()
	get := func(files identity.Files, path string) (int, error) {
		store, err := identity.Open(files, nil)
		require.NoError(t, err)
		defer store.Close()
		web := http.Client{Transport: &http.Transport{TLSClientConfig: store.MetricsClient(), DisableKeepAlives: true}}
		response, err := web.Get("https://" + address + path)
		if err != nil {
			return 0, err
		}
		return response.StatusCode, response.Body.Close()
	}
	for caller, profiles := range map[string]int{"a.operator": 200, "a.reader": 403, "a.agent": 403, "a.server": 403} {
		files := ca.Files(caller, time.Hour)
		for path, want := range map[string]int{"/metrics": 200, "/debug/pprof/": profiles, "/debug/pprof/goroutine": profiles} {
			status, err := get(files, path)
			require.NoError(t, err)
			require.Equal(t, want, status, "%s: %s", caller, path)
		}
	}
	status, err := get(ca.Files("g.worker", time.Hour), "/metrics")
	require.NoError(t, err)
	require.Equal(t, http.StatusForbidden, status, "metrics name the work of others")
	_, err = get(identitytest.New(t).Files("a.operator", time.Hour), "/metrics")
	require.ErrorContains(t, err, identity.ReasonUntrusted, "the client verifies the process too")
}

func TestPlaintextProfilesNeedALoopbackHost(t *testing.T) {
	for url, want := range map[string]int{
		"http://127.0.0.1:7461/debug/pprof/heap": 200, "http://rebound.example:7461/debug/pprof/heap": 403,
		"http://localhost:7461/debug/pprof/cmdline": 404,
	} {
		response := httptest.NewRecorder()
		profileHandler(false).ServeHTTP(response, httptest.NewRequest(http.MethodGet, url, nil))
		require.Equal(t, want, response.Code, url)
	}
}
