package shardpgx

import (
	"bufio"
	"bytes"
	"io"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// The types of the server's messages.
const (
	commandComplete = 'C'
	readyForQuery   = 'Z'
	errorResponse   = 'E'
	notice          = 'N'
	notification    = 'A'
	parameterStatus = 'S'
)

// responses is what pgx reads: the server's messages, except the results of statements that the wire has already acknowledged.
//
// pgx reads ahead, and can stop in the middle of a message, such as one of many pending notifications. Adding or hiding a message there would
// corrupt the stream. So a read never goes beyond one message, and the rest of that message is queued before anything is added or hidden.
type responses struct {
	server *bufio.Reader
	queued bytes.Buffer // precedes the server's next byte
	// unread is the part of the server's current message that is neither read nor queued.
	unread int

	// The results to hide end with this many more messages of the type last.
	awaited int
	last    byte
}

// acknowledge says that a statement has selected one row, and that the session is in a transaction.
func (r *responses) acknowledge() error {
	if err := r.queueUnread(); err != nil {
		return err
	}
	r.queued.WriteString("C\x00\x00\x00\x0dSELECT 1\x00" + "Z\x00\x00\x00\x05T")
	return nil
}

func (r *responses) read(p []byte) (int, error) {
	if r.queued.Len() > 0 {
		return r.queued.Read(p)
	}
	if r.unread == 0 {
		header, err := r.server.Peek(headerSize)
		if err != nil {
			return 0, err
		}
		r.unread = sizeOf(header)
	}
	n, err := r.server.Read(p[:min(len(p), r.unread)])
	r.unread -= n
	return n, err
}

func (r *responses) queueUnread() error {
	if r.unread == 0 {
		return nil
	}
	n, err := io.CopyN(&r.queued, r.server, int64(r.unread))
	r.unread -= int(n)
	return err
}

func (r *responses) skipAwaited() error {
	if err := r.queueUnread(); err != nil {
		return err
	}
	for r.awaited > 0 {
		header, err := r.server.Peek(headerSize)
		if err != nil {
			return err
		}
		kind, size := header[0], sizeOf(header)
		switch kind {
		case errorResponse:
			return r.readError(size)
		case notice, notification, parameterStatus: // these can arrive at any time
			_, err = io.CopyN(&r.queued, r.server, int64(size))
		default:
			_, err = r.server.Discard(size)
		}
		if err != nil {
			return err
		}
		if kind == r.last {
			r.awaited--
		}
	}
	return nil
}

func (r *responses) readError(size int) error {
	var message bytes.Buffer
	if _, err := io.CopyN(&message, r.server, int64(size)); err != nil {
		return err
	}
	var response pgproto3.ErrorResponse
	if err := response.Decode(message.Bytes()[headerSize:]); err != nil {
		return err
	}
	return pgconn.ErrorResponseToPgError(&response)
}
