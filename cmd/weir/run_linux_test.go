//go:build full

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/process"
)

// stubbornTree takes a file lock that all its descendants inherit, so the lock is free only when every one of them is gone. They
// ignore SIGTERM, and leave the process group, the session and their parent.
const stubbornTree = `exec 9<"$0"
flock -n 9 || echo OVERLAP
trap '' TERM
sleep 100 &
(setsid sh -c '(sleep 100 &); echo started; sleep 100' &)
wait`

const nobody = 65534

// wrapper returns a weir run in a process group of its own. Its lease is long enough to outlast the stalls of a busy machine.
func (s singleServer) wrapper(t *testing.T, args ...string) *exec.Cmd {
	cmd := process.Command(t, append([]string{"run", "--servers", s.address, "--lease", "10s"}, args...)...)
	cmd.Dir = "/" // another user cannot enter the test's directories
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second // a paused watchdog keeps the output open
	return cmd
}

func watchdogOf(t *testing.T, wrapper int) int {
	paths, err := filepath.Glob("/proc/[0-9]*/status")
	require.NoError(t, err)
	for _, path := range paths {
		if status, _ := os.ReadFile(path); strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", wrapper)) {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			require.NoError(t, err)
			return pid
		}
	}
	t.Fatal("the wrapper has no child")
	return 0
}

type runFault struct {
	name                            string
	wrapper, processGroup, watchdog syscall.Signal
	needsNamespace                  bool
}

func TestRunEndsTheProcessTreeBeforeASuccessorStarts(t *testing.T) {
	t.Parallel()
	needPrograms(t, "flock", "setsid", "unshare")
	for _, mode := range []struct {
		name, namespace string
		root            bool
	}{{"user", "auto", false}, {"user in a namespace", "always", false}, {"root", "auto", true}} {
		t.Run(mode.name, func(t *testing.T) {
			t.Parallel()
			var user *syscall.Credential
			if !mode.root && os.Geteuid() == 0 {
				user = &syscall.Credential{Uid: nobody, Gid: nobody}
			}
			namespaced := mode.root || mode.namespace == "always"
			if namespaced {
				skipWithoutNamespaces(t, user, !mode.root)
			}
			server := startSingleServer(t)
			var cases sync.WaitGroup // they mostly wait, so they need not be limited to one per processor
			for _, fault := range []runFault{
				{name: "terminated", wrapper: syscall.SIGTERM},
				{name: "paused", wrapper: syscall.SIGSTOP},
				{name: "process group paused", processGroup: syscall.SIGSTOP},
				{name: "killed", processGroup: syscall.SIGKILL},
				{name: "watchdog killed", watchdog: syscall.SIGKILL},
				{name: "terminated with a paused watchdog", wrapper: syscall.SIGTERM, watchdog: syscall.SIGSTOP},
				{name: "paused and watchdog killed", wrapper: syscall.SIGSTOP, watchdog: syscall.SIGKILL, needsNamespace: true},
			} {
				if namespaced || !fault.needsNamespace {
					cases.Go(func() {
						t.Run(fault.name, func(t *testing.T) { fault.run(t, server, user, mode.namespace) })
					})
				}
			}
			cases.Wait()
		})
	}
}

func skipWithoutNamespaces(t *testing.T, user *syscall.Credential, unprivileged bool) {
	flags := "-pf"
	if unprivileged {
		flags = "-rpf"
	}
	probe := exec.Command("unshare", flags, "--mount-proc", "true")
	probe.SysProcAttr = &syscall.SysProcAttr{Credential: user}
	if out, err := probe.CombinedOutput(); err != nil {
		t.Skipf("this system does not allow the namespace: %s", out)
	}
}

