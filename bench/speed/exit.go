package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/shards"
)

// workerEnv makes this program a worker of the group that it names.
const workerEnv = "SPEED_WORKER"

var (
	exitBesideWorker = cost("failover after kill -9, with a second worker on the machine", "s", 0.05)
	exitWithRestart  = cost("failover after kill -9, with a supervisor", "s", 0.5)
)

// runWorker works with the default settings, and prints a line whenever it gets the group's only shard.
func runWorker(ctx context.Context, group string) error {
	return shards.Run(ctx, shards.Config{Group: group, Count: 1}, func(ctx context.Context, s *shards.Shard) error {
		if err := s.Check(); err != nil {
			return err
		}
		fmt.Println("writing")
		<-ctx.Done()
		return nil
	})
}

// workerProcesses are the workers of one group. Each is sent to writing when it begins to write.
type workerProcesses struct {
	group   string
	servers []string
	writing chan *exec.Cmd
	all     []*exec.Cmd
}

func (p *workerProcesses) start(ctx context.Context) error {
	worker := exec.CommandContext(ctx, "/proc/self/exe")
	worker.Env = append(os.Environ(), workerEnv+"="+p.group, "WEIR_SERVERS="+strings.Join(p.servers, ","))
	out, err := worker.StdoutPipe()
	if err != nil {
		return err
	}
	if err := worker.Start(); err != nil {
		return err
	}
	p.all = append(p.all, worker)
	go func() {
		if bufio.NewScanner(out).Scan() {
			p.writing <- worker
		}
	}()
	return nil
}

func (p *workerProcesses) awaitOwner() (*exec.Cmd, error) {
	select {
	case owner := <-p.writing:
		return owner, nil
	case <-time.After(3 * shardLease):
		return nil, errors.New("no worker has got the shard")
	}
}

func (p *workerProcesses) close() {
	for _, worker := range p.all {
		_ = worker.Process.Kill()
		_ = worker.Wait()
	}
}

// failover kills the owner. With a single worker, it then acts as a supervisor that restarts it at once.
func (p *workerProcesses) failover(ctx context.Context, workers int) (time.Duration, error) {
	defer p.close()
	for range workers {
		if err := p.start(ctx); err != nil {
			return 0, err
		}
	}
	owner, err := p.awaitOwner()
	if err != nil {
		return 0, err
	}
	time.Sleep(time.Second + rand.N(time.Second))
	began := time.Now()
	_ = owner.Process.Kill()
	if workers == 1 {
		_ = owner.Wait()
		if err := p.start(ctx); err != nil {
			return 0, err
		}
	}
	_, err = p.awaitOwner()
	return time.Since(began), err
}

func weirExit(ctx context.Context, b *bench) error {
	return b.withGroup(ctx, "ready", func(w *weirCluster) error {
		for i, spec := range []results.Spec{exitWithRestart, exitBesideWorker} {
			p := &workerProcesses{group: fmt.Sprint("g", i), servers: w.addresses, writing: make(chan *exec.Cmd, 2)}
			took, err := p.failover(ctx, i+1)
			if err != nil {
				return err
			}
			w.record(spec, took.Seconds())
		}
		return nil
	})
}

// etcdExit closes the worker's connections, which is all that etcd learns of a kill.
func etcdExit(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		return e.measureFailover(ctx, exitBesideWorker, e.shardWorker(failoverShards, shardLease))
	})
}
