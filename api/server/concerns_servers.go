package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	reasonServerUnreachable = "SERVER_UNREACHABLE"
	reasonServerLagging     = "SERVER_LAGGING"
	reasonDiskSlow          = "SERVER_DISK_SLOW"
	reasonOutOfFiles        = "SERVER_OUT_OF_FILES"
	reasonDataRepaired      = "SERVER_DATA_REPAIRED"
)

// restartMS is how long a server may be away before that needs a person, while the others have a leader. It allows for a planned restart
// of its machine, or for a pod that moves with its volume.
const restartMS = 120_000

// dialPrefix matches the part of a connection error that repeats the address.
var dialPrefix = regexp.MustCompile(`dial tcp \S+: (connect: )?`)

func (c *concernList) checkServers(ctx context.Context) {
	s := c.server
	members := s.members(c.view)
	s.eachMember(ctx, members, s.probeStatus)
	// The timeout of a probe is so short that a busy server can miss one.
	s.eachMember(ctx, slices.DeleteFunc(slices.Clone(members), (*weirv1.Member).GetReachable), s.probeStatus)
	c.checkLeader(members)
	c.checkClocks()
	for _, m := range members {
		explained := c.checkDirectory(m) || c.checkState(fsm.ServerID(m.GetId())) || c.checkAPI(m)
		if !explained {
			c.checkMember(m)
		}
	}
}

// checkLeader lists a concern if this server has no leader. The other servers tell whether that is true of the whole cluster.
func (c *concernList) checkLeader(members []*weirv1.Member) {
	if c.hasLeader() {
		return
	}
	self := string(c.server.config.ID)
	x := &weirv1.Concern{
		Severity: actionRequired, Reason: outcome.ReasonServerFenced, Subject: "server " + self, Server: self,
		Summary: "The cluster has no leader, so work has stopped, except in failsafe mode.", Command: "weir cluster status --stale",
		SinceUnixMs: c.server.lastContactMS.Load(),
	}
	voters := slices.DeleteFunc(slices.Clone(members), func(m *weirv1.Member) bool { return !m.GetVoter() })
	var missing []string
	for _, m := range voters {
		if !m.GetReachable() {
			missing = append(missing, m.GetId())
		}
	}
	led := slices.IndexFunc(members, func(m *weirv1.Member) bool { return m.GetInContact() && m.GetId() != self })
	switch reached, majority := len(voters)-len(missing), len(voters)/2+1; {
	case c.server.replica.Restoring():
		x.Summary = "The cluster is completing its restore, and serves no request yet."
		x.Cause = fmt.Sprintf("Server %s waits %d s for the next minute, which becomes the new generation of tokens.", self, 60-c.nowMS/1000%60)
		x.NextStep = fmt.Sprintf("Wait. Work resumes %d s after that, when every lease from before the restore has ended.", fsm.HoldMS/1000)
	case led >= 0:
		x.Summary = "Server " + self + " is cut off from the leader, so what it shows may be out of date."
		x.Cause = "Server " + members[led].GetId() + " still has a leader."
		x.NextStep = "Use that server, and check the network between the servers' Raft ports."
	case len(voters) == 0:
		x.Summary = "Server " + self + " has no data, and waits to join a cluster."
		x.Cause = "No leader has accepted it yet."
		x.NextStep = "Check its --join addresses, and that its volume is mounted. If a majority of the servers has lost its data, " +
			"recover the cluster with weir server restore."
	case reached < majority:
		x.Cause = fmt.Sprintf("Server %s reaches %d of %d servers, and a quorum needs %d.", self, reached, len(voters), majority)
		x.NextStep = "Start " + strings.Join(missing, " and ") + " again, with the same data directories; work then continues by itself. " +
			"If they are running, only this server is cut off, so check its network."
	default:
		x.Cause = "Enough servers are running, but they have not elected one."
		x.NextStep = "If this lasts more than a few seconds, check the servers' disks, and the network between their Raft ports."
	}
	c.add(x)
}

