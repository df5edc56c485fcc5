package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/spawn"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/exitproof"
)

// SuperviseConfig configures `weir agent --supervise`.
type SuperviseConfig struct {
	// Agent is the configuration that the child parses from Args.
	Agent AgentConfig
	// Program and Args are the child's command line. An environment variable marks it as supervised.
	Program string
	Args    []string
	// Stdin, Stdout and Stderr are inherited by the child.
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Signals are forwarded to the child. SIGTERM and SIGINT request a graceful shutdown, without a restart. SIGHUP
	// requests a reload.
	Signals <-chan os.Signal
}

// Supervise runs an agent as a child process until it shuts down gracefully, and returns the last child's exit code. A
// crashed child is restarted, and reported to the servers so that failover need not wait for its lease. A stalled child is
// killed to release its locks at the sink.
//
// If the first child exits before registering, a restart would fail too, so the supervisor exits.
func Supervise(cfg SuperviseConfig) (code int, err error) {
	timing, err := timingOf(cfg.Agent.Profile, cfg.Agent.Lease, 1)
	if err != nil {
		return 0, err
	}
	boot, err := exitproof.BootID()
	if err != nil {
		return 0, err
	}
	api, err := client.New(client.Config{
		Addresses: cfg.Agent.Servers, Timers: clock.SystemTimers{}, By: cfg.Agent.Node, TLS: client.TLSFiles(cfg.Agent.TLS),
	})
	if err != nil {
		return 0, fmt.Errorf("create client: %w", err)
	}
	defer api.Close()
	thread := spawn.New()
	defer thread.Close()
	dialer := api.NodeDialer()
	s := &supervisor{
		timing: timing, signals: cfg.Signals, start: thread.Start,
		log: cfg.Agent.Log.Logger("supervisor").With("node", cfg.Agent.Node),
		command: func() *exec.Cmd {
			cmd := exec.CommandContext(context.Background(), cfg.Program, cfg.Args...)
			// systemd accepts notifications only from the main process, so the supervisor sends them.
			cmd.Env = append(os.Environ(), "NOTIFY_SOCKET=", fmt.Sprintf("%s=%d", supervisedEnv, os.Getpid()))
			cmd.Stdin, cmd.Stdout, cmd.Stderr = cfg.Stdin, cfg.Stdout, cfg.Stderr
			return cmd
		},
		report: func(ctx context.Context, inc fsm.Incarnation) error {
			return dialer.ReportExit(ctx, fsm.NodeName(cfg.Agent.Node), inc, boot)
		},
	}
	return s.run()
}

// supervisor keeps one child running.
type supervisor struct {
	timing  fence.Timing
	signals <-chan os.Signal
	log     hclog.Logger
	command func() *exec.Cmd
	start   func(*exec.Cmd) error
	// report tells the servers that an incarnation's process has exited.
	report  func(ctx context.Context, inc fsm.Incarnation) error
	reports sync.WaitGroup
	ready   sync.Once
	// reloaded is set once SIGHUP has arrived. Every child starts with the original settings, so each must then reload too.
	reloaded bool
}

const (
	// firstKeepalive is the startup timeout. A child holds no locks at a sink before its first keepalive.
	firstKeepalive = 30 * time.Second
	// The restart backoff doubles from restartMin to restartMax, and resets once a child has run for stableAfter.
	stableAfter = 30 * time.Second
	restartMin  = 100 * time.Millisecond
	restartMax  = 10 * time.Second
)

// childRun records the outcome of one child process.
type childRun struct {
	state *os.ProcessState
	// inc is the last incarnation that the child reported, or zero.
	inc fsm.Incarnation
	// started is set at the first keepalive. Before that, the child may have no handler for SIGHUP yet.
	started bool
	// stopRequested is set once a graceful shutdown was requested.
	stopRequested bool
	took          time.Duration
}

// ForceStop aborts the graceful shutdown of a supervised agent. A second SIGTERM cannot mean that: systemd signals every
// process of a service, so the agent receives one SIGTERM directly and another from its supervisor.
const ForceStop = syscall.SIGUSR2

// forward records a signal received by the supervisor and returns the signal to send to the child.
func (l *childRun) forward(sig os.Signal) os.Signal {
	if sig != os.Interrupt && sig != syscall.SIGTERM {
		return sig
	}
	if l.stopRequested {
		return ForceStop
	}
	l.stopRequested = true
	return sig
}

// code returns the exit code, or 128 plus the signal number as shells do.
func (l *childRun) code() int {
	if status, ok := l.state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return l.state.ExitCode()
}

// final reports whether the child should not be restarted. A restart cannot fix codes 2 (usage) and 3 (rejected).
func (l *childRun) final(first bool) bool {
	code := l.code()
	return l.stopRequested || code == 0 || l.inc == 0 && (first || code == 2 || code == 3)
}

