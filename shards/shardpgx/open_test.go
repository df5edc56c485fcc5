//go:build full

package shardpgx_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards/shardpgx"
)

// passwordsAt rejects every connection, and returns the passwords that it was given.
func passwordsAt(listener net.Listener) <-chan string {
	passwords := make(chan string, 16)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			server := pgproto3.NewBackend(conn, conn)
			_, _ = server.ReceiveStartupMessage()
			server.Send(&pgproto3.AuthenticationCleartextPassword{})
			_ = server.Flush()
			message, _ := server.Receive()
			if given, ok := message.(*pgproto3.PasswordMessage); ok {
				passwords <- given.Password
			}
			_ = conn.Close()
		}
	}()
	return passwords
}

func TestEachConnectionReadsThePasswordFile(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	passwords, file := passwordsAt(listener), filepath.Join(t.TempDir(), "pgpass")
	db, err := shardpgx.Open(fmt.Sprintf("postgres://app@%s/app?sslmode=disable&passfile=%s", listener.Addr(), file))
	require.NoError(t, err)
	defer func() { _ = db.Close() }()
	for _, password := range []string{"first", "rotated"} {
		require.NoError(t, os.WriteFile(file, []byte("*:*:*:app:"+password+"\n"), 0o600))
		require.Error(t, db.PingContext(t.Context()))
		require.Len(t, passwords, 1)
		require.Equal(t, password, <-passwords)
	}
}
