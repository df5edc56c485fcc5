package process

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

// PgBouncer starts that pooler in front of a PostgreSQL server on loopback, and returns its port. Each setting is a line of its
// configuration file.
func PgBouncer(t testing.TB, serverPort int, user string, settings ...string) int {
	t.Helper()
	program := testenv.Program(t, "pgbouncer")
	address := netip.MustParseAddrPort(FreeAddresses(t, 1)[0])
	config := fmt.Sprintf("[databases]\n* = host=127.0.0.1 port=%d user=%s\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %d\n"+
		"unix_socket_dir =\nauth_type = any\n%s\n", serverPort, user, address.Port(), strings.Join(settings, "\n"))
	if os.Getuid() == 0 {
		config += "user = nobody\n"
	}
	file := filepath.Join(t.TempDir(), "pgbouncer.ini")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	Launch(t, exec.CommandContext(t.Context(), program, file))
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", address.String())
		return err == nil && conn.Close() == nil
	}, time.Minute, 10*time.Millisecond)
	return int(address.Port())
}
