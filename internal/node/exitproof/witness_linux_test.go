//go:build full

package exitproof

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

const (
	scope = "group"
	// quiet is long enough for several polls and a report.
	quiet   = 5 * pollPeriod
	patient = 30 * time.Second
)

// The test binary is also the worker that the tests pause and kill.
func TestMain(m *testing.M) {
	if text := os.Getenv("EXITPROOF_WORKER"); text != "" {
		if err := runWorker(text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

type workerConfig struct {
	Worker

	Dirs  []string
	Child bool
	// Death is a key of deaths, which the handler of the shard "guilty" calls.
	Death        string
	CrashReports bool
}

// runWorker prints its process id, and lives until its input is closed. So does its child.
func runWorker(text string) error {
	var config workerConfig
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		return err
	}
	m, err := new(Process).Join(Config{
		Dirs: config.Dirs, Scope: scope, CrashReports: config.CrashReports, Report: func(context.Context, Worker) bool { return false },
	})
	if err != nil {
		return err
	}
	if err := m.Record(config.Worker); err != nil {
		return err
	}
	if config.Child {
		child := exec.CommandContext(context.Background(), "cat")
		child.Stdin, child.ExtraFiles = os.Stdin, []*os.File{os.Stderr, os.Stderr, os.Stderr, os.Stderr}
		if err := child.Start(); err != nil {
			return err
		}
	}
	fmt.Println(os.Getpid())
	if config.Death != "" {
		m.Attribute("innocent")
		go func() { deaths[config.Death](m, m.Attribute("guilty")) }()
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

type worker struct {
	*exec.Cmd

	input *os.File
	pid   int // in its own namespace
}

func startWorker(t *testing.T, config workerConfig, attributes *syscall.SysProcAttr) (*worker, error) {
	t.Helper()
	text, err := json.Marshal(config)
	require.NoError(t, err)
	read, write, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = read.Close(), write.Close() })
	w := &worker{Cmd: exec.CommandContext(t.Context(), os.Args[0]), input: write}
	w.Env, w.Stdin, w.Stderr, w.SysProcAttr = append(os.Environ(), "EXITPROOF_WORKER="+string(text)), read, os.Stderr, attributes
	if config.Death != "" {
		w.Stderr = nil
	}
	out, err := w.StdoutPipe()
	require.NoError(t, err)
	if err := w.Start(); err != nil {
		return nil, err
	}
	t.Cleanup(w.kill)
	_, err = fmt.Fscan(bufio.NewReader(out), &w.pid)
	require.NoError(t, err)
	return w, nil
}

func start(t *testing.T, config workerConfig) *worker {
	t.Helper()
	w, err := startWorker(t, config, nil)
	require.NoError(t, err)
	return w
}

func (w *worker) kill() {
	_ = w.Process.Kill()
	_ = w.Wait()
}

func named(node fsm.NodeName, dirs ...string) workerConfig {
	return workerConfig{Node: node, Incarnation: 7, BootID: NewBootID(), Dirs: dirs}
}

// reports is what the witnesses of a test have told the cluster.
type reports chan Worker

func (r reports) join(t *testing.T, scope string, dirs ...string) reports {
	t.Helper()
	m, err := new(Process).Join(Config{Dirs: dirs, Scope: scope, Report: func(_ context.Context, w Worker) bool {
		r <- w
		return true
	}})
	require.NoError(t, err)
	t.Cleanup(func() { m.Leave(true) })
	return r
}

func witnessIn(t *testing.T, dirs ...string) reports {
	t.Helper()
	return make(reports, 100).join(t, scope, dirs...)
}

func (r reports) next(t *testing.T) Worker {
	t.Helper()
	select {
	case w := <-r:
		return w
	case <-time.After(patient):
		require.FailNow(t, "no exit was reported")
		return Worker{}
	}
}

func (r reports) requireNone(t *testing.T) {
	t.Helper()
	select {
	case w := <-r:
		require.FailNow(t, "an exit was reported", "%+v", w)
	case <-time.After(quiet):
	}
}

func processDirs(dir string) []string {
	dirs, _ := filepath.Glob(filepath.Join(dir, "weir-*", "*"))
	return dirs
}

// A test's lock is inherited by the workers of tests that run in parallel. That does no harm, because witnesses have no records.

func TestAPausedWorkerIsReportedOnlyOnceItIsKilled(t *testing.T) {
	t.Parallel()
	one, two := t.TempDir(), t.TempDir()
	config := named("a", one, two)
	w := start(t, config)
	r := witnessIn(t, one, two)
	require.NoError(t, w.Process.Signal(syscall.SIGSTOP))
	r.requireNone(t)
	w.kill()
	require.Equal(t, config.Worker, r.next(t))
	r.requireNone(t)
	require.Eventually(t, func() bool { return len(processDirs(one))+len(processDirs(two)) == 2 }, patient, pollPeriod)
}

func recurse(depth int) int {
	if depth < 0 {
		return 0
	}
	return recurse(depth+1) + 1
}

var deaths = map[string]func(m *Member, end func()){
	"hang": func(m *Member, _ func()) {
		m.Hung("guilty", "hung")
		m.Hung("innocent", "hung later")
		os.Exit(1)
	},
	"panic": func(*Member, func()) { go func() { panic("bad\xff\n\ngoroutine 1 [running]:\n") }() },
	"panic after the return": func(_ *Member, end func()) {
		end()
		go func() { panic(strings.Repeat("é", 1000)) }()
	},
	"overflow": func(*Member, func()) {
		debug.SetMaxStack(1 << 20)
		os.Exit(recurse(0))
	},
	"memory": func(*Member, func()) {
		if syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Cur: 1 << 36, Max: 1 << 36}) == nil {
			fmt.Println(&make([]byte, 1<<37)[0])
		}
	},
	"unlock": func(*Member, func()) { new(sync.Mutex).Unlock() },
}