func (f runFault) run(t *testing.T, server singleServer, user *syscall.Credential, namespace string) {
	lock, err := os.CreateTemp("", "weir-run-") //nolint:usetesting // another user must be able to open it
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.Remove(lock.Name()) })
	require.NoError(t, lock.Chmod(0o644))
	require.NoError(t, lock.Close())
	start := func() *process.Process {
		cmd := server.wrapper(t, filepath.Base(lock.Name()), "--stop-grace", "300ms", "--pid-namespace", namespace,
			"--", "sh", "-c", stubbornTree, lock.Name())
		cmd.SysProcAttr.Credential = user
		return process.Launch(t, cmd)
	}
	first := start()
	first.AwaitOutput(t, "started\n")
	second := start()
	second.AwaitOutput(t, "writes are allowed")
	require.Error(t, exec.Command("flock", "-n", lock.Name(), "true").Run(), "the first tree must hold the lock")

	watchdog := watchdogOf(t, first.PID())
	require.NoError(t, syscall.Kill(first.PID(), f.wrapper))
	require.NoError(t, syscall.Kill(-first.PID(), f.processGroup))
	if f.watchdog != 0 {
		require.NoError(t, syscall.Kill(watchdog, f.watchdog))
	}
	// A wrapper that has only lost its watchdog reports a failure, and may then be its own successor.
	wait(t, "a successor", func(context.Context) string {
		if strings.Count(first.Output()+second.Output(), "started\n") < 2 {
			return "the command has started only once"
		}
		return ""
	})
	require.NotContains(t, first.Output()+second.Output(), "OVERLAP")
	if f.processGroup == syscall.SIGKILL { // the successor has not waited for the lease
		second.AwaitOutput(t, "reported the exit of another worker")
	}
}

func TestRunStartsOneCommandPerShard(t *testing.T) {
	t.Parallel()
	server := startSingleServer(t)
	// The outer shell dies of SIGTERM at once, and the inner one must still get its grace period.
	const script = `[ $WEIR_SHARD = 1 ] && { printf 'no route\npassword=hunter2\n' >&2; exit 7; }
(trap 'sleep 0.2; echo flushed; exit' TERM; sleep 100 & echo "$WEIR_GROUP $WEIR_SHARD/$WEIR_SHARD_COUNT $WEIR_TOKEN $0"; wait) &
wait`
	_, err := server.api.CreateGroup(t.Context(), &weirv1.CreateGroupRequest{Name: "jobs", Count: 2})
	require.NoError(t, err)
	wrapper := process.Launch(t, server.wrapper(t, "jobs", "--", "sh", "-c", script, "--help, a b"))
	const failure = "the command exited with status 7" // and nothing that it has printed
	var token uint64
	wait(t, "a running and a failed shard", func(ctx context.Context) string {
		resp, err := weirv1.NewGroupsClient(server.api).ListShards(ctx, &weirv1.ListShardsRequest{Group: "jobs"})
		if err != nil || resp.GetShards()[0].GetToken() == 0 ||
			resp.GetShards()[1].GetDetail() != failure || resp.GetShards()[1].GetOutput() != "" {
			return fmt.Sprint(resp, err)
		}
		token = resp.GetShards()[0].GetToken()
		return ""
	})
	wrapper.AwaitOutput(t, fmt.Sprintf("jobs 0/2 %d --help, a b\n", token))
	_, err = server.api.RequestBarrier(t.Context(), "jobs", "checkpoint")
	require.ErrorContains(t, err, "BARRIER_UNSUPPORTED")
	require.ErrorContains(t, err, "weir run")
	require.NoError(t, wrapper.Signal(closeTerminal()))
	wrapper.RequireExit(t, 0)
	require.Contains(t, wrapper.Output(), "no route\npassword=hunter2\n")
	require.Contains(t, wrapper.Output(), "flushed")

	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"jobs --shards 3 -- true", "SHARD_COUNT_MISMATCH", 3},
		{"jobs -- /no/such/program", "/no/such/program", 2},
		{"Jobs -- true", "lowercase", 2},
		{"jobs --lease 1m -- true", "30s", 2},
		{"jobs --health-check true --health-interval 20s -- true", "half of --health-deadline", 2},
		{"jobs --max-write 6s -- true", "half of --lease", 2},
	} {
		require.Contains(t, process.Run(t, c.code, server.wrapper(t, strings.Fields(c.line)...)), c.want)
	}
}

