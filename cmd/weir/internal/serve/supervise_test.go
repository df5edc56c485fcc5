//go:build full

package serve

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/spawn"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fsm"
)

// childEnv makes the test binary act as a supervised child. Its value selects the behaviour.
const childEnv = "WEIR_TEST_CHILD"

// readyEnv names a file that a child creates once it is ready to be stopped.
const readyEnv = "WEIR_TEST_READY"

// beChild sends keepalives for incarnation 7 and exits in the selected way.
func beChild(how string) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	keepalives := os.NewFile(keepaliveFD, "signs")
	if how != "refused" {
		fmt.Fprintln(keepalives, 7) //nolint:errcheck // the test would notice
	}
	switch how {
	case "refused":
		os.Exit(3)
	case "crashes":
		os.Exit(80)
	case "stands still":
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
		time.Sleep(time.Minute) // the signal may take a moment
	}
	_ = os.WriteFile(os.Getenv(readyEnv), nil, 0o600) // the test waits for it
	for ticks := time.NewTicker(10 * time.Millisecond); ; {
		select {
		case <-signals:
			os.Exit(0)
		case <-ticks.C:
			if _, err := fmt.Fprintln(keepalives, 7); err != nil {
				os.Exit(0)
			}
		}
	}
}

// supervised is a supervisor whose successive children follow a script. Later children run until stopped.
type supervised struct {
	*supervisor
	signals chan os.Signal
	ready   string

	mu      sync.Mutex
	started []int
	told    []fsm.Incarnation
}

func supervise(t *testing.T, children ...string) *supervised {
	t.Helper()
	thread := spawn.New()
	t.Cleanup(thread.Close)
	timing := fence.DefaultTiming()
	timing.Heartbeat = 50 * time.Millisecond // keep the lease long: a busy machine may delay a healthy child
	s := &supervised{signals: make(chan os.Signal, 1), ready: filepath.Join(t.TempDir(), "ready")}
	s.supervisor = &supervisor{
		timing: timing, signals: s.signals, log: hclog.NewNullLogger(),
		command: func() *exec.Cmd {
			how := "lives"
			s.mu.Lock()
			if len(s.started) < len(children) {
				how = children[len(s.started)]
			}
			s.mu.Unlock()
			cmd := exec.CommandContext(context.Background(), os.Args[0])
			cmd.Env = append(os.Environ(), childEnv+"="+how, readyEnv+"="+s.ready)
			return cmd
		},
		start: func(cmd *exec.Cmd) error {
			err := thread.Start(cmd)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.started = append(s.started, cmd.Process.Pid)
			return err
		},
		report: func(_ context.Context, inc fsm.Incarnation) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.told = append(s.told, inc)
			return nil
		},
	}
	return s
}

// A crashed or stalled child is reported and restarted; one that shuts down gracefully is not.
func TestSupervisorKillsAStalledAgent(t *testing.T) {
	s := supervise(t, "stands still", "crashes")
	ended := make(chan int, 1)
	go func() {
		code, err := s.run()
		if err != nil {
			code = -1
		}
		ended <- code
	}()
	require.Eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		_, err := os.Stat(s.ready)
		return err == nil && len(s.started) == 3 && len(s.told) == 2
	}, patience, 5*time.Millisecond)
	s.signals <- syscall.SIGTERM
	require.Equal(t, 0, <-ended, "the shutdown stays graceful")
	require.Equal(t, []fsm.Incarnation{7, 7}, s.told, "a graceful shutdown deregisters the node")
	for _, pid := range s.started {
		require.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH, "nothing is left behind")
	}
}

func TestAgentRejectedAtStartupIsNotRestarted(t *testing.T) {
	s := supervise(t, "refused")
	code, err := s.run()
	require.NoError(t, err)
	require.Equal(t, 3, code)
	require.Len(t, s.started, 1)
	require.Empty(t, s.told)
}
