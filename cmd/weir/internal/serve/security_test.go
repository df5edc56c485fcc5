//go:build full

package serve

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

// scrapeTLS scrapes with an ordinary TLS client, as Prometheus does.
func scrapeTLS(t *testing.T, address, name, ca string, files identity.Files) (string, error) {
	bundle, err := os.ReadFile(ca)
	require.NoError(t, err)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	config := &tls.Config{ServerName: name, RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AppendCertsFromPEM(bundle)
	resp, err := (&http.Client{
		Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true},
	}).Get("https://" + address + "/metrics")
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// TestCARotation replaces the CA of three running servers, an agent and a client, while the client writes to the log.
func TestCARotation(t *testing.T) {
	dir, oldCA, newCA := memoryDir(t), identitytest.New(t), identitytest.New(t)
	oldReader, newReader := oldCA.Files("x.reader", time.Hour), newCA.Files("x.reader", time.Hour)
	peers, addresses := threePeers(t)
	ids := []identity.Identity{{Name: "ann", Role: identity.Operator}, {Name: "n1", Role: identity.Agent}}
	for _, p := range peers {
		ids = append(ids, identity.Identity{Name: p.ID, Role: identity.Server})
	}
	require.NoError(t, oldCA.Issue(dir, time.Now(), time.Hour, false, ids...))
	metrics := map[identity.Identity]string{}
	for _, id := range ids[1:] {
		metrics[id] = freeAddress(t)
	}
	run := func(process func(context.Context) error) {
		ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
		var done sync.WaitGroup
		done.Go(func() { assert.NoError(t, process(ctx)) })
		t.Cleanup(func() {
			stop()
			done.Wait()
		})
	}
	for i, p := range peers {
		run(func(ctx context.Context) error {
			return Server(ctx, ServerConfig{
				ID: p.ID, DataDir: filepath.Join(dir, p.ID), RaftAddress: p.RaftAddress, GRPCAddress: p.GRPCAddress, Peers: peers,
				TLS: ids[i+2].FilesIn(dir), MetricsAddress: metrics[ids[i+2]], TimingMultiplier: stableLeaderMultiplier,
			})
		})
	}
	run(func(ctx context.Context) error {
		return Agent(ctx, AgentConfig{
			Node: "n1", DataDir: filepath.Join(dir, "n1"), Servers: addresses, TLS: ids[1].FilesIn(dir),
			MetricsAddress: metrics[ids[1]],
		})
	})
	api, err := client.New(client.Config{Addresses: addresses, TLS: client.TLSFiles(ids[0].FilesIn(dir))})
	require.NoError(t, err)
	defer api.Close()
	require.Eventually(t, func() bool {
		_, err := api.Node(t.Context(), "n1", nil)
		return err == nil
	}, patience, 250*time.Millisecond)
	state := func() string {
		status, err := api.Status(t.Context(), false, nil)
		require.NoError(t, err)
		node, err := api.Node(t.Context(), "n1", nil)
		require.NoError(t, err)
		return fmt.Sprintf("term %d, incarnation %d", status.GetTerm(), node.GetIncarnation())
	}
	before, commands := state(), 0

	// await sends commands until every process accepts, or rejects, a scraper that trusts only ca.
	await := func(ca string, scraper identity.Files, accepted bool) {
		deadline := time.Now().Add(patience)
		for id, address := range metrics {
			for done := false; !done; time.Sleep(20 * time.Millisecond) {
				body, err := scrapeTLS(t, address, id.String(), ca, scraper)
				require.True(t, time.Now().Before(deadline), "%s did not reload: %v", id, err)
				done = (err == nil) == accepted
				if err == nil {
					require.Contains(t, body, "weir_tls_certificate_expiry_timestamp_seconds")
				}
				_, err = api.StartDrain(t.Context(), "n1")
				require.NoError(t, err)
				_, err = api.ClearDrain(t.Context(), "n1")
				require.NoError(t, err)
				commands += 2
			}
		}
	}
	trust := func(cas ...string) {
		_, err := identity.WriteBundle(filepath.Join(dir, identity.CACert), cas...)
		require.NoError(t, err)
	}
	trust(oldReader.CA, newReader.CA)
	await(oldReader.CA, newReader, true)
	require.NoError(t, newCA.Issue(dir, time.Now(), time.Hour, true, ids...))
	await(newReader.CA, oldReader, true)
	trust(newReader.CA)
	await(newReader.CA, oldReader, false)
	await(newReader.CA, newReader, true)
	t.Logf("%d commands succeeded; before: %s; after: %s", commands, before, state())
}

func TestBadCertificatesPreventStartup(t *testing.T) {
	ca := identitytest.New(t)
	peers, addresses := threePeers(t)
	data := filepath.Join(t.TempDir(), "data")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	server := func(certificate string, agent *AgentConfig) error {
		return Server(ctx, ServerConfig{
			ID: "s1", DataDir: data, RaftAddress: peers[0].RaftAddress, GRPCAddress: addresses[0], Peers: peers,
			TLS: ca.Files(certificate, time.Hour), Agent: agent,
		})
	}
	agent := func(certificate string) error {
		return Agent(ctx,
			AgentConfig{Node: "n1", DataDir: data, Servers: addresses, TLS: ca.Files(certificate, time.Hour)})
	}
	require.Regexp(t, "WRONG_NAME.*s2.server.crt.*weir tls issue server s1", server("s2.server", nil))
	require.Regexp(t, "WRONG_ROLE.*s1.agent.crt.*weir tls issue server s1", server("s1.agent", nil))
	require.Regexp(t, "WRONG_NAME.*omit --node", server("s1.server", &AgentConfig{Node: "n1"}))
	require.Regexp(t, "WRONG_NAME.*n2.agent.crt.*weir tls issue agent n1", agent("n2.agent"))
	require.Regexp(t, "WRONG_ROLE.*n1.reader.crt.*weir tls issue agent n1", agent("n1.reader"))
	peers[0].GRPCAddress = "[::]:7401"
	require.ErrorContains(t, server("s1.server", nil), "cannot dial")
	require.NoDirExists(t, data)
}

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

func TestAnAgentServesNoMetricsOrProfilesToARevokedName(t *testing.T) {
	ca, dir, metrics := identitytest.New(t), memoryDir(t), freeAddress(t)
	peers, addresses := threePeers(t)
	start := func(process func(context.Context) error) (stop func()) {
		ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
		var done sync.WaitGroup
		done.Go(func() { _ = process(ctx) })
		stop = func() {
			cancel()
			done.Wait()
		}
		t.Cleanup(stop)
		return stop
	}
	server := ServerConfig{
		ID: "s1", DataDir: filepath.Join(dir, "s1"), RaftAddress: peers[0].RaftAddress, GRPCAddress: addresses[0], Peers: peers[:1],
		TLS: ca.Files("s1.server", time.Hour),
	}
	agent := AgentConfig{
		Node: "n1", DataDir: filepath.Join(dir, "n1"), Servers: addresses[:1], TLS: ca.Files("n1.agent", time.Hour),
		MetricsAddress: metrics, StopTimeout: time.Second,
	}
	stopServer := start(func(ctx context.Context) error { return Server(ctx, server) })
	start(func(ctx context.Context) error { return Agent(ctx, agent) })
	api, err := client.New(client.Config{Addresses: addresses[:1], TLS: client.TLSFiles(ca.Files("ann.operator", time.Hour))})
	require.NoError(t, err)
	defer api.Close()
	require.Eventually(t, func() bool {
		_, err := api.Node(t.Context(), "n1", nil)
		if err == nil { // it is rejected until the leader has raised the feature level
			_, err = weirv1.NewRevocationsClient(api).Revoke(t.Context(), &weirv1.RevokeRequest{Name: "bob"})
		}
		return err == nil
	}, patience, 50*time.Millisecond)

	expect := func(caller, path string, status int) {
		web := http.Client{Transport: &http.Transport{TLSClientConfig: ca.Store(caller).MetricsClient(), DisableKeepAlives: true}}
		response, err := web.Get("https://" + metrics + path)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, status, response.StatusCode, "%s: %s", caller, path)
	}
	expect("bob.operator", "/debug/pprof/goroutine", http.StatusForbidden)
	expect("ann.operator", "/debug/pprof/goroutine", http.StatusOK)
	stopServer()
	expect("bob.reader", "/metrics", http.StatusForbidden)
	expect("ann.reader", "/metrics", http.StatusOK)
}
