package shardpgx

import (
	"bytes"
	"encoding/binary"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/shards/internal/sqltext"
)

const (
	// A message begins with its type, and a length that includes itself.
	headerSize  = 5
	syncMessage = "S\x00\x00\x00\x04"
)

func sizeOf(header []byte) int { return max(headerSize, 1+int(binary.BigEndian.Uint32(header[1:]))) }

// request describes one write of pgx.
type request struct {
	messages []byte

	executes bool // it runs a statement, and does not only prepare one
	ends     bool // it commits or rolls back
	goodbye  bool
	// skippable means that the server skips the whole request after an error in front of it: it has one Sync, at its end. A simple query
	// has none, and a pooler may forward it ahead of messages that still lack their Sync.
	skippable bool
}

// requests inspects all that a session sends, because a statement can be prepared long before the transaction that runs it.
type requests struct {
	session *pgconn.PgConn
	ending  map[string]bool // the names of the prepared statements that end a transaction
}

func (q *requests) inspect(messages []byte) request {
	r := request{messages: messages}
	batches := 0
	for len(messages) >= headerSize {
		size := min(sizeOf(messages), len(messages))
		kind, body := messages[0], messages[headerSize:size]
		messages = messages[size:]
		first, body, _ := bytes.Cut(body, []byte{0})
		second, _, _ := bytes.Cut(body, []byte{0})
		switch kind {
		case 'Q': // Query: the text
			r.executes, r.ends = true, r.ends || q.ends(first)
			batches++
		case 'P': // Parse: a name and the text
			delete(q.ending, string(first))
			if q.ends(second) {
				q.ending[string(first)] = true
			}
		case 'B': // Bind: a portal and the statement's name
			r.executes, r.ends = true, r.ends || q.ending[string(second)]
		case 'S': // Sync
			batches++
		case 'X': // Terminate
			r.goodbye = true
		}
		r.skippable = kind == 'S' && batches == 1
	}
	return r
}

func (q *requests) ends(text []byte) bool {
	return sqltext.Syntax{Backslashes: q.session.ParameterStatus("standard_conforming_strings") == "off"}.Ends(string(text))
}

// appendWithoutSync takes a request with one statement, and converts it to the extended protocol if necessary.
func (r request) appendWithoutSync(to []byte) (_ []byte, err error) {
	if r.skippable {
		return append(to, r.messages[:len(r.messages)-len(syncMessage)]...), nil
	}
	text := string(r.messages[headerSize : len(r.messages)-1])
	for _, message := range []pgproto3.FrontendMessage{&pgproto3.Parse{Query: text}, &pgproto3.Bind{}, &pgproto3.Execute{}} {
		to, err = message.Encode(to)
		if err != nil {
			return nil, err
		}
	}
	return to, nil
}
