package dev

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
)

// watchPeriod is the interval between checks of the agents.
const watchPeriod = 500 * time.Millisecond

// expiredGrace is how long a running agent may stay expired. A healthy agent re-registers immediately.
const expiredGrace = 1500 * time.Millisecond

// startGrace is how long a new process may take to register.
const startGrace = 10 * time.Second

// watch kills stalled agents and logs unexpected exits until ctx is canceled. SQLite cannot abort another process's
// transaction, so a stalled agent would keep the sink locked indefinitely.
func (f *fleet) watch(ctx context.Context, p *client.Client, logf func(format string, args ...any)) {
	w := watcher{seen: map[string]observation{}}
	reported := map[string]int{}
	for clock.Sleep(ctx, clock.SystemTimers{}, watchPeriod) == nil {
		for _, c := range f.children {
			pid := c.pid()
			if _, exited := c.unexpectedExit(); exited && reported[c.name] != pid {
				reported[c.name] = pid
				logf("%s %s (pid %d) exited unexpectedly: %s; see %s", c.role, c.name, pid, c.exitStatus(), c.log)
			}
		}
		callCtx, cancel := context.WithTimeout(ctx, time.Second)
		nodes, err := p.Nodes(callCtx, nil)
		cancel()
		if err != nil {
			w.forget() // heartbeat ages are unknown without a leader
			continue
		}
		for _, n := range nodes {
			f.killIfStalled(&w, n, logf)
		}
	}
}

func (f *fleet) killIfStalled(w *watcher, n *weirv1.Node, logf func(format string, args ...any)) {
	c := f.byName(n.GetName())
	if c == nil || c.role != roleAgent || !c.running() {
		return
	}
	if c.link != nil && c.link.partitioned.Load() {
		delete(w.seen, c.name) // it is silent for a good reason, and will get as long as a new process to register again
		return
	}
	if why := w.stallReason(n, c.pid(), time.Now()); why != "" && c.kill() {
		logf("agent %s (pid %d) %s: killed to release its SQLite locks; restart it with: %s",
			c.name, c.pid(), why, commandLine(f.program, c))
	}
}

// watcher tracks how long each agent has been expired.
type watcher struct {
	seen map[string]observation
}

type observation struct {
	pid                 int
	first, expiredSince time.Time // first is when this pid was first seen
}

func (w *watcher) forget() { clear(w.seen) }

// stallReason returns why a running agent counts as stalled, or "".
func (w *watcher) stallReason(n *weirv1.Node, pid int, now time.Time) string {
	s := w.seen[n.GetName()]
	if s.pid != pid {
		s = observation{pid: pid, first: now}
	}
	defer func() { w.seen[n.GetName()] = s }()
	if now.Sub(s.first) < startGrace && n.GetStatus() != weirv1.NodeStatus_NODE_STATUS_LIVE {
		return "" // the row still describes the previous process
	}
	lease, heard := time.Duration(n.GetLeaseMs())*time.Millisecond, n.GetLease()
	if silent := time.Duration(heard.GetHeardAgeMs()) * time.Millisecond; heard != nil && silent > lease+lease/4 {
		s.expiredSince = time.Time{}
		return fmt.Sprintf("sent no heartbeat for %s (lease %s)", silent.Round(time.Millisecond), lease)
	}
	if n.GetStatus() != weirv1.NodeStatus_NODE_STATUS_EXPIRED {
		s.expiredSince = time.Time{}
		return ""
	}
	if s.expiredSince.IsZero() {
		s.expiredSince = now
	}
	if now.Sub(s.expiredSince) < expiredGrace {
		return ""
	}
	return fmt.Sprintf("was expired and has not re-registered for %s", now.Sub(s.expiredSince).Round(time.Millisecond))
}

func commandLine(program string, c *child) string {
	words := slices.DeleteFunc(slices.Clone(c.args), func(a string) bool { return a == "--stop-on-stdin-eof" })
	return program + " " + strings.Join(words, " ")
}
