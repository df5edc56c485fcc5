//go:build full

package serve

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
)

// freeAddress returns an unused loopback address.
func freeAddress(t *testing.T) string {
	t.Helper()
	return process.FreeAddresses(t, 1)[0]
}

// patience bounds every wait of the tests that run in real time.
const patience = time.Minute

// stableLeaderMultiplier scales the Raft timeouts of a cluster that runs in real time. The servers share one process, and with the
// default timeouts a short stall of that process would cause an election in the middle of a test.
const stableLeaderMultiplier = 3

func threePeers(t *testing.T) (peers []Peer, grpc []string) {
	t.Helper()
	for i := range 3 {
		p := Peer{ID: fmt.Sprintf("s%d", i+1), RaftAddress: freeAddress(t), GRPCAddress: freeAddress(t)}
		peers, grpc = append(peers, p), append(grpc, p.GRPCAddress)
	}
	return peers, grpc
}

// logOf makes a wal2json log of n inserts into public.t.
func logOf(n int) string {
	var b strings.Builder
	for i := range n {
		lsn := fmt.Sprintf("0/%X", 0x1000+i*0x10)
		fmt.Fprintf(&b, `{"action":"B","xid":%d,"timestamp":"2026-01-01 00:00:00+00","lsn":"%s","nextlsn":"%s"}`+"\n", i, lsn, lsn)
		fmt.Fprintf(&b, `{"action":"I","xid":%d,"timestamp":"2026-01-01 00:00:00+00","lsn":"%s","schema":"public","table":"t",`+
			`"columns":[{"name":"id","type":"integer","value":%d},{"name":"v","type":"text","value":"v%d"}],`+
			`"pk":[{"name":"id","type":"integer"}]}`+"\n", i, lsn, i, i)
		fmt.Fprintf(&b, `{"action":"C","xid":%d,"timestamp":"2026-01-01 00:00:00+00","lsn":"%s","nextlsn":"%s"}`+"\n", i, lsn, lsn)
	}
	return b.String()
}

// Three servers with embedded agents, on real sockets and files, schedule and replicate a changefeed and shut down
// gracefully.
func TestThreeServersWithAgentsReplicateALog(t *testing.T) {
	dir := memoryDir(t)
	peers, grpc := threePeers(t)
	stops, ended := make([]context.CancelFunc, 3), make([]chan error, 3)
	scraped := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
	for i, p := range peers {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		stops[i], ended[i] = stop, make(chan error, 1)
		go func() {
			ended[i] <- Server(ctx, ServerConfig{
				ID: p.ID, DataDir: filepath.Join(dir, p.ID), RaftAddress: p.RaftAddress, GRPCAddress: p.GRPCAddress, Peers: peers,
				MetricsAddress: scraped[i], TimingMultiplier: stableLeaderMultiplier,
				Agent: &AgentConfig{
					Node: "n" + p.ID, DataDir: filepath.Join(dir, "n"+p.ID), Servers: grpc,
					LedgerFile: filepath.Join(dir, p.ID+".ledger"),
				},
			})
		}()
	}
	log, replica := filepath.Join(dir, "log.ndjson"), filepath.Join(dir, "replica.db")
	require.NoError(t, os.WriteFile(log, []byte(logOf(300)), 0o600))

	api, err := client.New(client.Config{Addresses: grpc, By: "test"})
	require.NoError(t, err)
	defer api.Close()
	call, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err = api.CreateChangefeed(call, &weirv1.CreateChangefeedRequest{
		Name: "f", Source: "wal2json:" + log, Sink: "sqlite:" + replica, SinkFenced: true,
		Tables: []*weirv1.TableSpec{{Schema: "public", Name: "t"}},
	})
	require.NoError(t, err)
	// Each poll takes CPU time from the cluster, so polls are rare.
	require.Eventually(t, func() bool { return countRows(t, replica) == 300 }, patience, 500*time.Millisecond)

	var figures map[string]float64
	require.Eventually(t, func() bool { // the leader learns of an open gate from the next heartbeat
		figures = make(map[string]float64)
		for _, address := range scraped {
			for name, v := range scrape(t, address) {
				figures[name] += v
			}
		}
		return figures["weir_leader_node_gate_open"] > 0
	}, patience, 500*time.Millisecond)
	require.InDelta(t, 1, figures["weir_server_leading"], 0, "one leads")
	require.Positive(t, figures["weir_node_gate_open"], "at least the one that has written")
	require.Positive(t, figures["weir_leader_node_gate_open"], "as the leader sees it")
	require.InDelta(t, 300, figures["weir_node_rows_written_total"], 0)
	require.Positive(t, figures["weir_node_write_slack_min_seconds"])
	require.Positive(t, figures["process_resident_memory_bytes"])

	stops[0]()
	require.NoError(t, <-ended[0], "a graceful shutdown deregisters and transfers leadership")
	stops[1]()
	stops[2]()
	for _, e := range ended[1:] {
		if err := <-e; err != nil { // no quorum is left to deregister with
			require.ErrorContains(t, err, "send goodbye")
		}
	}
	for _, p := range peers {
		require.FileExists(t, filepath.Join(dir, p.ID+".ledger"))
	}
}

