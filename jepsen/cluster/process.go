package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/jepsen/history"
)

// Role says what a process is.
type Role string

// The roles.
const (
	ServerRole Role = "server"
	AgentRole  Role = "agent"
)

// Life is one run of a process.
type Life struct {
	Process string `json:"process"`
	PID     int    `json:"pid"`
	Started int64  `json:"started"`
	// Signalled is just before the signal that ended it, 0 if none was sent; Gone is when it was known to be gone.
	Signalled int64 `json:"signalled,omitempty"`
	Gone      int64 `json:"gone,omitempty"`
	// Status is how it ended.
	Status string `json:"status,omitempty"`
	// Frozen is from when on it stood still, 0 if it does not: a process that is killed so has done nothing since.
	Frozen int64 `json:"frozen,omitempty"`
	// Excused: it ended by itself, as it should.
	Excused bool `json:"excused,omitempty"`
}

// StatusRemoved is the [Life.Status] of a server that is no longer a member. Only a removal explains it.
const StatusRemoved = "exit status 77"

// FailStop reports whether a [Life.Status] is an exit code by which Weir stops on purpose, for example on a stalled disk.
func FailStop(status string) bool {
	const firstCode = 70
	var code int
	_, err := fmt.Sscanf(status, "exit status %d", &code)
	return err == nil && code >= firstCode && status != StatusRemoved
}

// Process is a server or an agent through all its lives.
type Process struct {
	Name string
	Role Role
	// LogFile keeps the output of every life.
	LogFile string

	binary string
	args   []string
	dir    string
	env    []string
	starts *starter
	// on starts it with the network of its host; nil: with that of the harness.
	on func(start func() error) error

	mu    sync.Mutex
	cmd   *exec.Cmd
	gone  chan struct{}
	lives []Life
	// without: it has no power, and cannot start.
	without bool
}

// ErrRunning is returned by Start for a process that is already running.
var ErrRunning = errors.New("it runs already")

// errNoPower says that a process cannot start now.
var errNoPower = errors.New("it has no power")

// Unplug keeps the process from being started, by whomever, until Plug.
func (p *Process) Unplug() { p.power(false) }

// Plug lets it be started again.
func (p *Process) Plug() { p.power(true) }

func (p *Process) power(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.without = !on
}

// Binary returns the program that the next start runs.
func (p *Process) Binary() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.binary
}

// SetBinary changes the program that the next start runs.
func (p *Process) SetBinary(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.binary = path
}

func (p *Process) setArgs(args []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.args = args
}

// Start begins a life.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		return fmt.Errorf("start %s: %w", p.Name, ErrRunning)
	}
	if p.without {
		return fmt.Errorf("start %s: %w", p.Name, errNoPower)
	}
	out, err := os.OpenFile(p.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600) //nolint:gosec // the harness names its own files
	if err != nil {
		return fmt.Errorf("open log of %s: %w", p.Name, err)
	}
	defer out.Close()                                                     //nolint:errcheck // the child has its own descriptor, and nothing was written here but the line below
	cmd := exec.CommandContext(context.Background(), p.binary, p.args...) //nolint:gosec // starting the named program is the job
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, out, out
	cmd.Env = append(os.Environ(), p.env...)
	if _, err := fmt.Fprintf(out, "==== %s starts at %d: %v\n", p.Name, history.Now(), cmd.Args); err != nil {
		return fmt.Errorf("write log of %s: %w", p.Name, err)
	}
	// Nothing is ever written to the pipe: its end tells a child that the harness is gone, where the kernel does not.
	if _, err := cmd.StdinPipe(); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	if err := p.starts.start(cmd, p.on); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	p.cmd, p.gone = cmd, make(chan struct{})
	p.lives = append(p.lives, Life{Process: p.Name, PID: cmd.Process.Pid, Started: history.Now()})
	go p.reap(cmd, p.gone)
	return nil
}

func (p *Process) reap(cmd *exec.Cmd, gone chan struct{}) {
	err := cmd.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	life := &p.lives[len(p.lives)-1]
	life.Gone, life.Status = history.Now(), "exit status 0"
	if err != nil {
		life.Status = err.Error()
	}
	p.cmd = nil
	close(gone)
}

// signal sends a signal to the present life, and returns what closes when it is gone.
func (p *Process) signal(s syscall.Signal) (<-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return nil, fmt.Errorf("signal %s: it does not run", p.Name)
	}
	life := &p.lives[len(p.lives)-1]
	if life.Signalled == 0 {
		life.Signalled = history.Now()
	}
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return nil, fmt.Errorf("signal %s: %w", p.Name, err)
	}
	return p.gone, nil
}

// Excuse says that the last life was right to end by itself.
func (p *Process) Excuse() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lives[len(p.lives)-1].Excused = true
}

// PID is that of the present life, 0 if there is none.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Freeze sends SIGSTOP: the process stands still, wherever it is, until Thaw.
func (p *Process) Freeze() error { return p.hold(syscall.SIGSTOP) }

// Thaw sends SIGCONT.
func (p *Process) Thaw() error { return p.hold(syscall.SIGCONT) }

func (p *Process) hold(s syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return fmt.Errorf("signal %s: it does not run", p.Name)
	}
	if err := p.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("signal %s: %w", p.Name, err)
	}
	life := &p.lives[len(p.lives)-1]
	if life.Frozen = 0; s == syscall.SIGSTOP {
		life.Frozen = history.Now()
	}
	return nil
}

// Kill sends SIGKILL and returns when the process is gone.
func (p *Process) Kill() (Life, error) {
	gone, err := p.signal(syscall.SIGKILL)
	if err != nil {
		return Life{}, err
	}
	<-gone
	lives := p.Lives()
	return lives[len(lives)-1], nil
}

// Stop sends SIGTERM, and SIGKILL when that took too long; it reports whether the process ended by itself.
func (p *Process) Stop(patience time.Duration) bool {
	gone, err := p.signal(syscall.SIGTERM)
	if err != nil {
		return true
	}
	select {
	case <-gone:
		return true
	case <-time.After(patience):
	}
	if gone, err = p.signal(syscall.SIGKILL); err == nil {
		<-gone
	}
	return false
}

// Runs says whether the process lives.
func (p *Process) Runs() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd != nil
}

// Lives returns every life so far.
func (p *Process) Lives() []Life {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]Life(nil), p.lives...)
}

// Pause stops the process for a time, as when its machine stands still, and lets it go on.
func (p *Process) Pause(ctx context.Context, d time.Duration) error {
	p.mu.Lock()
	cmd := p.cmd
	p.mu.Unlock()
	if cmd == nil {
		return fmt.Errorf("pause %s: it does not run", p.Name)
	}
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return fmt.Errorf("pause %s: %w", p.Name, err)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
		return fmt.Errorf("let %s go on: %w", p.Name, err)
	}
	return nil
}