func TestAWitnessReportsWhyAProcessHasDied(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		death string
		on    bool
		want  Evidence
	}{
		{"hang", false, Evidence{"guilty", "hung"}},
		{"panic", false, Evidence{}},
		{"panic", true, Evidence{"guilty", "panic: bad"}},
		{"panic after the return", true, Evidence{"", "panic: " + strings.Repeat("é", 124)}},
		{"overflow", true, Evidence{"guilty", "fatal error: stack overflow"}},
		{"memory", true, Evidence{"", "fatal error: out of memory"}},
		{"unlock", true, Evidence{"", "fatal error in internal/sync.(*Mutex).unlockSlow"}},
	} {
		t.Run(c.death, func(t *testing.T) {
			t.Parallel()
			config := named("a", t.TempDir(), t.TempDir())
			config.Death, config.CrashReports = c.death, c.on
			start(t, config)
			require.Equal(t, c.want, witnessIn(t, config.Dirs[1]).next(t).Evidence)
			require.Eventually(t, func() bool { return len(processDirs(config.Dirs[1])) == 1 }, patient, pollPeriod)
		})
	}
}

func TestEvidenceOfBothLanguages(t *testing.T) {
	t.Parallel()
	var cases []struct{ Name, Crash, Hung, Shard, Cause string }
	require.NoError(t, json.Unmarshal(readBounded("testdata/traces.json"), &cases))
	for _, c := range cases {
		dir := t.TempDir()
		for name, text := range map[string]string{"crash": c.Crash, "id-hung": c.Hung, "id-17": `{"shard": "a"}`} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		require.Equal(t, Evidence{c.Shard, c.Cause}, readEvidence(dir, "scope.id"), c.Name)
		require.Empty(t, readEvidence(dir, "scope.other").Shard, c.Name)
	}
}

func TestAChildThatOutlivesItsParentKeepsTheLock(t *testing.T) {
	t.Parallel()
	config := named("a", t.TempDir())
	config.Child = true
	w := start(t, config)
	r := witnessIn(t, config.Dirs...)
	w.kill()
	r.requireNone(t)
	require.NoError(t, w.input.Close())
	require.Equal(t, config.Worker, r.next(t))
}

