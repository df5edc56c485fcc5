package console

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func request(method, target, etag string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, nil)
	r.Header.Set("If-None-Match", etag)
	w := httptest.NewRecorder()
	Handler().ServeHTTP(w, r)
	return w
}

func TestEveryFileIsServedWithItsTypeAndThePolicy(t *testing.T) {
	require.NoError(t, fs.WalkDir(files, "web", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		w := request(http.MethodGet, strings.TrimPrefix(name, "web"), "")
		require.Equal(t, http.StatusOK, w.Code, name)
		require.NotEqual(t, "application/octet-stream", w.Header().Get("Content-Type"), name)
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'", name)
		require.NotContains(t, w.Header().Get("Content-Security-Policy"), "unsafe", name)
		return nil
	}))
}

func TestRootIsRevalidated(t *testing.T) {
	w := request(http.MethodGet, "/", "")
	require.Contains(t, w.Body.String(), "<title>Weir</title>")
	require.Equal(t, http.StatusNotModified, request(http.MethodGet, "/", w.Header().Get("ETag")).Code)
	require.Equal(t, http.StatusOK, request(http.MethodGet, "/", `"older"`).Code)
}

func TestOtherRequestsAreRejected(t *testing.T) {
	for _, target := range []string{"/missing.js", "/../console.go", "/web/index.html", "/index.html/"} {
		require.Equal(t, http.StatusNotFound, request(http.MethodGet, target, "").Code, target)
	}
	require.Equal(t, http.StatusMethodNotAllowed, request(http.MethodPost, "/", "").Code)
}