func TestRunInitializesTheLargePackagesOnlyOnce(t *testing.T) {
	t.Parallel()
	cmd := startSingleServer(t).wrapper(t, "jobs", "--", "sh", "-c", "echo started >&2; exec sleep 100")
	cmd.Env = append(cmd.Environ(), "GODEBUG=inittrace=1")
	wrapper := process.Launch(t, cmd)
	wrapper.AwaitOutput(t, "started\n")
	require.Greater(t, strings.Count(wrapper.Output(), "init os @"), 1, "the watchdogs must be traced too")
	for _, name := range []string{"weir/api/weirv1", "weir/internal/base/redact", "client_golang/prometheus", "google.golang.org/grpc"} {
		require.Equal(t, 1, strings.Count(wrapper.Output(), name+" @"), name)
	}
}

func TestRunGivesConcurrentCommandsDifferentProcessIDs(t *testing.T) {
	t.Parallel()
	needPrograms(t, "unshare")
	var user *syscall.Credential
	if os.Geteuid() == 0 {
		user = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	skipWithoutNamespaces(t, user, true)
	server := startSingleServer(t)
	// Moving the counter stands in for a command that has forked its way out of its range. Only root keeps the privilege for that.
	const script = `if echo 1 2>/dev/null >/proc/sys/kernel/ns_last_pid; then
	while [ $(cat /proc/sys/kernel/ns_last_pid) -lt 300 ]; do sleep 1; done
fi
sh -c 'echo "ids $PPID $$ of $WEIR_SHARD"; exec sleep 100'`
	seen := map[string]bool{}
	for i, credential := range []*syscall.Credential{nil, user} {
		cmd := server.wrapper(t, "ids"+strconv.Itoa(i), "--shards", "2", "--pid-namespace", "always", "--", "sh", "-c", script+"; true")
		cmd.SysProcAttr.Credential = credential
		wrapper := process.Launch(t, cmd)
		wrapper.AwaitOutput(t, " of 0\n")
		wrapper.AwaitOutput(t, " of 1\n")
		for _, ids := range regexp.MustCompile(`ids (\d+) (\d+) of`).FindAllStringSubmatch(wrapper.Output(), -1) {
			seen[ids[1]], seen[ids[2]] = true, true
		}
	}
	require.Len(t, seen, 8)
}

func TestRunRestartsACommandThatFailsItsHealthCheck(t *testing.T) {
	t.Parallel()
	server := startSingleServer(t)
	wrapper := process.Launch(t, server.wrapper(t, "jobs", "--shards", "2", "--http", "127.0.0.1:0",
		"--health-check", `[ $WEIR_SHARD = 0 ] || { echo no heartbeat >&2; exit 3; }`, "--health-interval", "500ms", "--health-deadline", "4s",
		"--", "sh", "-c", `echo "started $WEIR_SHARD" >&2; exec sleep 100`))
	wait(t, "a failed health check", func(ctx context.Context) string {
		resp, err := weirv1.NewGroupsClient(server.api).ListShards(ctx, &weirv1.ListShardsRequest{Group: "jobs"})
		const want = "the health check failed: the command exited with status 3"
		if err != nil || !strings.HasSuffix(resp.GetShards()[1].GetDetail(), want) ||
			strings.Count(wrapper.Output(), "started 1\n") < 2 {
			return fmt.Sprint(resp, err)
		}
		return ""
	})
	require.Equal(t, 1, strings.Count(wrapper.Output(), "started 0\n"))
	require.Contains(t, wrapper.Output(), "no heartbeat\n")

	base := regexp.MustCompile(`(http://\S+)/readyz`).FindStringSubmatch(wrapper.Output())[1]
	for path, want := range map[string]string{"/readyz": "^ok", "/metrics": `weir_worker_handler_failures_total\{.*"HANDLER_STUCK"\} [1-9]`} {
		response, err := http.Get(base + path)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Regexp(t, want, string(body))
	}
}