func TestAReusedProcessIDNeitherHidesNorFakesAnExit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	container := &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWPID | syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}},
	}
	if os.Geteuid() == 0 {
		container = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	}
	first, err := startWorker(t, named("first", dir), container)
	if err != nil {
		t.Skipf("this system allows no PID namespace: %v", err)
	}
	first.kill()
	second, err := startWorker(t, named("second", dir), container)
	require.NoError(t, err)
	require.Equal(t, first.pid, second.pid)
	r := witnessIn(t, dir)
	require.EqualValues(t, "first", r.next(t).Node)
	r.requireNone(t)
}

func TestFilesThatOnlyLookLikeAFreeLockProveNothing(t *testing.T) {
	t.Parallel()
	for name, tamper := range map[string]func(dir string) error{
		"copied":  func(dir string) error { return os.CopyFS(dir+"copy", os.DirFS(dir)) },
		"removed": func(dir string) error { return os.Remove(filepath.Join(dir, lockName)) },
		"replaced": func(dir string) error {
			_ = os.Remove(filepath.Join(dir, lockName))
			return os.WriteFile(filepath.Join(dir, lockName), nil, 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			start(t, named("alive", dir))
			require.NoError(t, tamper(processDirs(dir)[0]))
			witnessIn(t, dir).requireNone(t)
		})
	}
}

func TestOneOfSeveralWitnessesReportsAfterTheMaximumWriteTime(t *testing.T) {
	t.Parallel()
	config := named("a", t.TempDir())
	config.MaxWriteMS = 700
	w := start(t, config)
	r := witnessIn(t, config.Dirs...).join(t, scope, config.Dirs...).join(t, scope, config.Dirs...)
	killed := time.Now()
	w.kill()
	r.next(t)
	require.Greater(t, time.Since(killed), 700*time.Millisecond)
	r.requireNone(t)
}

func TestAReportIsRepeatedUntilTheClusterDecides(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start(t, named("a", dir)).kill()
	var attempts atomic.Int32
	m, err := new(Process).Join(Config{Dirs: []string{dir}, Scope: scope, Report: func(context.Context, Worker) bool {
		return attempts.Add(1) == 3
	}})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(processDirs(dir)) == 1 }, patient, pollPeriod)
	require.EqualValues(t, 3, attempts.Load())
	m.Leave(true)
	require.Empty(t, processDirs(dir))
}

func TestTheRecordOfAnotherScopeStaysUntilItsLeaseIsOver(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start(t, named("a", dir)).kill()
	dead := processDirs(dir)[0]
	make(reports, 1).join(t, "another group", dir).requireNone(t)
	past := time.Now().Add(-fence.MaxWait())
	require.Eventually(t, func() bool { return os.Chtimes(filepath.Join(dead, exitedName), past, past) == nil }, patient, pollPeriod)
	require.Eventually(t, func() bool { return len(processDirs(dir)) == 1 }, patient, pollPeriod)
}

func TestAWorkerThatLeavesWithItsShardsKeepsTheLock(t *testing.T) { // not parallel: a worker that inherits the lock would keep it too
	dir := t.TempDir()
	m, err := new(Process).Join(Config{Dirs: []string{dir}, Scope: scope})
	require.NoError(t, err)
	require.NoError(t, m.Record(named("hung").Worker))
	m.Leave(false)
	r := witnessIn(t, dir)
	r.requireNone(t)
	for _, fd := range m.host.locks[0].fds { // as the exit would
		require.NoError(t, syscall.Close(fd))
	}
	require.EqualValues(t, "hung", r.next(t).Node)
}

func TestADirectoryThatOthersCanWriteToIsNotUsed(t *testing.T) {
	t.Parallel()
	open, linked := t.TempDir(), t.TempDir()
	name := "weir-" + strconv.Itoa(os.Geteuid())
	require.NoError(t, os.Mkdir(filepath.Join(open, name), 0o700))
	require.NoError(t, os.Chmod(filepath.Join(open, name), 0o777))
	require.NoError(t, os.Symlink(t.TempDir(), filepath.Join(linked, name)))
	for _, dir := range []string{open, linked, filepath.Join(open, "missing")} {
		_, err := new(Process).Join(Config{Dirs: []string{dir}, Scope: scope})
		require.Error(t, err, dir)
	}
}
