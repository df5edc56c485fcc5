package cluster

import (
	"path"
	"slices"
	"strconv"
	"strings"
)

// ID is the cluster's id.
const ID = "jepsen"

// serverArgs is the command line of a server.
func (c *Cluster) serverArgs(name string, me address, peers ...address) []string {
	args := []string{"server", "--stop-on-stdin-eof", "--id", me.id, "--data", c.DataDir(name), "--cluster", ID}
	for _, a := range peers {
		args = append(args, "--peer", a.id+"="+a.raft+"="+a.advertised)
	}
	if me.advertised != me.grpc {
		args = append(args, "--grpc", me.grpc)
	}
	if c.config.Metrics {
		args = append(args, "--metrics", me.metrics())
	}
	if n := c.config.SnapshotThreshold; n > 0 {
		args = append(args, "--snapshot-threshold", strconv.Itoa(n))
	}
	if d := c.config.SnapshotInterval; d > 0 {
		args = append(args, "--snapshot-interval", d.String())
	}
	if n := c.config.TrailingLogs; n > 0 {
		args = append(args, "--trailing-logs", strconv.Itoa(n))
	}
	return c.common(name, args)
}

// serverEnvironment has the settings that older releases would reject as flags.
func (c *Cluster) serverEnvironment(name string) []string {
	return []string{"WEIR_PLAINTEXT=true", "WEIR_CLUSTER_FILE=" + c.Path(name+".cluster")}
}

// agent returns the process of an agent, or of the group worker that takes its place.
func (c *Cluster) agent(name string) *Process {
	if c.config.Group == "" {
		return c.process(AgentRole, name, c.agentArgs(name, nil))
	}
	command := c.config.Worker(name)
	p := c.process(AgentRole, name, command[1:])
	p.binary = command[0]
	p.env = append(slices.Clone(p.env), "WEIR_SERVERS="+strings.Join(c.Addresses(), ","))
	if c.TLS() {
		p.env = append(p.env, c.Identity(name).Environment()...)
	}
	return p
}

// Node returns the name under which an agent's process registers.
func (c *Cluster) Node(agent string) string { return path.Join(c.config.Group, agent) }

// agentArgs returns the command line of an agent. If servers is nil, the agent is given the servers' advertised addresses.
func (c *Cluster) agentArgs(name string, servers []string) []string {
	if servers == nil {
		for _, a := range c.members() {
			servers = append(servers, a.advertised)
		}
	}
	args := []string{
		"agent", "--stop-on-stdin-eof", "--wait-for-name", "30s", "--node", name, "--data", c.DataDir(name), "--cluster", ID,
		"--servers", strings.Join(servers, ","),
	}
	if !c.config.NoLedger {
		args = append(args, "--ledger", c.Ledger(name))
	}
	if c.config.LogLevel == "" {
		args = append(args, "--log-level", "debug") // some faults are timed by lease renewals, which only this level logs
	}
	if c.config.Supervise {
		args = append(args, "--supervise")
	}
	if c.TLS() {
		args = append(args, "--allow-dir", c.config.Dir)
		if c.config.AllowHost != "" {
			args = append(args, "--allow-host", c.config.AllowHost)
		}
	}
	return c.common(name, args)
}

func (c *Cluster) common(name string, args []string) []string {
	if c.config.LogLevel != "" {
		args = append(args, "--log-level", c.config.LogLevel)
	}
	if c.config.Profile != "" {
		args = append(args, "--profile", c.config.Profile)
	}
	return append(args, c.tlsFlags(name)...)
}
