package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/cmd/weir/internal/spawn"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
)

// stopLimit bounds a child's graceful shutdown before it is killed.
const stopLimit = 8 * time.Second

// fleet is the set of child processes.
type fleet struct {
	dir      string
	program  string
	spawner  *spawn.Thread
	state    State
	children []*child
	claim    io.Closer // of the port block

	mu sync.Mutex // guards the state's file
}

// newFleet prepares the children; none is started.
func newFleet(ctx context.Context, cfg *Config, dir string) (*fleet, error) {
	if cfg.Demo == shardsDemo {
		if err := checkShardDemo(dir); err != nil {
			return nil, err
		}
	}
	program := cfg.Program
	if program == "" {
		own, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("find the executable: %w", err)
		}
		program = own
	}
	f := &fleet{dir: dir, program: program, state: State{PID: os.Getpid()}}
	if err := f.addresses(ctx, cfg); err != nil {
		return nil, err
	}
	var peers []string
	for i := range cfg.Servers {
		peers = append(peers, fmt.Sprintf("%s=%s=%s", serverName(i), f.state.Raft[i], f.state.Servers[i]))
	}
	for i := range cfg.Servers {
		f.add(roleServer, serverName(i), "grpc "+f.state.Servers[i]+", raft "+f.state.Raft[i]+", http "+f.state.HTTP[i],
			"--id", serverName(i), "--data", filepath.Join(dir, serverName(i)), "--peer", strings.Join(peers, ","), "--profile", cfg.Profile,
			"--http", f.state.HTTP[i], "--plaintext")
	}
	for i := range cfg.Agents {
		if cfg.Demo == shardsDemo {
			f.addWorker("w" + strconv.Itoa(i+1))
			continue
		}
		name := agentName(i)
		f.add(roleAgent, name, "",
			"--node", name, "--data", filepath.Join(dir, name), "--servers", strings.Join(f.state.Servers, ","), "--profile", cfg.Profile,
			"--ledger", ledgerPath(dir, name), "--stop-timeout", (stopLimit / 2).String())
		if cfg.Demo != "" {
			if err := f.byName(name).connectThroughLink(ctx, f.state.Servers); err != nil {
				f.releasePorts()
				return nil, err
			}
		}
	}
	f.spawner = spawn.New()
	return f, nil
}

func serverName(i int) string { return "s" + strconv.Itoa(i+1) }
func agentName(i int) string  { return "n" + strconv.Itoa(i+1) }

// ledgerPath returns the file in which an agent records lease transitions and sink calls.
func ledgerPath(dir, agent string) string { return filepath.Join(dir, agent+".ledger.ndjson") }

// addresses picks free ports, but reuses the directory's previous gRPC and Raft addresses, which the servers have persisted.
func (f *fleet) addresses(ctx context.Context, cfg *Config) error {
	first := cfg.FirstPort
	before, err := ReadState(f.dir)
	switch _, statErr := os.Stat(filepath.Join(f.dir, StateFile)); {
	case err == nil && len(before.Servers) != cfg.Servers:
		return advice.Errorf("directory %s was used with %d servers", f.dir, len(before.Servers)).
			Next("pass --servers %d, or use another directory", len(before.Servers))
	case err == nil:
		previous, _ := netip.ParseAddrPort(before.Servers[0]) // if it is invalid, the server reports that
		first = int(previous.Port())
	case statErr == nil:
		return fmt.Errorf("directory %s: %w", f.dir, err)
	}
	block, err := choosePorts(ctx, first, cfg.Servers)
	if err != nil {
		return err
	}
	f.claim, f.state.Servers, f.state.Raft, f.state.HTTP = block.claim, block.grpc, block.raft, block.http
	if before.Servers != nil {
		f.state.Servers, f.state.Raft = before.Servers, before.Raft
	}
	return nil
}

func (f *fleet) consoleURL() string { return "http://" + f.state.HTTP[0] + "/" }

func (f *fleet) add(r role, name, addresses string, args ...string) {
	f.children = append(f.children, &child{
		role: r, name: name, addresses: addresses, log: filepath.Join(f.dir, name+".log"),
		args: append([]string{string(r), "--stop-on-stdin-eof"}, args...),
	})
}

func (f *fleet) addWorker(name string) {
	f.children = append(f.children, &child{
		role: roleWorker, name: name, log: filepath.Join(f.dir, name+".log"),
		args: append([]string{"demo-worker", f.dir, name}, f.state.Servers...),
	})
}

// byName finds a child; nil if there is none.
func (f *fleet) byName(name string) *child {
	for _, c := range f.children {
		if c.name == name {
			return c
		}
	}
	return nil
}

