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

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/history"
)

// Role distinguishes servers from agents.
type Role string

// The roles.
const (
	ServerRole Role = "server"
	AgentRole  Role = "agent"
)

// Incarnation is one run of a process, from its start to its exit. Times are CLOCK_BOOTTIME in nanoseconds.
type Incarnation struct {
	Process string `json:"process"`
	PID     int    `json:"pid"`
	Started int64  `json:"started"`
	// Signalled is the time just before the terminating signal, or 0. Gone is when the exit was observed.
	Signalled int64 `json:"signalled,omitempty"`
	Gone      int64 `json:"gone,omitempty"`
	// Status is the exit status.
	Status string `json:"status,omitempty"`
	// Frozen is when the process was paused, or 0 if it is not paused.
	Frozen int64 `json:"frozen,omitempty"`
	// Excused is set if the process exited by itself, and a fault or a procedure explains the exit.
	Excused bool `json:"excused,omitempty"`
}

// StatusRemoved is the [Incarnation.Status] of a server that is no longer a member. Only a removal explains it.
const StatusRemoved = "exit status 77"

// StatusDamaged is the [Incarnation.Status] of a server with a damaged data directory, and StatusDiverged that of a server whose
// state differs from the majority's.
const (
	StatusDamaged  = "exit status 78"
	StatusDiverged = "exit status 79"
)

// FailStop reports whether an [Incarnation.Status] is an exit code by which Weir stops on purpose, for example on a stalled
// disk.
func FailStop(status string) bool {
	const firstCode = 70
	var code int
	_, err := fmt.Sscanf(status, "exit status %d", &code)
	return err == nil && code >= firstCode && status != StatusRemoved
}

// Process is a restartable server or agent.
type Process struct {
	Name string
	Role Role
	// LogFile collects the output of all incarnations.
	LogFile string

	binary string
	args   []string
	dir    string
	env    []string
	piped  bool // see Config.PipeOutput
	// on runs start in the process's network namespace. If nil, the harness's namespace is used.
	on func(start func() error) error

	mu           sync.Mutex
	child        *process.Process // nil unless running
	gone         chan struct{}
	incarnations []Incarnation
	output       *outputPipe // of the latest incarnation; nil unless piped
	// startForbidden makes Start fail.
	startForbidden bool
}

// ErrRunning is returned by Start for a process that is already running.
var ErrRunning = errors.New("already running")

// errStartForbidden is returned by Start after ForbidStart.
var errStartForbidden = errors.New("a fault keeps it down")

// ForbidStart makes Start fail until AllowStart is called. The harness restarts processes that exit, and a fault uses this to
// keep its target down.
func (p *Process) ForbidStart() { p.setStartAllowed(false) }

// AllowStart undoes ForbidStart.
func (p *Process) AllowStart() { p.setStartAllowed(true) }

func (p *Process) setStartAllowed(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.startForbidden = !on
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

// Start starts a new incarnation.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.child != nil {
		return fmt.Errorf("start %s: %w", p.Name, ErrRunning)
	}
	if p.startForbidden {
		return fmt.Errorf("start %s: %w", p.Name, errStartForbidden)
	}
	out, err := os.OpenFile(p.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600) //nolint:gosec // the harness names its own files
	if err != nil {
		return fmt.Errorf("open log of %s: %w", p.Name, err)
	}
	if p.piped {
		p.output, out, err = pipeTo(out)
		if err != nil {
			return fmt.Errorf("pipe the log of %s: %w", p.Name, err)
		}
	}
	defer out.Close()                                                     //nolint:errcheck // the child has its own descriptor
	cmd := exec.CommandContext(context.Background(), p.binary, p.args...) //nolint:gosec // runs the binary under test
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, out, out
	cmd.Env = append(os.Environ(), p.env...)
	if _, err := fmt.Fprintf(out, "==== %s starts at %d: %v\n", p.Name, history.Now(), cmd.Args); err != nil {
		return fmt.Errorf("write log of %s: %w", p.Name, err)
	}
	// EOF on stdin tells the child that the harness has exited, as a fallback for Pdeathsig.
	if _, err := cmd.StdinPipe(); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	// A separate process group keeps Ctrl-C from reaching the child directly.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	child, err := process.StartIn(p.on, cmd)
	if err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	p.child, p.gone = child, make(chan struct{})
	p.incarnations = append(p.incarnations, Incarnation{Process: p.Name, PID: child.PID(), Started: history.Now()})
	go p.reap(child, p.gone)
	return nil
}

