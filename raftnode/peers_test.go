//go:build full

package raftnode_test

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/raftnode"
)

func (l *lines) logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: l})
}

func TestPeers_restart_with_a_changed_list_works_and_warns(t *testing.T) {
	tr := newTrio(t, func(c *raftnode.Config) { c.Timing.Multiplier = 1 })
	tr.leader(t)
	tr.settle(t)
	ports := process.FreeAddresses(t, 3)
	moved := func(raftnode.Config) map[fsm.ServerID]string {
		return map[fsm.ServerID]string{"s1": ports[0], "s2": ports[1], "s3": ports[2]}
	}
	for _, c := range []struct {
		name  string
		peers func(raftnode.Config) map[fsm.ServerID]string
		want  []string
	}{
		{"all servers moved", moved, []string{"--peer changes"}},
		{"wrong addresses", func(old raftnode.Config) map[fsm.ServerID]string {
			peers := moved(old)
			peers[old.ID] = old.RaftBind
			return peers
		}, []string{"--peer changes", "--peer lists differ"}},
		{"other members", func(old raftnode.Config) map[fsm.ServerID]string {
			return map[fsm.ServerID]string{old.ID: old.RaftBind, "s4": ports[0]}
		}, []string{"--peer omits", "not a member"}},
	} {
		for _, s := range tr.servers {
			require.NoError(t, s.node.Close())
		}
		log := &lines{}
		for id, old := range tr.configs {
			cfg := diskConfig(old.DataDir, id, c.peers(old))
			cfg.Logger, cfg.Timing = log.logger(), old.Timing
			tr.servers[id] = run(t, cfg)
		}
		require.Len(t, tr.servers[tr.leader(t)].node.Members(), 3, c.name)
		tr.settle(t)
		for _, want := range c.want {
			require.Contains(t, log.String(), want, c.name)
		}
	}
}

func TestPeers_mismatch_at_first_start_is_rejected_until_corrected(t *testing.T) {
	log := &lines{}
	tr := newTrio(t, func(c *raftnode.Config) {
		c.Timing.Multiplier = 1
		if c.ID == "s3" {
			c.Logger = log.logger()
			c.Peers = slices.DeleteFunc(c.Peers, func(p raftnode.Peer) bool { return p.ID == "s1" })
		}
	})
	eventually(t, func() bool { return strings.Contains(log.String(), "--peer lists differ") })
	require.NoError(t, tr.servers["s3"].stop(t))
	require.Zero(t, tr.servers["s3"].node.AppliedIndex())

	cfg := tr.configs["s3"]
	cfg.Peers = tr.configs["s1"].Peers
	tr.servers["s3"] = run(t, cfg)
	tr.leader(t)
	tr.settle(t)
	require.Len(t, tr.servers["s3"].node.Members(), 3)
}

// helloFields are the cluster (empty), server and directory id of a mock peer.
const helloFields = "\x00\x02s2\x01d"

func TestHandshake_callee_responds_with_the_highest_common_version(t *testing.T) {
	cfg := single(t)
	run(t, cfg)
	extension := func(s string) string { return string([]byte{0, byte(len(s))}) + s }
	for _, c := range []struct{ hello, prefix, suffix string }{
		{"WEIR\x01" + helloFields, "", ""}, // version 1 has no extension, and could not read the response
		{"WEIR\x09" + helloFields + extension(`{"min_version":2,"unknown":[1]}`), "WEIR\x02", "}\x00"},
		{"WEIR\x09" + helloFields + extension(`{"min_version":8}`), "WEIR\x02", "upgrade the older server"},
	} {
		conn, err := net.Dial("tcp", cfg.RaftBind)
		require.NoError(t, err)
		_, err = io.WriteString(conn, c.hello)
		require.NoError(t, err)
		require.NoError(t, conn.(*net.TCPConn).CloseWrite())
		got, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Regexp(t, "(?s)^"+c.prefix+".*"+c.suffix+"$", string(got))
		require.Equal(t, c.prefix == "", len(got) == 0)
		require.NoError(t, conn.Close())
	}
}