// start starts a child and records it in the state file.
func (f *fleet) start(c *child) error {
	if err := c.start(f.spawner, f.program); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Processes = nil
	for _, c := range f.children {
		f.state.Processes = append(f.state.Processes, ProcessState{Name: c.name, Role: string(c.role), PID: c.pid(), Log: c.log})
	}
	return f.state.write(f.dir)
}

// startAll starts every child.
func (f *fleet) startAll() error {
	for _, c := range f.children {
		if err := f.start(c); err != nil {
			return err
		}
	}
	return nil
}

// stop stops all children, servers last because the others need a server to deregister. Closing force kills them immediately. It
// returns the names of those that timed out.
func (f *fleet) stop(force <-chan struct{}) []string {
	var late []string
	for _, r := range []role{roleWorker, roleAgent, roleServer} {
		var wg sync.WaitGroup
		results := make(chan string, len(f.children))
		for _, c := range f.children {
			if c.role != r {
				continue
			}
			wg.Go(func() {
				if !c.stop(stopLimit) {
					results <- c.name
				}
			})
		}
		done := make(chan struct{})
		go func() {
			wg.Wait()
			close(done)
		}()
		select {
		case <-done:
		case <-force:
			for _, c := range f.children {
				c.kill()
			}
			<-done
		}
		close(results)
		for name := range results {
			late = append(late, name)
		}
	}
	f.spawner.Close()
	f.releasePorts()
	return late
}

func (f *fleet) releasePorts() {
	_ = f.claim.Close() // nothing was written to it
	for _, c := range f.children {
		if c.link != nil {
			c.link.close()
		}
	}
}

// table prints the child processes.
func (f *fleet) table(out *screen) {
	g := show.NewGrid("ROLE", "NAME", "PID", "ADDRESSES", "LOG")
	for _, c := range f.children {
		g.Add(string(c.role), c.name, strconv.Itoa(c.pid()), c.addresses, c.log)
	}
	out.grid(g, "nothing was started")
}

// logTail returns the last lines of a child's log.
func (c *child) logTail() string {
	raw, err := os.ReadFile(c.log)
	if err != nil {
		return ""
	}
	lines := bytes.Split(bytes.TrimSpace(raw), []byte("\n"))
	return string(bytes.Join(lines[max(0, len(lines)-3):], []byte("\n  ")))
}

// healthLimit bounds cluster startup.
const healthLimit = 60 * time.Second

// errExited means that a child exited during startup.
var errExited = errors.New("a process exited")

// awaitHealthy waits until the cluster has a leader, every server responds, and every agent holds a lease.
func (f *fleet) awaitHealthy(ctx context.Context, p *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	for {
		for _, c := range f.children {
			if !c.running() {
				return fmt.Errorf("%w: %s %s, %s; last lines of %s:\n  %s", errExited, c.role, c.name, c.exitStatus(), c.log, c.logTail())
			}
		}
		why := f.missing(ctx, p)
		if why == "" {
			return nil
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, 100*time.Millisecond); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				return advice.Errorf("the cluster was not healthy after %s", healthLimit).
					Because("%s", why).
					Next("see the logs in %s", f.dir)
			}
			return err
		}
	}
}

// missing describes why the cluster is not healthy yet, or returns "".
func (f *fleet) missing(ctx context.Context, p *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	status, err := p.Status(ctx, true, nil)
	if err != nil {
		return err.Error()
	}
	servers, agents := 0, 0
	for _, m := range status.GetMembers() {
		if m.GetReachable() && m.GetInContact() && m.GetAddress() != "" {
			servers++
		}
	}
	nodes, err := weirv1.NewNodesClient(p).ListNodes(ctx, &weirv1.ListNodesRequest{IncludeGroups: f.count(roleWorker) > 0})
	if err != nil {
		return err.Error()
	}
	for _, n := range nodes.GetNodes() {
		c := f.byName(strings.TrimPrefix(n.GetName(), demoGroup+"/"))
		if c != nil && n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE && n.GetLease().GetGateOpen() {
			agents++
		}
	}
	wantServers, wantAgents := f.count(roleServer), f.count(roleAgent)+f.count(roleWorker)
	if servers < wantServers || agents < wantAgents {
		return fmt.Sprintf("%d of %d servers are in contact, %d of %d agents may write", servers, wantServers, agents, wantAgents)
	}
	return ""
}

func (f *fleet) count(r role) int {
	n := 0
	for _, c := range f.children {
		if c.role == r {
			n++
		}
	}
	return n
}
