package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/internal/testing/process"
)

const servers = 3

// cluster is three server processes of one system.
type cluster struct {
	*bench
	side      results.Side
	dir       string
	commands  [][]string
	addresses []string // for clients
	processes []*process.Process
	leader    int
}

// address returns a loopback address that is private to this run. The port is below the range for outgoing connections.
func (b *bench) address(server, port int) string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d:%d", 1+pid>>8%250, pid%256, 1+server, 17000+b.portOffset+port)
}

func (b *bench) newCluster(side results.Side) (*cluster, error) {
	dir, err := os.MkdirTemp(b.dir, "speed-")
	c := &cluster{bench: b, side: side, dir: dir}
	for i := range servers {
		c.addresses = append(c.addresses, b.address(i, 0))
	}
	if err == nil && b.shape.tls {
		err = c.issueCertificates()
	}
	return c, err
}

func (c *cluster) start(ctx context.Context) error {
	for i := range c.commands {
		p, err := c.startServer(ctx, i)
		if err != nil {
			return err
		}
		c.processes = append(c.processes, p)
	}
	return nil
}

func (c *cluster) startServer(ctx context.Context, i int) (*process.Process, error) {
	return process.StartLogged(exec.CommandContext(ctx, c.commands[i][0], c.commands[i][1:]...), filepath.Join(c.dir, "log"))
}

// kill ends the servers with SIGKILL.
func (c *cluster) kill() {
	for _, p := range c.processes {
		_ = p.Signal(os.Kill)
	}
	for _, p := range c.processes {
		_ = p.Wait()
	}
	c.processes = nil
}

// run starts the servers, calls use and cleans up. After a failure it keeps their data and log.
func (c *cluster) run(ctx context.Context, use func() error) error {
	err := c.start(ctx)
	if err == nil {
		err = use()
	}
	c.kill()
	if err != nil {
		return fmt.Errorf("%w (the servers' log is in %s)", err, c.dir)
	}
	if c.keep {
		fmt.Fprintln(os.Stderr, "the servers' log is in", c.dir)
		return nil
	}
	return os.RemoveAll(c.dir)
}

// retry repeats an attempt until it succeeds, for at most two minutes.
func retry(ctx context.Context, what string, attempt func(context.Context) error) error {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		once, cancel := context.WithTimeout(ctx, time.Second)
		err := attempt(once)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || time.Since(began) > 2*time.Minute {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

func (c *cluster) record(spec results.Spec, value float64) { c.report.Record(spec, c.side, value) }

// cpuTime returns the user and system time of a process.
func cpuTime(p *process.Process) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(int32(^p.PID()<<3|2), &t) // as clock_getcpuclockid(3); a dead server fails the workload anyway
	return time.Duration(t.Nano())
}

// cpuTime returns the CPU time of all servers.
func (c *cluster) cpuTime() (sum time.Duration) {
	for _, p := range c.processes {
		sum += cpuTime(p)
	}
	return sum
}

// sum adds up a numeric field of /proc/PID/file over all servers.
func (c *cluster) sum(file, field string) (sum float64) {
	for _, p := range c.processes {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.PID(), file))
		_, rest, _ := strings.Cut(string(text), "\n"+field+":")
		if words := strings.Fields(rest); len(words) > 0 {
			value, _ := strconv.ParseFloat(words[0], 64)
			sum += value
		}
	}
	return sum
}
