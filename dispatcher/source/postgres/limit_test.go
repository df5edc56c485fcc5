package postgres

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// choppy returns a few bytes at a time, and times out before each piece.
type choppy struct {
	data     []byte
	piece    int
	timedOut bool
}

func (c *choppy) Read(p []byte) (int, error) {
	c.timedOut = !c.timedOut
	if c.timedOut {
		return 0, os.ErrDeadlineExceeded
	}
	if len(c.data) == 0 {
		return 0, io.EOF
	}
	n := copy(p, c.data[:min(c.piece, len(c.data))])
	c.data = c.data[n:]
	return n, nil
}

func FuzzSizeLimiterShortensOnlyOversizedRows(f *testing.F) {
	f.Add([]byte{0, 99, 100, 101, 255, 3}, uint8(0))
	f.Add([]byte{200, 200, 1, 94, 95, 95, 94}, uint8(6))
	f.Add([]byte{150, 7}, uint8(255))
	f.Fuzz(func(t *testing.T, sizes []byte, piece uint8) {
		const limit = 100
		var sent, want []byte
		for i, size := range sizes {
			data := bytes.Repeat([]byte{byte(i)}, int(size))
			var in, out pgproto3.BackendMessage = &pgproto3.CopyData{Data: data}, nil
			if i%2 == 1 {
				in = (&pgproto3.DataRow{Values: [][]byte{data}})
				if 6+len(data) > limit {
					out = &pgproto3.DataRow{}
				}
			} else if len(data) > limit {
				out = &pgproto3.CopyData{Data: data[:xlogHeaderBytes+truncatedBytes]}
			}
			if out == nil {
				out = in
			}
			sent, _ = in.Encode(sent)
			want, _ = out.Encode(want)
		}
		limiter, got := &sizeLimiter{from: &choppy{data: sent, piece: int(piece) + 1}, limit: limit}, []byte(nil)
		for buffer, err := make([]byte, 11), error(nil); !errors.Is(err, io.EOF); {
			var n int
			n, err = limiter.Read(buffer)
			got = append(got, buffer[:n]...)
		}
		require.Equal(t, want, got)
	})
}
