package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/internal/base/advice"
)

// Run starts the cluster, runs the demo if configured, and serves until ctx is canceled. It returns once every child has
// exited. Cancellation is not an error unless it interrupts a demo with Exit set.
func Run(ctx context.Context, cfg Config) (err error) {
	// Closing the terminal would otherwise kill the process before it has dropped its replication slots. Under nohup it goes on.
	if !signal.Ignored(syscall.SIGHUP) {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	dir, remove, err := makeDir(&cfg)
	if err != nil {
		return err
	}
	defer func() {
		if !keepsFiles(err) {
			err = errors.Join(err, remove())
		}
	}()
	f, err := newFleet(ctx, &cfg, dir)
	if err != nil {
		return err
	}
	out := newScreen(cfg.Stdout, cfg.Terminal)
	if cfg.FirstPort != 0 && cfg.FirstPort != DefaultPort && f.state.Servers[0] != address(cfg.FirstPort) {
		out.line("weir dev: not using port %d, because it or a later one is taken, or the directory has its own", cfg.FirstPort)
	}
	force, done := secondSignal(ctx)
	defer done()
	left := &footprint{dir: dir}
	defer func() {
		out.line("weir dev: stopping %d processes; signal again to kill them", len(f.children))
		if late := f.stop(force); len(late) > 0 {
			out.line("weir dev: killed, since they did not stop in time: %s", strings.Join(late, ", "))
		}
		if keepsFiles(err) {
			left.abandon(out, errors.New("the cluster's files are kept for debugging"))
		} else {
			left.remove(ctx, force, out)
		}
		out.line("weir dev: everything has stopped")
		err = errors.Join(err, out.failed())
	}()
	if err := f.startAll(); err != nil {
		return err
	}
	c, err := client.New(client.Config{Addresses: f.state.Servers, By: "weir dev"})
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer c.Close()
	out.line("weir dev: files are in %s", dir)
	if err := f.awaitHealthy(ctx, c); err != nil {
		return cfg.outcome(ctx, err)
	}
	if cfg.Dir == "" && !cfg.Keep {
		stop := left.follow(ctx, c)
		defer stop()
	}
	f.table(out)
	out.line("weir dev: console at %s", f.consoleURL())
	return cfg.outcome(ctx, f.live(ctx, &cfg, c, out))
}

// keepsFiles reports whether a run that ends with err keeps even a temporary directory, for debugging.
func keepsFiles(err error) bool { return err != nil && !errors.Is(err, errInterrupted) }

// live supervises the children during the demo and afterwards, until ctx is canceled.
func (f *fleet) live(ctx context.Context, cfg *Config, c *client.Client, out *screen) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	logf := func(format string, args ...any) { out.line("weir dev: "+format, args...) }
	if cfg.Demo == "" {
		wg.Go(func() { f.watch(ctx, c, logf) })
		wg.Go(func() { f.restartServers(ctx, logf) })
		f.examples(out, cfg)
		<-ctx.Done()
		return nil
	}
	d, err := f.chooseDemo(ctx, cfg, c, out)
	if err != nil {
		return err
	}
	wg.Go(func() { f.watch(ctx, c, d.logf) })
	wg.Go(func() { f.restartServers(ctx, d.logf) })
	if err := d.run(ctx); err != nil {
		return advice.Errorf("the demo with seed %d failed: %w", cfg.Seed, err).Next("read the logs in %s, and repeat it with: --seed %d", f.dir, cfg.Seed)
	}
	if !cfg.Exit {
		f.examples(out, cfg)
	}
	for _, line := range d.conclusion() {
		out.line("%s", line)
	}
	if !cfg.Exit {
		<-ctx.Done()
	}
	return nil
}

// demonstration is a demo that is ready to run.
type demonstration interface {
	run(ctx context.Context) error
	logf(format string, args ...any)
	// conclusion returns the lines that end the output of a run that has passed.
	conclusion() []string
}

func (f *fleet) chooseDemo(ctx context.Context, cfg *Config, c *client.Client, out *screen) (demonstration, error) {
	if cfg.Demo == shardsDemo {
		return &shardDemo{cfg: cfg, fleet: f, api: c, out: out, began: time.Now()}, nil
	}
	return newDemo(ctx, cfg, f, c, out)
}

// errInterrupted means that a demo with Exit set was canceled before its checks.
var errInterrupted = errors.New("interrupted before the demo had ended")

// outcome maps cancellation to nil or, if Exit is set, to errInterrupted.
func (cfg *Config) outcome(ctx context.Context, err error) error {
	switch {
	case err == nil || ctx.Err() == nil || !errors.Is(err, ctx.Err()):
		return err
	case cfg.Exit:
		return errInterrupted
	default:
		return nil
	}
}

// makeDir creates the working directory. remove deletes it if it is temporary and Keep is not set.
func makeDir(cfg *Config) (dir string, remove func() error, err error) {
	if cfg.Dir == "" {
		dir, err = os.MkdirTemp("", "weir-dev-")
		if err != nil {
			return "", nil, fmt.Errorf("create a temporary directory: %w", err)
		}
		if cfg.Keep {
			return dir, func() error { return nil }, nil
		}
		return dir, func() error { return os.RemoveAll(dir) }, nil
	}
	dir, err = filepath.Abs(cfg.Dir)
	if err != nil {
		return "", nil, fmt.Errorf("directory %s: %w", cfg.Dir, err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", nil, fmt.Errorf("create directory: %w", err)
	}
	return dir, func() error { return nil }, nil
}

// secondSignal returns a channel that is closed when another signal arrives after ctx has been canceled.
func secondSignal(ctx context.Context) (force <-chan struct{}, done func()) {
	signals, closed, stop := make(chan os.Signal, 1), make(chan struct{}), make(chan struct{})
	go func() {
		select {
		case <-ctx.Done():
		case <-stop:
			return
		}
		signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
		defer signal.Stop(signals)
		select {
		case <-signals:
			close(closed)
		case <-stop:
		}
	}()
	return closed, func() { close(stop) }
}

// examples prints commands to try next.
func (f *fleet) examples(out *screen, cfg *Config) {
	flag := " --servers " + strings.Join(f.state.Servers, ",")
	if strings.Join(f.state.Servers, ",") == strings.Join(DefaultAddresses(), ",") {
		flag = ""
	}
	program := "weir"
	if strings.Contains(f.program, "go-build") {
		program = "go run ./cmd/weir"
	}
	out.line("\nit stays up until Ctrl-C; try in another terminal:") // scripts wait for this line
	out.line("  %s cluster status%s", program, flag)
	switch {
	case cfg.Demo == shardsDemo:
		out.line("  %s group shards %s%s", program, demoGroup, flag)
		out.line("  %s group drain %s w1%s", program, demoGroup, flag)
	case cfg.Demo != "":
		out.line("  %s dispatcher list%s", program, flag)
		out.line("  %s operator move 1 --to %s --wait%s", program, agentName(0), flag)
	default:
		out.line("  %s run hello --shards 4%s -- sleep 3600", program, flag)
		out.line("  %s changefeed create shop --source wal2json:PATH --sink sqlite:PATH --table NAME%s", program, flag)
	}
	out.line("or open the console at %s", f.consoleURL())
}
