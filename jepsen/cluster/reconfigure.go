package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// This file changes the configuration of servers, for membership changes and restores. A server's Process stands for its
// machine: the name never changes, while the server id and the addresses may. Changes take effect at the next start. Only one
// goroutine at a time may make them.

// Machines returns the servers followed by the spares.
func (c *Cluster) Machines() []*Process { return slices.Concat(c.Servers, c.Spares) }

// WithSpares returns all processes followed by the spares.
func (c *Cluster) WithSpares() []*Process { return append(c.Processes(), c.Spares...) }

func (c *Cluster) addressOf(server *Process) address {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addresses[slices.Index(c.Machines(), server)]
}

func (c *Cluster) update(server *Process, change func(*address)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.addresses[slices.Index(c.Machines(), server)])
}

// ServerID returns the current id of a server.
func (c *Cluster) ServerID(server *Process) string { return c.addressOf(server).id }

// Address returns the current API address of a server.
func (c *Cluster) Address(server *Process) string { return c.addressOf(server).grpc }

// RaftAddress returns the current Raft address of a server.
func (c *Cluster) RaftAddress(server *Process) string { return c.addressOf(server).raft }

// Resolve maps any API address that a server has had to its current one, as DNS would for the harness's clients.
func (c *Cluster) Resolve(target string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.addresses {
		switch {
		case a.hidden && (target == a.grpc || target == a.advertised || slices.Contains(a.former, target)):
			return "", fmt.Errorf("server %s is hidden from clients", a.id)
		case target == a.advertised || slices.Contains(a.former, target): // the relay serves only the cluster's processes
			return a.grpc, nil
		}
	}
	return target, nil
}

// Hide makes Resolve fail for a server, until PrepareJoin.
func (c *Cluster) Hide(server *Process) { c.update(server, func(a *address) { a.hidden = true }) }

// Wipe empties the data directory of a stopped process. The directory itself may be a mount point.
func (c *Cluster) Wipe(p *Process) error {
	entries, err := os.ReadDir(c.DataDir(p.Name))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(c.DataDir(p.Name), e.Name())))
	}
	return err
}

// Rename gives a stopped server an id that was never used, and a certificate for it.
func (c *Cluster) Rename(ctx context.Context, server *Process) error {
	id := fmt.Sprintf("%s-%d", server.Name, len(server.Incarnations())+1)
	c.update(server, func(a *address) { a.id = id })
	return c.Issue(ctx, server, 0)
}

// PrepareJoin wipes a stopped server and configures it to join through the other servers.
func (c *Cluster) PrepareJoin(server *Process) error {
	c.update(server, func(a *address) { a.hidden = false })
	me := c.addressOf(server)
	others := slices.DeleteFunc(c.Addresses(), func(a string) bool { return a == me.grpc })
	server.setArgs(append(c.serverArgs(server.Name, me, me), "--join", strings.Join(others, ",")))
	return c.Wipe(server)
}

// PrepareAlone configures a server with itself as its only peer, as after a restore.
func (c *Cluster) PrepareAlone(server *Process) {
	me := c.addressOf(server)
	server.setArgs(c.serverArgs(server.Name, me, me))
}

// Move gives every server the IP address that host returns for it, and updates the flags of servers and agents.
func (c *Cluster) Move(host func(server *Process) string) {
	for _, p := range c.Servers {
		ip := host(p)
		c.update(p, func(a *address) {
			a.former = append(a.former, a.grpc)
			a.listenOn(ip)
		})
	}
	for _, p := range c.Servers {
		p.setArgs(c.serverArgs(p.Name, c.addressOf(p), c.members()...))
	}
	for _, p := range c.Agents {
		c.SetServers(p, nil)
	}
}

// SetServers sets an agent's --servers. Nil selects the servers' advertised addresses.
func (c *Cluster) SetServers(agent *Process, servers []string) {
	agent.setArgs(c.agentArgs(agent.Name, servers))
}

// Offline runs a weir command that needs no server, in the cluster's directory, and returns its standard output.
func (c *Cluster) Offline(ctx context.Context, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.config.Binary, args...)
	cmd.Dir, cmd.Stderr = c.config.Dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("weir %s: %w: %s%s", strings.Join(args, " "), err, out, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}

// Command runs a weir command against the servers as [Operator].
func (c *Cluster) Command(ctx context.Context, args ...string) error {
	return c.CommandAt(ctx, c.Addresses(), args...)
}

// CommandAt is Command with other server addresses.
func (c *Cluster) CommandAt(ctx context.Context, servers []string, args ...string) error {
	connect := []string{"--servers", strings.Join(servers, ","), "--timeout", "10s"}
	_, err := c.Offline(ctx, slices.Concat(args, connect, c.tlsFlags(Operator))...)
	return err
}

// Path returns the path of a file in the cluster's directory.
func (c *Cluster) Path(name string) string { return filepath.Join(c.config.Dir, name) }
