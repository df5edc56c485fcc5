//go:build full

package hotpath

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardstest"
)

func BenchmarkHTTP(b *testing.B) {
	ok := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	bare := httptest.NewServer(ok)
	defer bare.Close()
	reverse := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: bare.Listener.Addr().String()})
	reverse.Transport = &http.Transport{MaxIdleConnsPerHost: 64}
	proxy := httptest.NewServer(reverse)
	defer proxy.Close()

	cluster := shardstest.New(b)
	owner := post(serve(b, cluster, ok))
	require.NoError(b, owner(0)) // it has the only shard before its peer starts
	peer := post(serve(b, cluster, ok))
	for _, clients := range []int{1, manyClients} {
		compare(b, "HTTP", clients, post(bare), variant{"at the owner, against a bare handler", owner})
		compare(b, "HTTP", clients, post(proxy), variant{"forwarded, against httputil.ReverseProxy", peer})
	}
}

func serve(b *testing.B, cluster *shardstest.Cluster, handler http.Handler) *httptest.Server {
	server := httptest.NewUnstartedServer(nil)
	svc, err := service.New(service.Config[int]{
		Worker:  worker(cluster, shards.Config{Group: "web", Count: 1, Address: server.Listener.Addr().String()}),
		Load:    func(context.Context, shards.Assignment) (int, error) { return 0, nil },
		CatchUp: service.NoCatchUp[int],
	})
	require.NoError(b, err)
	server.Config.Handler = svc.HTTP(func(*http.Request) string { return "key" }, handler)
	server.Start()
	b.Cleanup(svc.Close)
	b.Cleanup(server.Close)
	config, handle := svc.Worker()
	background(b, config, handle)
	return server
}

func post(server *httptest.Server) operation {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	return func(int) error {
		response, err := client.Post(server.URL, "text/plain", nil)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		if string(body) != "ok" {
			err = fmt.Errorf("unexpected response %q", body)
		}
		return errors.Join(err, response.Body.Close())
	}
}