func (p *Process) reap(child *process.Process, gone chan struct{}) {
	err := child.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	incarnation := &p.incarnations[len(p.incarnations)-1]
	incarnation.Gone, incarnation.Status = history.Now(), "exit status 0"
	if err != nil {
		incarnation.Status = err.Error()
	}
	p.child = nil
	close(gone)
}

// signal signals the process and returns a channel that is closed on its exit.
func (p *Process) signal(s syscall.Signal) (<-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.child == nil {
		return nil, fmt.Errorf("signal %s: not running", p.Name)
	}
	incarnation := &p.incarnations[len(p.incarnations)-1]
	if incarnation.Signalled == 0 {
		incarnation.Signalled = history.Now()
	}
	if err := p.child.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return nil, fmt.Errorf("signal %s: %w", p.Name, err)
	}
	return p.gone, nil
}

// MarkExitExpected marks the latest exit as expected.
func (p *Process) MarkExitExpected() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.incarnations[len(p.incarnations)-1].Excused = true
}

// PID returns the process id, or 0 if the process is not running.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.child == nil {
		return 0
	}
	return p.child.PID()
}

// Freeze pauses the process with SIGSTOP until Thaw.
func (p *Process) Freeze() error { return p.pauseOrResume(syscall.SIGSTOP) }

// Thaw sends SIGCONT.
func (p *Process) Thaw() error { return p.pauseOrResume(syscall.SIGCONT) }

// pauseOrResume sends SIGSTOP or SIGCONT, and records since when the process is paused.
func (p *Process) pauseOrResume(s syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.child == nil {
		return fmt.Errorf("signal %s: not running", p.Name)
	}
	if err := p.child.Signal(s); err != nil {
		return fmt.Errorf("signal %s: %w", p.Name, err)
	}
	incarnation := &p.incarnations[len(p.incarnations)-1]
	incarnation.Frozen = 0
	if s == syscall.SIGSTOP {
		incarnation.Frozen = history.Now()
	}
	return nil
}

// Kill sends SIGKILL and returns when the process is gone.
func (p *Process) Kill() (Incarnation, error) {
	gone, err := p.signal(syscall.SIGKILL)
	if err != nil {
		return Incarnation{}, err
	}
	<-gone
	return p.Latest(), nil
}

// Stop sends SIGTERM, then SIGKILL after the timeout. It reports whether the process exited in time.
func (p *Process) Stop(timeout time.Duration) bool {
	if p.exitsAfter(syscall.SIGTERM, timeout) {
		return true
	}
	_, _ = p.Kill() // it fails only if the process has exited meanwhile
	return false
}

// stopOrDump is Stop for a process whose lateness is a bug. SIGABRT makes it write the stacks of its goroutines to its log.
func (p *Process) stopOrDump(timeout time.Duration) bool {
	if p.exitsAfter(syscall.SIGTERM, timeout) {
		return true
	}
	if !p.exitsAfter(syscall.SIGABRT, time.Second) {
		_, _ = p.Kill() // as in Stop
	}
	return false
}

func (p *Process) exitsAfter(s syscall.Signal, timeout time.Duration) bool {
	gone, err := p.signal(s)
	if err != nil {
		return true
	}
	select {
	case <-gone:
		return true
	case <-time.After(timeout):
		return false
	}
}

// Running reports whether the process is running.
func (p *Process) Running() bool { return p.PID() != 0 }

// Incarnations returns all incarnations so far.
func (p *Process) Incarnations() []Incarnation {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]Incarnation(nil), p.incarnations...)
}

// Latest returns the latest incarnation, or the zero value if the process has never been started.
func (p *Process) Latest() Incarnation {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.incarnations) == 0 {
		return Incarnation{}
	}
	return p.incarnations[len(p.incarnations)-1]
}

// Names returns the names of processes.
func Names(list []*Process) []string {
	names := make([]string, len(list))
	for i, p := range list {
		names[i] = p.Name
	}
	return names
}