func countRows(t *testing.T, path string) int {
	t.Helper()
	if _, err := os.Stat(path); err != nil {
		return 0
	}
	db, err := sql.Open("sqlite", "file:"+path+"?mode=ro")
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	n := 0
	if err := db.QueryRow("select count(*) from t").Scan(&n); err != nil {
		return 0
	}
	return n
}

func TestBadSettingsAreRejectedInOneSentence(t *testing.T) {
	dir := t.TempDir()
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, taken.Close()) }()
	peers, _ := threePeers(t)
	good := func() ServerConfig {
		return ServerConfig{
			ID: "s1", DataDir: filepath.Join(dir, "s1"), RaftAddress: peers[0].RaftAddress, GRPCAddress: peers[0].GRPCAddress,
			Peers: peers,
		}
	}
	for name, tc := range map[string]struct {
		spoil func(*ServerConfig)
		want  string
	}{
		"gRPC port taken":      {func(c *ServerConfig) { c.GRPCAddress = taken.Addr().String() }, "stop what uses the port"},
		"gRPC beyond loopback": {func(c *ServerConfig) { c.GRPCAddress = "0.0.0.0:7000" }, "only loopback addresses are allowed"},
		"Raft port taken": {
			func(c *ServerConfig) {
				c.RaftAddress = taken.Addr().String()
				c.Peers = withRaft(peers, c.RaftAddress)
			}, taken.Addr().String(),
		},
		"Raft beyond loopback": {func(c *ServerConfig) { c.RaftAddress = "10.0.0.1:7000" }, "only loopback addresses are allowed"},
		"metrics beyond loopback": {
			func(c *ServerConfig) { c.MetricsAddress = "0.0.0.0:9000" }, "the metrics address is 0.0.0.0:9000: only loopback",
		},
		"too little of the log":  {func(c *ServerConfig) { c.TrailingLogs = 10 }, "keep at least 64"},
		"unknown profile":        {func(c *ServerConfig) { c.Profile = "turbo" }, "use normal"},
		"not among its peers":    {func(c *ServerConfig) { c.ID = "s9" }, "s9 is not among the peers"},
		"address without a port": {func(c *ServerConfig) { c.GRPCAddress = "localhost" }, "must be host:port"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := good()
			tc.spoil(&cfg)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			err := Server(ctx, cfg)
			require.ErrorContains(t, err, tc.want)
			require.NotContains(t, err.Error(), "\n")
		})
	}
}

func withRaft(peers []Peer, address string) []Peer {
	changed := append([]Peer(nil), peers...)
	changed[0].RaftAddress = address
	return changed
}

// scrape reads a process's metrics, summed over labels.
func scrape(t *testing.T, address string) map[string]float64 {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { require.NoError(t, resp.Body.Close()) }()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	out := make(map[string]float64)
	for _, m := range regexp.MustCompile(`(?m)^([a-z_]+)(?:\{.*\})? ([0-9.e+-]+)$`).FindAllStringSubmatch(string(text), -1) {
		v, err := strconv.ParseFloat(m[2], 64)
		require.NoError(t, err)
		out[m[1]] += v
	}
	return out
}
