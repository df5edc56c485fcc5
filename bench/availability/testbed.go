package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
)

// restartDelay is how long the supervisor waits before it restarts a worker that has exited by itself.
const restartDelay = time.Second

// group is a shard group and its workers, each of which has a host of its own.
type group struct {
	name            string
	shards, workers int
	application

	// withCluster sets the remaining fields.
	dir       string
	processes []*cluster.Process
	ledger
}

// withCluster starts three servers and the groups' workers, and calls use. Only a poison shard may make a process exit.
func (b *bench) withCluster(ctx context.Context, name string, groups []*group, use func() error) error {
	c, err := b.newCluster(name, groups)
	if err != nil {
		return err
	}
	defer c.Stop(time.Second)
	if err := c.Start(); err != nil {
		return err
	}
	supervising, stop := context.WithCancel(ctx)
	var supervisors sync.WaitGroup
	for _, g := range groups {
		for _, p := range g.processes {
			if g.Poison {
				supervisors.Go(func() { supervise(supervising, p) })
			}
		}
	}
	err = errors.Join(use(), ctx.Err())
	stop()
	supervisors.Wait()
	for _, p := range c.Processes() {
		for _, life := range p.Incarnations() {
			if life.Gone != 0 && life.Signalled == 0 && !poisoned(life) {
				return errors.Join(err, fmt.Errorf("%s has ended with %s; see %s", p.Name, life.Status, p.LogFile))
			}
		}
	}
	return err
}

func (b *bench) newCluster(name string, groups []*group) (*cluster.Cluster, error) {
	dir := filepath.Join(b.dir, name)
	self, err := os.Executable()
	if err := errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	var commands [][]string
	for _, g := range groups {
		app, err := json.Marshal(g.application)
		if err != nil {
			return nil, err
		}
		for range g.workers {
			commands = append(commands, []string{self, "worker", "-group", g.name, "-shards", strconv.Itoa(g.shards), "-application", string(app)})
		}
	}
	// Without TLS, the launcher needs no more of Group than that it is set.
	config := cluster.Config{Dir: dir, Binary: b.weir, Servers: 3, Agents: len(commands), Group: groups[0].name}
	hosts := config.Names()[config.Servers:]
	config.Worker = func(host string) []string { return append(commands[slices.Index(hosts, host)], "-host", host) }
	c, err := cluster.New(config)
	if err != nil {
		return nil, err
	}
	rest := c.Agents
	for _, g := range groups {
		g.dir, g.processes, rest = dir, rest[:g.workers], rest[g.workers:]
		g.ledger = newLedger()
	}
	return c, nil
}

// supervise restarts a worker whenever a poison shard has killed it. The new process has a new name, as a new pod would.
func supervise(ctx context.Context, p *cluster.Process) {
	for ; ctx.Err() == nil; sleep(ctx, 50*time.Millisecond) {
		if lives := p.Incarnations(); poisoned(lives[len(lives)-1]) {
			sleep(ctx, restartDelay)
			_ = p.Start() // the next iteration retries
		}
	}
}

func poisoned(life cluster.Incarnation) bool {
	return life.Status == "exit status "+strconv.Itoa(poisonExit)
}
