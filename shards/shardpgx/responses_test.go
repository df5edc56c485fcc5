package shardpgx

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// pieces is a server whose bytes arrive in two parts, each in reads of limited size.
type pieces struct {
	first, second []byte
	size          int
}

func (s *pieces) Read(p []byte) (int, error) {
	if len(s.first) == 0 {
		s.first, s.second = s.second, nil
	}
	if len(s.first) == 0 {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), s.size)], s.first)
	s.first = s.first[n:]
	return n, nil
}

// interrupted is a server whose next read times out, as when a wait for notifications ends, once it has sent a number of bytes.
type interrupted struct {
	io.Reader

	after int
}

func (s *interrupted) Read(p []byte) (int, error) {
	if s.after == 0 {
		s.after = -1
		return 0, os.ErrDeadlineExceeded
	}
	if s.after < 0 {
		return s.Reader.Read(p)
	}
	n, err := s.Reader.Read(p[:min(len(p), s.after)])
	s.after -= n
	return n, err
}

// checkTransaction runs a transaction after pgx has read some bytes of pending notifications, and compares all that pgx reads with the whole
// messages that it should get. The server's bytes are split at one offset.
func checkTransaction(t *testing.T, payload string, readFirst, split, serverSize, clientSize int, timesOut bool) {
	notification := encode(t, &pgproto3.NotificationResponse{Channel: "c", Payload: payload})
	pending := bytes.Repeat(notification, 3)
	hidden := encode(t, &pgproto3.BindComplete{}, &pgproto3.CommandComplete{CommandTag: []byte("BEGIN")}, &pgproto3.BindComplete{})
	notice := encode(t, &pgproto3.NoticeResponse{Message: payload})
	held := encode(t, &pgproto3.DataRow{Values: [][]byte{[]byte(payload)}}, &pgproto3.CommandComplete{CommandTag: []byte("SELECT 1")})
	result := encode(t, &pgproto3.BindComplete{}, &pgproto3.CommandComplete{CommandTag: []byte("UPDATE 1")}, &pgproto3.ReadyForQuery{TxStatus: 'T'})
	sent := slices.Concat(pending, hidden, notice, held, result)
	readFirst, split = readFirst%(len(pending)+1), split%(len(sent)+1)

	server := &interrupted{Reader: &pieces{first: sent[:split], second: sent[split:], size: serverSize}, after: -1}
	if timesOut {
		server.after, readFirst = readFirst, len(pending)
	}
	w := &wire{Conn: &recorder{}, requests: requests{session: &pgconn.PgConn{}, ending: map[string]bool{}}}
	w.responses.server = bufio.NewReaderSize(server, 16)
	var got []byte
	readTo := func(size int) error {
		for len(got) < size {
			buffer := make([]byte, min(clientSize, size-len(got)))
			n, err := w.receive(buffer)
			got = append(got, buffer[:n]...)
			if err != nil {
				return err
			}
		}
		return nil
	}
	if err := readTo(readFirst); !errors.Is(err, os.ErrDeadlineExceeded) {
		require.NoError(t, err)
	}
	server.after = -1
	begun := (len(got) + len(notification) - 1) / len(notification) * len(notification)
	acknowledgement := encode(t, &pgproto3.CommandComplete{CommandTag: []byte("SELECT 1")}, &pgproto3.ReadyForQuery{TxStatus: 'T'})
	for i, next := range []treatment{postpone, postpone, send} {
		w.next = next
		_, err := w.Write(encode(t, &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}))
		require.NoError(t, err)
		if next == postpone {
			require.NoError(t, readTo(begun+(i+1)*len(acknowledgement)))
		}
	}
	require.ErrorIs(t, readTo(2*len(sent)+2*len(acknowledgement)), io.EOF)
	require.Equal(t, slices.Concat(pending[:begun], acknowledgement, acknowledgement, pending[begun:], notice, result), got)
}

func TestResponsesStayWholeWhereverTheyAreSplit(t *testing.T) {
	for readFirst := range 3 * len(encode(t, &pgproto3.NotificationResponse{Channel: "c", Payload: "p"})) {
		for split := range 128 {
			checkTransaction(t, "p", readFirst, split, readSize, readSize, split%2 == 0)
			checkTransaction(t, "p", readFirst, split, readSize, 1, split%2 == 1)
		}
		checkTransaction(t, "p", readFirst, 0, 1, readSize, false)
	}
}

func FuzzResponses(f *testing.F) {
	f.Add("payload", uint16(7), uint16(30), uint8(0), uint8(200), false)
	f.Add(strings.Repeat("C", 100), uint16(120), uint16(400), uint8(200), uint8(2), true)
	f.Fuzz(func(t *testing.T, payload string, readFirst, split uint16, serverSize, clientSize uint8, timesOut bool) {
		checkTransaction(t, payload, int(readFirst), int(split), 1+int(serverSize), 1+int(clientSize), timesOut)
	})
}
