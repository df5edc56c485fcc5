package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/internal/testing/process"
)

const (
	heartbeatPeriod = 250 * time.Millisecond
	// untilIdle is the time after a registration or a placement until Weir's leader has slowed its ticks.
	untilIdle = 6 * time.Second
)

// cpuPercents returns the percentage of a core that each process uses during one measurement.
func (b *bench) cpuPercents(processes ...*process.Process) []float64 {
	return cpuPercentsDuring(2*b.duration, processes...)
}

func cpuPercentsDuring(d time.Duration, processes ...*process.Process) []float64 {
	percents, before, began := make([]float64, len(processes)), make([]time.Duration, len(processes)), time.Now()
	for i, p := range processes {
		before[i] = cpuTime(p)
	}
	time.Sleep(d)
	for i, p := range processes {
		percents[i] = 100 * float64(cpuTime(p)-before[i]) / float64(time.Since(began))
	}
	return percents
}

func cpuPercent(name string, target float64) results.Spec { return cost(name, "% of a core", target) }

// leaderCPU measures the leader while n nodes send heartbeats. acks counts the responses so far.
func (c *cluster) leaderCPU(n int, acks func() int64) (float64, error) {
	time.Sleep(untilIdle)
	before := acks()
	percent := c.cpuPercents(c.processes[c.leader])[0]
	if got, want := acks()-before, int64(n)*int64(2*c.duration/heartbeatPeriod); got < want*9/10 {
		return 0, fmt.Errorf("only %d of %d heartbeats were acknowledged", got, want)
	}
	return percent, nil
}

// gigabytesPerDay returns the mean rate at which a server writes, as the kernel counts it.
func (c *cluster) gigabytesPerDay() float64 {
	before, began := c.sum("io", "write_bytes"), time.Now()
	time.Sleep(4 * c.duration)
	return (c.sum("io", "write_bytes") - before) / servers / 1e9 / time.Since(began).Hours() * 24
}

// heartbeats measures the leader with a growing number of nodes. add starts one more.
func (c *cluster) heartbeats(add func() (acks *atomic.Int64, _ error)) error {
	var counters []*atomic.Int64
	percents := map[int]float64{}
	for _, level := range []struct {
		nodes  int
		target float64
	}{{10, 1}, {100, 1}, {1000, 0}} {
		for len(counters) < level.nodes {
			acks, err := add()
			if err != nil {
				return err
			}
			counters = append(counters, acks)
		}
		percent, err := c.leaderCPU(level.nodes, func() (sum int64) {
			for _, acks := range counters {
				sum += acks.Load()
			}
			return sum
		})
		if err != nil {
			return err
		}
		percents[level.nodes] = percent
		if level.nodes == 10 && c.side == results.Weir { // etcd writes nothing
			c.record(cost("disk writes of a server with 10 nodes", "GB a day", 0), c.gigabytesPerDay())
		}
		c.record(cpuPercent(fmt.Sprintf("leader CPU with %s nodes", humanize.Comma(int64(level.nodes))), level.target), percent)
	}
	if c.side == results.Weir {
		c.record(cost("leader CPU with 1,000 nodes against 100", "times", 8), percents[1000]/percents[100])
	}
	return nil
}

func weirNodes(ctx context.Context, b *bench) error {
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return w.heartbeats(func() (*atomic.Int64, error) {
			nodes, err := w.startNodes(ctx, 1, 2000)
			if err != nil {
				return nil, err
			}
			return &nodes[0].acks, nil
		})
	})
}

func etcdNodes(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return e.heartbeats(func() (*atomic.Int64, error) {
			acks := new(atomic.Int64)
			return acks, e.keepAlive(ctx, acks)
		})
	})
}

// keepAlive renews a lease on its own connection. It bypasses the client's KeepAlive, which chooses the period itself.
func (e *etcdCluster) keepAlive(ctx context.Context, acks *atomic.Int64) error {
	client, err := e.dial(e.addresses[e.leader])
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = client.Close() })
	lease, err := client.Grant(ctx, 2)
	if err != nil {
		return err
	}
	stream, err := etcdserverpb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	go every(ctx, heartbeatPeriod, func() { _ = stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease.ID)}) })
	go func() {
		for _, err := stream.Recv(); err == nil; _, err = stream.Recv() {
			acks.Add(1)
		}
	}()
	return nil
}
