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
)

// SuperviseConfig is what `weir agent --supervise` needs.
type SuperviseConfig struct {
	// Agent is what the child will make of its command line.
	Agent AgentConfig
	// Program and Args are the child's command line. Its environment says that it is supervised.
	Program string
	Args    []string
	// Stdin and Stdout are the child's, too.
	Stdin  io.Reader
	Stdout io.Writer
	// Signals are passed on to the child. SIGTERM and SIGINT ask for a planned stop, after which nothing is started again.
	Signals <-chan os.Signal
}

// Supervise runs an agent as a child process until it has been stopped as planned, and returns the exit code of the last
// one. A child that ends otherwise is reported to the servers at once, so that nobody waits for its lease, and started
// again. One that stands still is killed: it would hold what it has locked at a sink until it dies.
//
// A child that ends by itself before it has ever registered would do so again: that ends the supervisor, too.
func Supervise(cfg SuperviseConfig) (code int, err error) {
	timing, err := timingOf(cfg.Agent.Profile, 1)
	if err != nil {
		return 0, err
	}
	boot, err := bootID()
	if err != nil {
		return 0, err
	}
	api, err := client.New(client.Config{Addresses: cfg.Agent.Servers, Timers: clock.SystemTimers{}, By: cfg.Agent.Node, TLS: client.TLSFiles(cfg.Agent.TLS)})
	if err != nil {
		return 0, fmt.Errorf("reach the servers: %w", err)
	}
	defer api.Close()
	thread := spawn.New()
	defer thread.Close()
	dialer := api.NodeDialer()
	s := &supervisor{
		timing: timing, signals: cfg.Signals, start: thread.Start,
		log: newLogger(cfg.Agent.LogOutput, cfg.Agent.LogLevel, "supervisor").With("node", cfg.Agent.Node),
		command: func() *exec.Cmd {
			cmd := exec.CommandContext(context.Background(), cfg.Program, cfg.Args...)
			// systemd accepts notifications only from the main process, so the supervisor sends them.
			cmd.Env = append(os.Environ(), "NOTIFY_SOCKET=", fmt.Sprintf("%s=%d", supervisedEnv, os.Getpid()))
			cmd.Stdin, cmd.Stdout, cmd.Stderr = cfg.Stdin, cfg.Stdout, cfg.Agent.LogOutput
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
	// report tells the servers that the process of the incarnation has ended.
	report  func(ctx context.Context, inc fsm.Incarnation) error
	reports sync.WaitGroup
	ready   sync.Once
}

const (
	// firstSign is how long a child may take to show that it lives; it holds nothing before.
	firstSign = 30 * time.Second
	// A child that ran for steady has not failed again and again. The pauses before restarts double from restartMin up to
	// restartMax.
	steady     = 30 * time.Second
	restartMin = 100 * time.Millisecond
	restartMax = 10 * time.Second
)

// life is what became of one child.
type life struct {
	state *os.ProcessState
	// inc is the last incarnation that it told of, zero for none.
	inc fsm.Incarnation
	// asked: a planned stop was asked for.
	asked bool
	took  time.Duration
}

// ForceStop aborts the graceful shutdown of a supervised agent. A second SIGTERM cannot mean that: systemd signals every
// process of a service, so the agent receives one SIGTERM directly and another from its supervisor.
const ForceStop = syscall.SIGUSR2

// forward records a signal received by the supervisor and returns the signal to send to the child.
func (l *life) forward(sig os.Signal) os.Signal {
	if sig != os.Interrupt && sig != syscall.SIGTERM {
		return sig
	}
	if l.asked {
		return ForceStop
	}
	l.asked = true
	return sig
}

// code is the exit code, as a shell gives it for one that was ended by a signal.
func (l *life) code() int {
	if status, ok := l.state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return l.state.ExitCode()
}

// over says whether the next child would be of no use. Codes 2 and 3 are refusals that starting again does not heal.
func (l *life) over(first bool) bool {
	code := l.code()
	return l.asked || code == 0 || l.inc == 0 && (first || code == 2 || code == 3)
}

func (s *supervisor) run() (int, error) {
	defer s.reports.Wait()
	pause := restartMin
	for first := true; ; first = false {
		l, err := s.live()
		if err != nil {
			return 0, err
		}
		if l.code() != 0 && l.inc != 0 {
			s.reports.Go(func() { s.tell(l.inc) })
		}
		if l.over(first) {
			return l.code(), nil
		}
		if l.took >= steady {
			pause = restartMin
		}
		s.log.Warn("the agent ended by itself; it is started again", "how", l.state.String(), "incarnation", l.inc.String(), "in", pause)
		select {
		case <-s.signals: // nothing runs that could be stopped
			notify(s.log, daemon.SdNotifyStopping)
			return 0, nil
		case <-time.After(pause):
		}
		pause = min(2*pause, restartMax)
	}
}

// tell reports the end of a process. When it does not get through in time the lease is over anyway.
func (s *supervisor) tell(inc fsm.Incarnation) {
	ctx, cancel := context.WithTimeout(context.Background(), s.timing.FailoverWithin(clock.Monotonic, clock.Monotonic))
	defer cancel()
	if err := s.report(ctx, inc); err != nil {
		s.log.Info("the servers did not need the word, or did not get it, that the agent has ended", "incarnation", inc.String(), "error", err)
		return
	}
	s.log.Info("the agent's work is given away", "incarnation", inc.String())
}

// live starts a child and returns when it has been waited for.
func (s *supervisor) live() (*life, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("start the agent: %w", err)
	}
	defer func() { _ = read.Close() }() // nothing is read any more
	cmd := s.command()
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{write}, spawn.WithParent()
	began := time.Now()
	err = s.start(cmd)
	if err := errors.Join(err, write.Close()); err != nil {
		return nil, fmt.Errorf("start the agent: %w", err)
	}
	signs := make(chan fsm.Incarnation)
	go readSigns(read, signs)
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the state tells
		close(done)
	}()
	l := &life{}
	s.watch(l, cmd.Process, signs, done)
	l.state, l.took = cmd.ProcessState, time.Since(began)
	return l, nil
}

// watch passes signals on and kills a child that stands still, until it has ended. Time is counted in ticks of this process:
// one that has stood still itself, with the child or without, has missed nothing.
func (s *supervisor) watch(l *life, child *os.Process, signs <-chan fsm.Incarnation, done <-chan struct{}) {
	period := s.timing.SignOfLife()
	ticks := time.NewTicker(period)
	defer ticks.Stop()
	missed, most := 0, int(firstSign/period)
	for {
		select {
		case inc, more := <-signs:
			if !more {
				signs = nil
				continue
			}
			s.ready.Do(func() { notify(s.log, daemon.SdNotifyReady) })
			l.inc, missed, most = max(l.inc, inc), 0, int(s.timing.StandstillAfter()/period)
		case <-ticks.C:
			if missed++; missed == most+1 {
				s.log.Error("the agent stands still: killed, since what it has locked at a sink stays locked until it dies",
					"pid", child.Pid, "for", time.Duration(most)*period)
				_ = child.Kill() // it fails only if the process has ended
			}
		case sig := <-s.signals:
			_ = child.Signal(l.forward(sig)) // same
			if l.asked {
				notify(s.log, daemon.SdNotifyStopping)
			}
		case <-done:
			if signs != nil {
				for inc := range signs { // told just before the end
					l.inc = max(l.inc, inc)
				}
			}
			return
		}
	}
}
