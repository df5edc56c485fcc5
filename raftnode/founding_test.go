//go:build full

package raftnode_test

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/raftnode"
)

func fastTiming(c *raftnode.Config) { c.Timing.Multiplier = 1 }

func requireLostDirectory(t *testing.T, s *server) {
	t.Helper()
	select {
	case err := <-s.result:
		var fault *raftnode.FaultError
		require.ErrorAs(t, err, &fault)
		require.Equal(t, 75, fault.ExitCode())
		require.ErrorContains(t, err, raftnode.ReasonDirectoryLost)
	case <-time.After(20 * time.Second):
		require.FailNow(t, "the emptied server does not exit")
	}
}

// stoppedTrio returns the stopped servers of a cluster in which every server knows the others' directories, and the cluster's id.
func stoppedTrio(t *testing.T) (*trio, string) {
	tr := newTrio(t, nil)
	leader := tr.servers[tr.leader(t)].node
	cluster := leader.Cluster()
	for _, s := range tr.servers { // these followers have no API through which to announce themselves
		self := s.node.JoinRequest()
		announce := &fsm.AnnounceServer{Server: self.Server, Address: self.Address, HighestLevel: self.HighestLevel}
		require.NoError(t, raftnode.Outcome(leader.Propose(t.Context(), fsm.Proposal{Command: announce})))
	}
	for _, s := range tr.servers {
		eventually(t, func() bool { // it is rejected until the leader has raised the feature level
			return raftnode.Outcome(leader.Propose(t.Context(), fsm.Proposal{Command: s.node.JoinRequest()})) == nil
		})
	}
	for id := range tr.servers {
		eventually(t, func() bool { // two followers learn each other's directories from the log
			identity, err := os.ReadFile(filepath.Join(tr.configs[id].DataDir, "identity.json"))
			return err == nil && len(regexp.MustCompile(`"s\d": `).FindAll(identity, -1)) == 2
		})
	}
	for id, s := range tr.servers {
		require.NoError(t, s.node.Close(), id)
	}
	for id, cfg := range tr.configs {
		fastTiming(&cfg)
		tr.configs[id] = cfg
	}
	return tr, cluster
}

// slowProxy forwards connections to a server after a delay, which is longer than an election among the other servers.
func slowProxy(t *testing.T, listen, to string, delay time.Duration) {
	l, err := net.Listen("tcp", listen)
	require.NoError(t, err)
	var routines sync.WaitGroup
	t.Cleanup(func() {
		require.NoError(t, l.Close())
		routines.Wait()
	})
	relay := func(dst, src net.Conn) {
		_, _ = io.Copy(dst, src)
		_ = dst.Close()
	}
	routines.Go(func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			routines.Go(func() {
				time.Sleep(delay)
				out, err := net.Dial("tcp", to)
				if err != nil {
					_ = in.Close()
					return
				}
				routines.Go(func() { relay(in, out) })
				relay(out, in)
			})
		}
	})
}

func TestFounding_an_emptied_majority_exits_although_the_survivor_answers_slowly(t *testing.T) {
	tr, _ := stoppedTrio(t)
	cfg := tr.configs["s3"]
	cfg.RaftAdvertise, cfg.RaftBind = cfg.RaftBind, process.FreeAddresses(t, 1)[0]
	slowProxy(t, cfg.RaftAdvertise, cfg.RaftBind, 600*time.Millisecond)
	survivor := run(t, cfg)
	var emptied []*server
	for _, id := range []fsm.ServerID{"s1", "s2"} {
		require.NoError(t, os.RemoveAll(tr.configs[id].DataDir))
		emptied = append(emptied, run(t, tr.configs[id]))
	}
	for _, s := range emptied {
		requireLostDirectory(t, s)
		require.Empty(t, s.node.Cluster())
		require.Zero(t, s.node.AppliedIndex())
	}
	reason, _ := survivor.node.DirectoryConflict("s1")
	require.Equal(t, raftnode.ReasonDirectoryLost, reason)
	require.NoError(t, survivor.stop(t))
}

// runUntilWaiting starts a server, and returns once it has logged that it waits for its peers.
func runUntilWaiting(t *testing.T, cfg raftnode.Config) *server {
	log := &lines{}
	cfg.Logger = log.logger()
	s := run(t, cfg)
	eventually(t, func() bool { return strings.Contains(log.String(), "not founding a cluster until") })
	return s
}

