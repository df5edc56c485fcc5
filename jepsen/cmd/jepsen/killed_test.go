//go:build nightly

package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// killedWithin is the longest delay before a kill. It covers the setup of a run and its first faults.
const killedWithin = 20 * time.Second

// mark is the environment variable that tags every process started by this test's harness.
const mark = "JEPSEN_TEST_MARK"

// TestMain doubles as the harness.
func TestMain(m *testing.M) {
	if os.Getenv(mark) != "" {
		os.Exit(start(os.Args[1:]))
	}
	os.Exit(m.Run())
}

func TestAKilledHarnessLeavesNothing(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("checking for leaked mounts and namespaces needs root")
	}
	seed, kills := testflag.Seed(), testflag.Runs(20)
	t.Logf("rerun: go test -tags full,nightly ./jepsen/cmd/jepsen -run %s -seed %d -runs %d", t.Name(), seed, kills)
	binary, err := process.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	r := rand.New(rand.NewPCG(seed, 0))
	for n := range kills {
		killOnce(t, r, n, binary)
	}
}

// killOnce starts a harness with faults, kills it or one of its inner processes, and checks for leaked resources.
func killOnce(t *testing.T, r *rand.Rand, n int, binary string) {
	t.Helper()
	dir, name := t.TempDir(), fmt.Sprintf("%d-%d", os.Getpid(), n)
	harness := exec.CommandContext(t.Context(), "/proc/self/exe", "run", "--time", "60s", "--binary", binary, "--dir", dir, "--seed",
		strconv.Itoa(n+1))
	harness.Env = append(os.Environ(), mark+"="+name)
	var out bytes.Buffer
	harness.Stdout, harness.Stderr = &out, io.Discard
	require.NoError(t, harness.Start())
	after := time.Duration(r.Int64N(int64(killedWithin)))
	time.Sleep(after)
	victims, all := []int{harness.Process.Pid}, marked(name)
	for pid, command := range all {
		if strings.HasPrefix(command, "/proc/self/exe") {
			victims = append(victims, pid)
		}
	}
	victim := victims[0]
	if n%3 == 2 {
		victim = victims[r.IntN(len(victims))]
	}
	killed, err := os.FindProcess(victim)
	require.NoError(t, err)
	require.NoError(t, killed.Kill())
	_ = harness.Wait() // it was killed; its output is complete now
	t.Logf("kill %d: after %v, one of %d processes; last output: %s", n+1, after.Round(time.Millisecond), len(all), lastLine(out.String()))
	left := func() []string { return leftovers(name, dir, harness.Process.Pid) }
	require.Eventually(t, func() bool { return len(left()) == 0 }, 20*time.Second, 50*time.Millisecond, "left behind: %v", left())
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

// marked returns the harness and its descendants.
func marked(name string) map[int]string {
	found := map[int]string{}
	paths, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(raw, []byte(mark+"="+name+"\x00")) {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		command, _ := os.ReadFile(filepath.Join(filepath.Dir(path), "cmdline"))
		found[pid] = strings.ReplaceAll(string(command), "\x00", " ")
	}
	return found
}

// leftovers lists processes, mounts, loop devices and control groups of a harness. Its networks are those of its processes.
func leftovers(name, dir string, pid int) (list []string) {
	for pid, command := range marked(name) {
		list = append(list, fmt.Sprintf("process %d (%s)", pid, command))
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil || bytes.Contains(mounts, []byte(dir)) {
		list = append(list, "a mount")
	}
	devices, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, device := range devices {
		if file, err := os.ReadFile(device); err == nil && bytes.Contains(file, []byte(dir)) {
			list = append(list, device)
		}
	}
	groups, _ := filepath.Glob(fmt.Sprintf("/sys/fs/cgroup/*/weir-jepsen-%d", pid))
	return append(list, groups...)
}