func (c *concernList) checkMember(m *weirv1.Member) {
	x := &weirv1.Concern{Severity: warning, Subject: "server " + m.GetId(), Server: m.GetId(), Command: "weir cluster status"}
	var predicate string
	switch disk := m.GetDisk(); {
	case !m.GetReachable():
		x.Reason = reasonServerUnreachable
		if sinceMS, open := c.server.history.ConcernSince(x.GetReason(), x.GetSubject()); !c.hasLeader() || open && c.nowMS-sinceMS >= restartMS {
			x.Severity = actionRequired
		}
		x.Cause = advice.Sentence(dialPrefix.ReplaceAllString(m.GetError(), ""))
		predicate, x.NextStep = c.server.explainUnreachable(fsm.ServerID(m.GetId()))
	case disk.GetState() == weirv1.DiskState_DISK_STATE_LOW || disk.GetState() == weirv1.DiskState_DISK_STATE_FULL:
		x.Severity, x.Reason, predicate = actionRequired, outcome.ReasonDiskSpaceLow, "is running out of disk space"
		x.Cause = fmt.Sprintf("It has %d MiB free, and needs %d MiB.", disk.GetFreeBytes()>>20, disk.GetRequiredBytes()>>20)
		x.NextStep = "Free space on the file system of its data directory."
		if disk.GetFreeBytes() == 0 {
			x.NextStep = "Free space or inodes on the file system of its data directory; df and df -i show which it lacks."
		}
	case disk.GetRepairs() > 0:
		x.Reason, predicate = reasonDataRepaired, "had damaged data, and has repaired it"
		x.Cause = "Its disk or memory may be failing. Its log names the damaged file or entry."
		x.NextStep = "Check that machine's disk and memory. Then restart the server, which clears this warning."
	case disk.GetState() == weirv1.DiskState_DISK_STATE_SLOW:
		x.Reason, predicate = reasonDiskSlow, "has a slow disk"
		x.Cause = "A write in the last minute took long enough to risk an election, or a snapshot is stuck."
		x.NextStep = "If this persists, give the data directory a disk of its own."
	case m.GetLagging():
		x.Reason, predicate = reasonServerLagging, fmt.Sprintf("is %d log entries behind the leader", m.GetEntriesBehind())
		x.NextStep = "If it does not catch up, check its disk and network."
	default:
		return
	}
	if !c.hasLeader() {
		x.Command += " --stale"
	}
	x.Summary = "Server " + m.GetId() + " " + predicate + "."
	c.add(x)
}

// explainUnreachable advises a restart only if nothing shows that the member is running.
func (s *Server) explainUnreachable(id fsm.ServerID) (predicate, nextStep string) {
	switch self := string(s.config.ID); {
	case s.links.BadCertificate(id):
		return "is running, but its TLS handshakes with server " + self + " fail",
			"Check the clocks (NTP) of both machines. If they are right, check the certificate that the cause names."
	case s.links.OneWay(id, clock.Wall()):
		return "is running and calls server " + self + ", but cannot be reached at its own address", checkAddressStep
	default: // a server that has restarted at a stale address may have no state yet, and so knows no peer to call
		return "does not respond", "Start the server again if it is down; otherwise check its address in DNS, and the firewall. " +
			"If it exits, its last log line says why; if its data is lost, replace it."
	}
}

// watchedListener notes when connections cannot be accepted for lack of file descriptors. gRPC only retries, and the nodes that are
// connected already keep working, so nothing else would show it.
type watchedListener struct {
	net.Listener

	server *Server
}

func (l watchedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		l.server.outOfFilesMS.Store(l.server.config.Wall())
	}
	return conn, err
}

func (c *concernList) checkFileLimit() {
	const memoryMS = 60_000
	if atMS := c.server.outOfFilesMS.Load(); atMS == 0 || c.nowMS-atMS > memoryMS {
		return
	}
	self := string(c.server.config.ID)
	c.add(&weirv1.Concern{
		Severity: actionRequired, Reason: reasonOutOfFiles, Subject: "server " + self, Server: self,
		Summary:  "Server " + self + " cannot accept connections, so new nodes cannot join.",
		Cause:    "It has run out of file descriptors within the last minute.",
		NextStep: "Raise its limit of open files (LimitNOFILE or ulimit -n) above the number of nodes and clients, and restart it.",
	})
}
