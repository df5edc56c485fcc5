package conformance

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

// worker is the process under test.
type worker struct {
	cmd    *exec.Cmd
	exited chan struct{}
	stderr *os.File

	output *os.File // the writing end of its standard output
	marker string
	mu     sync.Mutex
	marks  []func() // one for each marker that is in the pipe
}

// startWorker passes each line of the command's output to onLine.
func startWorker(command, env []string, onLine func(string)) (*worker, error) {
	stderr, err := os.CreateTemp("", "weir-conformance-")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(stderr.Name()) // the descriptor keeps it
	lines, output, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, stderr.Close())
	}
	w := &worker{exited: make(chan struct{}), stderr: stderr, output: output, marker: rand.Text()}
	w.cmd = exec.Command(command[0], command[1:]...) //nolint:noctx // close ends the whole process group
	w.cmd.Env, w.cmd.Stdout, w.cmd.Stderr = env, output, stderr
	w.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := w.cmd.Start(); err != nil {
		return nil, errors.Join(err, lines.Close(), output.Close(), stderr.Close())
	}
	go w.read(lines, onLine)
	go func() {
		_ = w.cmd.Wait() // a check reads the exit status
		close(w.exited)
	}()
	return w, nil
}

func (w *worker) read(pipe *os.File, onLine func(string)) {
	defer pipe.Close() //nolint:errcheck // it is only read
	for lines := bufio.NewReader(pipe); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		if !strings.HasSuffix(line, w.marker+"\n") {
			onLine(line)
			continue
		}
		w.mu.Lock()
		mark := w.marks[0]
		w.marks = w.marks[1:]
		w.mu.Unlock()
		mark()
	}
}

// mark calls fn after every line that the worker has printed so far, and before every later one. It returns after that.
func (w *worker) mark(fn func()) {
	done := make(chan struct{})
	w.mu.Lock()
	w.marks = append(w.marks, func() {
		fn()
		close(done)
	})
	w.mu.Unlock()
	if _, err := fmt.Fprintln(w.output, w.marker); err == nil { // it fails only when the check is over
		<-done
	}
}

func (w *worker) signal(s syscall.Signal) { _ = w.cmd.Process.Signal(s) } // a check notices if it has exited

func (w *worker) hasExited() bool {
	select {
	case <-w.exited:
		return true
	default:
		return false
	}
}

// close kills the worker, and returns the end of its standard error.
func (w *worker) close() string {
	_ = syscall.Kill(-w.cmd.Process.Pid, syscall.SIGKILL) // they may all have exited
	<-w.exited
	_ = w.output.Close()
	defer w.stderr.Close() //nolint:errcheck // it has been removed
	info, err := w.stderr.Stat()
	if err != nil {
		return ""
	}
	tail := make([]byte, min(info.Size(), 2000))
	n, _ := w.stderr.ReadAt(tail, info.Size()-int64(len(tail)))
	return strings.ToValidUTF8(string(tail[:n]), "")
}
