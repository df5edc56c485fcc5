//go:build full

package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
)

// Each unit's command becomes ready without a leader, and only its main process sends notifications.
func TestSystemdNotifications(t *testing.T) {
	t.Parallel()
	a := process.FreeAddresses(t, 4)
	server := "--plaintext --id s1 --peer s1=" + a[0] + "=" + a[1] + " --peer s2=" + a[2] + "=" + a[3]
	for _, tc := range []struct{ role, flags string }{
		{"server", server}, {"server", server + " --agent"}, {"agent", "--node n1 --servers " + a[1]},
	} {
		t.Run(tc.role, func(t *testing.T) {
			require.Equal(t, "notify", unitSetting(t, tc.role, "Type"))
			dir := t.TempDir()
			socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "@weir-test-" + strconv.Itoa(os.Getpid())})
			require.NoError(t, err)
			defer func() { require.NoError(t, socket.Close()) }()
			raw, err := socket.SyscallConn()
			require.NoError(t, err)
			require.NoError(t, raw.Control(func(fd uintptr) {
				require.NoError(t, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PASSCRED, 1))
			}))
			require.NoError(t, socket.SetReadDeadline(time.Now().Add(time.Minute)))

			line := strings.NewReplacer("/var/lib/weir", dir, "$WEIR_FLAGS", tc.flags).Replace(unitSetting(t, tc.role, "ExecStart"))
			cmd := process.Command(t, strings.Fields(line)[1:]...)
			cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket.LocalAddr().String())
			p := process.Launch(t, cmd)
			expect := func(state string) {
				data, control := make([]byte, 256), make([]byte, 256)
				n, controlSize, _, _, err := socket.ReadMsgUnix(data, control)
				require.NoError(t, err)
				require.Contains(t, strings.Split(string(data[:n]), "\n"), state)
				messages, err := syscall.ParseSocketControlMessage(control[:controlSize])
				require.NoError(t, err)
				sender, err := syscall.ParseUnixCredentials(&messages[0])
				require.NoError(t, err)
				require.EqualValues(t, p.PID(), sender.Pid)
			}
			expect("READY=1")
			require.DirExists(t, filepath.Join(dir, tc.role))
			require.NoError(t, p.Signal(syscall.SIGTERM))
			expect("STOPPING=1")
			p.RequireExit(t, 0)
		})
	}
}

func TestSystemdAcceptsTheUnits(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "systemd-analyze")
	for _, role := range []string{"server", "agent"} {
		path := filepath.Join(t.TempDir(), "weir-"+role+".service")
		unit := strings.ReplaceAll(unitText(t, role), "/usr/local/bin/weir", process.Weir(t))
		require.NoError(t, os.WriteFile(path, []byte(unit), 0o644))
		out, err := exec.Command("systemd-analyze", "verify", path).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NotContains(t, string(out), "weir-", "unknown settings are only warnings")
	}
}
