package process

import (
	"bytes"
	"cmp"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// WaitLimit bounds each wait for a process. It is so long that only a failing test reaches it, even on a busy machine.
const WaitLimit = 90 * time.Second

// Command returns a weir command that is killed at the end of the test.
func Command(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	return exec.CommandContext(t.Context(), Weir(t), args...)
}

// Launch starts cmd, which must have been made with the test's context, and collects its output unless cmd sends that elsewhere.
// The test's cleanup waits for the process and for the descendants that share its output. After a failure it prints the end of
// that output.
func Launch(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := launch(t, cmd)
	t.Cleanup(func() {
		<-p.exited
		if output := p.Output(); t.Failed() {
			const tail = 3000
			t.Logf("end of the output of %s:\n%s", cmd, output[max(0, len(output)-tail):])
		}
	})
	return p
}

// Run runs cmd to its end, checks its exit code, and returns its output.
func Run(t testing.TB, code int, cmd *exec.Cmd) string {
	t.Helper()
	p := launch(t, cmd)
	p.RequireExit(t, code)
	return p.Output()
}

func launch(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{cmd: cmd}
	if cmd.Stdout == nil && cmd.Stderr == nil {
		cmd.Stdout, cmd.Stderr = &p.output, &p.output
	}
	cmd.WaitDelay = cmp.Or(cmd.WaitDelay, WaitLimit)
	if err := p.start(nil); err != nil {
		t.Fatal(err)
	}
	return p
}

// Output returns what a process of [Launch] has printed so far.
func (p *Process) Output() string { return p.output.String() }

// AwaitOutput waits until a process of [Launch] has printed text.
func (p *Process) AwaitOutput(t testing.TB, text string) {
	t.Helper()
	for deadline := time.Now().Add(WaitLimit); ; time.Sleep(10 * time.Millisecond) {
		running := p.Running() // read first: the output is complete once the process has exited
		if strings.Contains(p.Output(), text) {
			return
		}
		if !running {
			t.Fatalf("%s ended with %v and did not print %q", p.cmd, p.cmd.ProcessState, text)
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s did not print %q within %v", p.cmd, text, WaitLimit)
		}
	}
}

// AwaitExit waits for the exit and returns the exit code, which is -1 if a signal has ended the process.
func (p *Process) AwaitExit(t testing.TB) int {
	t.Helper()
	select {
	case <-p.exited:
	case <-time.After(WaitLimit):
		t.Fatalf("%s did not exit within %v\n%s", p.cmd, WaitLimit, p.Output())
	}
	return p.cmd.ProcessState.ExitCode()
}

// RequireExit waits for the exit and checks the exit code.
func (p *Process) RequireExit(t testing.TB, code int) {
	t.Helper()
	if p.AwaitExit(t) != code {
		t.Fatalf("%s ended with %v, expected exit status %d\n%s", p.cmd, p.cmd.ProcessState, code, p.Output())
	}
}

// buffer is a bytes.Buffer that a test can read while the process writes.
type buffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
