//go:build nightly

package operations

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	// machineVar names the machine in commands that the ssh stand-in runs.
	machineVar = "WEIR_TEST_MACHINE"
	// databaseHost is "db". The test, the workstation and PostgreSQL share it.
	databaseHost = "192.0.2.200"
)

// site is a workstation and the empty machines s1 to s8. Unlike those of package hosts, the machines have non-loopback
// addresses and their own files and users, and the kernel forwards their packets, so a busy test process cannot delay
// them. The network has no route to the outside.
type site struct {
	t *testing.T
	// ran records the command blocks that succeeded.
	ran map[block]bool
}

func newSite(t *testing.T) *site {
	s := &site{t: t, ran: map[block]bool{}}
	for _, dir := range []string{"examples/three-machines", "deploy/systemd", "deploy/config", "deploy/packages/scripts", "cmd/weir/internal/demo"} {
		require.NoError(t, os.CopyFS(workPath("workstation", dir), os.DirFS(filepath.Join(repository, dir))))
	}
	require.NoError(t, os.CopyFS(workPath("bin"), os.DirFS("testdata/bin")))
	require.NoError(t, os.WriteFile(workPath("bin/systemctl"), []byte(readFile(t, "/proc/self/exe")), 0o755))
	require.NoError(t, os.WriteFile(workPath("hosts"), []byte("127.0.0.1 localhost\n"+databaseHost+" db\n"), 0o644))
	require.NoError(t, os.WriteFile(workPath("shell.env"), nil, 0o600))
	s.sh("ip link add name lan up type bridge; ip addr add " + databaseHost + "/24 dev lan")
	for n := 1; n <= 8; n++ {
		s.boot(n)
	}
	return s
}

func (s *site) boot(n int) {
	name := "s" + strconv.Itoa(n)
	cmd := exec.Command("testdata/boot", workPath(name))
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET}
	output, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	_, err = fmt.Fscanf(output, "ready\n")
	require.NoError(s.t, err, "boot %s", name)
	require.NoError(s.t, os.WriteFile(workPath(name+".pid"), []byte(strconv.Itoa(cmd.Process.Pid)), 0o600))
	s.sh(fmt.Sprintf(`ip link add name %[1]s master lan up type veth peer name eth0 netns %[2]d
		ssh root@%[1]s 'ip addr add 192.0.2.%[3]d/24 dev eth0 && ip link set eth0 up'`, name, cmd.Process.Pid, n))
}

// prelude keeps exported variables from one script to the next, and fails a script that leaves a loop by `|| break`.
const prelude = `source ../shell.env
trap 'export -p >"$WEIR_OPERATIONS_DIR/shell.env"' EXIT
break() { exit 1; }
`

// try runs a script on the workstation. It stops at the first command that fails.
func (s *site) try(script string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), "bash", "-euo", "pipefail", "-c", prelude+script)
	cmd.Dir = workPath("workstation")
	cmd.Env = []string{
		"PATH=" + workPath("bin") + ":/usr/sbin:/usr/bin:/sbin:/bin", workDirVar + "=" + workPath(), binaryVar + "=" + os.Getenv(binaryVar),
	}
	output, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

func (s *site) sh(script string) string {
	s.t.Helper()
	output, err := s.try(script)
	require.NoError(s.t, err, "%s\n%s", script, output)
	return output
}

// run runs command blocks verbatim.
func (s *site) run(blocks ...block) {
	s.t.Helper()
	require.NotEmpty(s.t, blocks, "the page has no such section")
	for _, b := range blocks {
		output := s.sh(b.script)
		s.t.Logf("%s\n%s%s", b.section, b.script, output)
		s.ran[b] = true
	}
}

func (s *site) requireRan(blocks []block) {
	for _, b := range blocks {
		require.True(s.t, s.ran[b], "a command block of %q was not run", b.section)
	}
	count(s.t, "command blocks run", len(s.ran), len(blocks))
}

// pids identifies the running units of the founders.
func (s *site) pids() []string {
	return strings.Fields(s.sh(`for host in s1 s2 s3; do ssh root@$host systemctl is-active weir-server weir-agent; done; paste ../s[123].weir-*.pid`))
}

// query decodes the JSON output of a weir command.
func (s *site) query(t require.TestingT, command string, into any) {
	output, err := s.try("weir " + command + " -o json")
	require.NoError(t, err, output)
	require.NoError(t, json.Unmarshal([]byte(output), into), output)
}