func (s *supervisor) run() (int, error) {
	defer s.reports.Wait()
	pause := restartMin
	for first := true; ; first = false {
		l, err := s.runChild()
		if err != nil {
			return 0, err
		}
		if l.code() != 0 && l.inc != 0 {
			s.reports.Go(func() { s.reportExit(l.inc) })
		}
		if l.final(first) {
			return l.code(), nil
		}
		if l.took >= stableAfter {
			pause = restartMin
		}
		s.log.Warn("the agent exited unexpectedly; restarting", "how", l.state.String(), "incarnation", l.inc.String(), "in", pause)
		if !s.awaitRestart(pause) {
			notify(s.log, daemon.SdNotifyStopping)
			return 0, nil
		}
		pause = min(2*pause, restartMax)
	}
}

// awaitRestart waits between two children. It returns false if a signal asks the supervisor to stop.
func (s *supervisor) awaitRestart(pause time.Duration) bool {
	due := time.After(pause)
	for {
		select {
		case sig := <-s.signals:
			if sig != syscall.SIGHUP {
				return false
			}
			s.reloaded = true
		case <-due:
			return true
		}
	}
}

// reportExit reports a child's exit. It gives up once the lease would have expired anyway.
func (s *supervisor) reportExit(inc fsm.Incarnation) {
	ctx, cancel := context.WithTimeout(context.Background(), s.timing.FailoverWithin(clock.Monotonic, clock.Monotonic))
	defer cancel()
	if err := s.report(ctx, inc); err != nil {
		s.log.Info("the agent's exit report was rejected or not delivered", "incarnation", inc.String(), "error", err)
		return
	}
	s.log.Info("reported the agent's exit; its dispatchers can be reassigned", "incarnation", inc.String())
}

// runChild starts a child and returns once it has been reaped.
func (s *supervisor) runChild() (*childRun, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("start the agent: %w", err)
	}
	defer func() { _ = read.Close() }()
	cmd := s.command()
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{write}, spawn.WithParent()
	began := time.Now()
	err = s.start(cmd)
	if err := errors.Join(err, write.Close()); err != nil {
		return nil, fmt.Errorf("start the agent: %w", err)
	}
	keepalives := make(chan fsm.Incarnation)
	go readKeepalives(read, keepalives)
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		close(done)
	}()
	l := &childRun{}
	s.watch(l, cmd.Process, keepalives, done)
	l.state, l.took = cmd.ProcessState, time.Since(began)
	return l, nil
}

// watch forwards signals until the child exits, and kills it if it stalls. It counts ticks instead of elapsed time, so that
// a pause of the supervisor is not mistaken for a stall of the child.
func (s *supervisor) watch(l *childRun, child *os.Process, keepalives <-chan fsm.Incarnation, done <-chan struct{}) {
	period := s.timing.KeepalivePeriod()
	ticks := time.NewTicker(period)
	defer ticks.Stop()
	missed, limit := 0, int(firstKeepalive/period)
	for {
		select {
		case inc, more := <-keepalives:
			if !more {
				keepalives = nil
				continue
			}
			s.noteKeepalive(l, child)
			l.inc, missed, limit = max(l.inc, inc), 0, int(s.timing.UnresponsiveAfter()/period)
		case <-ticks.C:
			missed++
			if missed == limit+1 {
				s.log.Error("the agent is stalled; killing it to release its locks at the sink",
					"pid", child.Pid, "for", time.Duration(limit)*period)
				_ = child.Kill() // fails only if the process has exited
			}
		case sig := <-s.signals:
			s.relay(l, child, sig)
		case <-done:
			if keepalives != nil {
				for inc := range keepalives { // sent just before the exit
					l.inc = max(l.inc, inc)
				}
			}
			return
		}
	}
}

// noteKeepalive reports readiness at a child's first keepalive, and passes on a reload that the child has missed.
func (s *supervisor) noteKeepalive(l *childRun, child *os.Process) {
	if l.started {
		return
	}
	l.started = true
	s.ready.Do(func() { notify(s.log, daemon.SdNotifyReady) })
	if s.reloaded {
		_ = child.Signal(syscall.SIGHUP) // fails only if the process has exited
	}
}

// relay passes a signal on to the child.
func (s *supervisor) relay(l *childRun, child *os.Process, sig os.Signal) {
	if sig == syscall.SIGHUP {
		s.reloaded = true
		if !l.started {
			return
		}
	}
	_ = child.Signal(l.forward(sig)) // fails only if the process has exited
	if l.stopRequested {
		notify(s.log, daemon.SdNotifyStopping)
	}
}