func TestFounding_an_emptied_majority_waits_for_a_survivor_that_is_down(t *testing.T) {
	tr, _ := stoppedTrio(t)
	var emptied []*server
	for _, id := range []fsm.ServerID{"s1", "s2"} {
		require.NoError(t, os.RemoveAll(tr.configs[id].DataDir))
		emptied = append(emptied, runUntilWaiting(t, tr.configs[id]))
	}
	require.Never(t, func() bool { return emptied[0].node.Cluster() != "" }, 2*time.Second, 50*time.Millisecond)
	survivor := run(t, tr.configs["s3"])
	for _, s := range emptied {
		requireLostDirectory(t, s)
		require.Zero(t, s.node.AppliedIndex())
	}
	require.NoError(t, survivor.stop(t))
}

// Two servers run a second cluster, as an older release could found it. When the survivor returns, neither side may exit.
func TestFounding_a_survivor_that_returns_late_is_named_and_keeps_running(t *testing.T) {
	tr, original := stoppedTrio(t)
	for id, cfg := range tr.configs {
		cfg.DataDir = t.TempDir()
		tr.servers[id] = run(t, cfg)
	}
	tr.leader(t)
	tr.settle(t)
	require.NoError(t, tr.servers["s3"].stop(t))
	delete(tr.servers, "s3")
	leader := tr.servers[tr.leader(t)]
	survivor := run(t, tr.configs["s3"])
	eventually(t, func() bool {
		reason, detail := leader.node.DirectoryConflict("s3")
		return reason == raftnode.ReasonOtherCluster && strings.Contains(detail, original)
	})
	require.NoError(t, survivor.stop(t))
	require.NoError(t, leader.stop(t))
}

func TestFounding_waits_for_the_last_server(t *testing.T) {
	ports := process.FreeAddresses(t, 3)
	addresses := map[fsm.ServerID]string{"s1": ports[0], "s2": ports[1], "s3": ports[2]}
	tr := &trio{servers: map[fsm.ServerID]*server{}}
	for _, id := range []fsm.ServerID{"s2", "s1", "s3"} {
		cfg := diskConfig(t.TempDir(), id, addresses)
		fastTiming(&cfg)
		if id == "s3" {
			require.Zero(t, tr.servers["s1"].node.AppliedIndex())
			tr.servers[id] = run(t, cfg)
		} else {
			tr.servers[id] = runUntilWaiting(t, cfg)
		}
	}
	tr.leader(t)
	tr.settle(t)
	require.NotZero(t, tr.servers["s3"].node.AppliedIndex())
}

func TestRemovedServerLosesItsOpenRaftConnection(t *testing.T) {
	cfg := single(t)
	s := run(t, cfg)
	eventually(t, func() bool {
		view, _, _ := s.node.Local()
		return view.Meta().Level == fsm.HighestLevel
	})
	handshake := func() net.Conn {
		conn, err := net.Dial("tcp", cfg.RaftBind)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		require.NoError(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
		_, err = io.WriteString(conn, "WEIR\x02"+helloFields+"\x00\x02{}")
		require.NoError(t, err)
		return conn
	}
	open := handshake()
	response := make([]byte, 256)
	n, err := open.Read(response)
	require.NoError(t, err)
	require.Zero(t, response[n-1], "the handshake is accepted")

	for _, command := range []fsm.Command{
		&fsm.AnnounceServer{Server: "s2", HighestLevel: fsm.HighestLevel}, &fsm.RemoveServer{Server: "s2", Done: true},
	} {
		require.NoError(t, raftnode.Outcome(s.node.Propose(t.Context(), fsm.Proposal{Command: command})))
	}
	_, err = open.Read(response)
	require.ErrorIs(t, err, io.EOF)
	rejection, err := io.ReadAll(handshake())
	require.NoError(t, err)
	require.Contains(t, string(rejection), "SERVER_REMOVED")

	view, _, _ := s.node.Local()
	restore := raftnode.RestoreConfig{ID: "s2", DataDir: t.TempDir(), State: view}
	require.ErrorContains(t, restore.Validate(), "choose another --id")
}
