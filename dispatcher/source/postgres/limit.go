package postgres

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

const (
	// truncatedBytes is what remains of a plug-in's oversized message: with pgoutput, its type and its relation.
	truncatedBytes = 5
	// xlogHeaderBytes precede a plug-in's message in a CopyData message.
	xlogHeaderBytes = 25
)

// sizeLimiter sits between the socket and the driver, and truncates oversized messages before the driver allocates memory
// for them. The driver has a limit of its own, but exceeding that ends the session, so one large row would stop the stream
// of all tables.
//
// A truncated message is still valid in the wire protocol, and its consumer recognizes it by its size. A DataRow (a query's
// result) arrives without any columns. A CopyData message (the stream) keeps only the first bytes of the plug-in's output,
// which with pgoutput identify the table.
type sizeLimiter struct {
	from  io.Reader
	limit int
	keep  int // bytes of the plug-in's output; truncatedBytes if zero

	// A read can time out at any byte and is then retried, so the parser keeps all of its state in these fields.
	buffer  [64 << 10]byte
	unread  []byte // the part of buffer that has not been parsed
	header  [7]byte
	filled  int    // bytes of header that have been read
	replay  []byte // the header, possibly rewritten, which Read returns next
	pass    int    // bytes of the body to return
	discard int    // bytes to skip after those
}

func (s *sizeLimiter) Read(p []byte) (n int, err error) {
	for n < len(p) {
		var moved int
		switch {
		case len(s.replay) > 0:
			moved = copy(p[n:], s.replay)
			s.replay = s.replay[moved:]
			n += moved
			continue
		case len(s.unread) == 0 && n > 0:
			return n, nil
		case len(s.unread) == 0:
			moved, err = s.from.Read(s.buffer[:])
			s.unread = s.buffer[:moved]
			if moved == 0 {
				return 0, err
			}
			continue
		case s.pass > 0:
			moved = copy(p[n:], s.unread[:min(s.pass, len(s.unread))])
			s.pass -= moved
			n += moved
		case s.discard > 0:
			moved = min(s.discard, len(s.unread))
			s.discard -= moved
		default:
			moved = copy(s.header[s.filled:5], s.unread)
			s.filled += moved
			if s.filled == 5 {
				s.beginMessage()
			}
		}
		s.unread = s.unread[moved:]
	}
	return n, nil
}

// beginMessage handles a complete header: the message type, and a length that includes itself.
func (s *sizeLimiter) beginMessage() {
	body := int(int32(binary.BigEndian.Uint32(s.header[1:]))) - 4
	s.filled, s.replay, s.pass = 0, s.header[:5], body
	kept := xlogHeaderBytes + cmp.Or(s.keep, truncatedBytes)
	switch {
	case body <= max(s.limit, kept):
	case s.header[0] == 'd':
		s.pass = kept
		s.discard = body - s.pass
		binary.BigEndian.PutUint32(s.header[1:], uint32(4+s.pass))
	case s.header[0] == 'D':
		s.pass, s.discard, s.replay = 0, body, s.header[:] // the last two bytes are a column count of zero
		binary.BigEndian.PutUint32(s.header[1:], 4+2)
	}
}

func (l *location) rowTooLarge(table fsm.TableRef) *changelog.Problem {
	return &changelog.Problem{
		Reason:   ReasonRowTooLarge,
		Text:     fmt.Sprintf("table %v has a row that exceeds %d MiB as text, where a bytea takes twice its size", table, l.maxRow>>20),
		NextStep: "shorten or delete the row",
	}
}
