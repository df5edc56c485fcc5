package shardpgx

import (
	"bufio"
	"bytes"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// recorder is a connection to a server that is never read.
type recorder struct {
	net.Conn

	sent   bytes.Buffer
	closed bool
}

func (r *recorder) Write(p []byte) (int, error) { return r.sent.Write(p) }

func (r *recorder) Close() error {
	r.closed = true
	return nil
}

func encode(t *testing.T, messages ...pgproto3.Message) (encoded []byte) {
	for _, message := range messages {
		var err error
		encoded, err = message.Encode(encoded)
		require.NoError(t, err)
	}
	return encoded
}

// pgx sends its commits as simple queries, and closes a connection after an error. The wire must not depend on either, and no test
// through pgx can show that.
func TestACommitWaitsForPostponedStatementsWhoseFailureClosesTheConnection(t *testing.T) {
	server := &recorder{}
	w := &wire{Conn: server, requests: requests{session: &pgconn.PgConn{}, ending: map[string]bool{}}, next: postpone}
	w.responses.server = bufio.NewReader(bytes.NewReader(encode(t, &pgproto3.ErrorResponse{Code: "WR001"})))
	_, err := w.Write(encode(t, &pgproto3.Query{String: "SELECT hold()"}))
	require.NoError(t, err)
	w.next = send
	_, err = w.Write(encode(t, &pgproto3.Parse{Query: "commit"}, &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}))
	require.ErrorContains(t, err, "WR001")
	require.NotContains(t, server.sent.String(), "commit")
	require.True(t, server.closed)
}
