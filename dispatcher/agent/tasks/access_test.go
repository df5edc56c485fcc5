//go:build full

package tasks

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

// hangingUp returns the address of a server that closes every connection.
func hangingUp(t *testing.T) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, listener.Close()) })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.Close() // that is the response
		}
	}()
	return listener.Addr().String()
}

func TestCheckAccess(t *testing.T) {
	dir, server := t.TempDir(), hangingUp(t)
	log, replica := filepath.Join(dir, "log"), filepath.Join(dir, "replica.db")
	require.NoError(t, os.WriteFile(log, nil, 0o600))
	check := func(source, sink string) *weirv1.TaskResult {
		result, err := Run(t.Context(), &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CHECK_ACCESS, Source: source, Sink: sink}, nil)
		require.NoError(t, err)
		return result
	}
	result := check("wal2json:"+log, "sqlite:"+replica)
	require.Nil(t, result.GetFailure())
	require.False(t, result.GetHasSinkFile())
	require.NoFileExists(t, replica)

	require.NoError(t, os.WriteFile(replica, nil, 0o600))
	result = check("postgres://weir@"+server+"/app", "sqlite:"+replica)
	require.Contains(t, result.GetFailure().GetDetail(), server)
	require.True(t, result.GetHasSinkFile())

	require.Contains(t, check("wal2json:"+log+"2", "sqlite:"+replica).GetFailure().GetDetail(), "no such file")
	require.Contains(t, check("wal2json:"+log, "sqlite:"+dir+"/absent/replica.db").GetFailure().GetDetail(), "does not exist")
	for _, scheme := range []string{"postgres", "mysql"} {
		failure := check("wal2json:"+log, scheme+"://weir@"+server+"/app").GetFailure()
		require.Equal(t, reasonSinkUnreachable, failure.GetReason())
		require.Regexp(t, "^the sink database app at "+server+` is unreachable \([a-z ]+\)\. Next step: Check`, failure.GetDetail())
	}
}
