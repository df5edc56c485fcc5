package serve

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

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
