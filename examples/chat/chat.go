package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/websocket"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardsql"
)

// chat accepts a message with POST /ROOM, and responds with its number. A WebSocket at /ROOM?after=NUMBER gets each later message as
// "NUMBER TEXT". When the socket closes, its client connects again with the last number that it has seen.
type chat struct {
	db    *sql.DB
	rooms *service.Keyed[*room]
}

// room keeps its whole history in memory, to keep the example short.
type room struct {
	shard    *shards.Shard
	messages []string
	posted   chan struct{} // closed and replaced with each message
}

func roomName(r *http.Request) string { return r.URL.EscapedPath() }

// openChat exits the process if the settings are invalid.
func openChat() *chat {
	db, err := shardpgx.Open(os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	fillPool(db)
	return &chat{db: db}
}

const connections = 4

// fillPool connects before the worker joins its group. The first requests of its shards would otherwise wait for that.
func fillPool(db *sql.DB) {
	for range connections {
		if conn, err := db.Conn(context.Background()); err == nil { // after an error, the requests try again
			defer func() { _ = conn.Close() }()
		}
	}
}

func (c *chat) load(ctx context.Context, s *shards.Shard, name string) (loaded *room, err error) {
	err = shardsql.Do(ctx, c.db, s, func(ctx context.Context, tx *sql.Tx) error {
		loaded = &room{shard: s, posted: make(chan struct{})}
		rows, err := tx.QueryContext(ctx, "SELECT text FROM messages WHERE room = $1 ORDER BY number", name)
		if err != nil {
			return err
		}
		defer func() { _ = rows.Close() }()
		for rows.Next() {
			var text string
			if err := rows.Scan(&text); err != nil {
				return err
			}
			loaded.messages = append(loaded.messages, text)
		}
		return rows.Err()
	}, shardsql.ReadOnly())
	return loaded, err
}

func (c *chat) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		websocket.Server{Handler: c.subscribe}.ServeHTTP(w, r) // the rooms are public, so any origin may read them
		return
	}
	text, err := io.ReadAll(r.Body)
	if err != nil || !utf8.Valid(text) || strings.ContainsRune(string(text), 0) {
		http.Error(w, "a message must be text", http.StatusBadRequest)
		return
	}
	// A caller that hangs up must not leave the commit in doubt.
	number, err := c.post(context.WithoutCancel(r.Context()), roomName(r), string(text))
	switch {
	case errors.Is(err, service.ErrNotExecuted): // the room was too busy, so the caller may send the message again
		w.Header().Set(service.OutcomeHeader, "not-executed")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		_, _ = fmt.Fprintln(w, number) //nolint:gosec // a number is no markup
	}
}

func (c *chat) post(ctx context.Context, name, text string) (number int, err error) {
	err = c.rooms.Do(ctx, name, func(ctx context.Context, in *room) error {
		number = len(in.messages) + 1
		err := shardsql.Do(ctx, c.db, in.shard, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO messages VALUES ($1, $2, $3)", name, number, text)
			return err
		})
		if err == nil {
			close(in.posted)
			in.messages, in.posted = append(in.messages, text), make(chan struct{})
		}
		return err
	})
	return number, err
}

func (c *chat) subscribe(socket *websocket.Conn) {
	r := socket.Request()
	connected, hangUp := context.WithCancel(r.Context())
	go func() {
		defer hangUp()
		_, _ = io.Copy(io.Discard, socket)
	}()
	seen, _ := strconv.ParseUint(r.FormValue("after"), 10, 31) // the default is the beginning
	ctx, _, err := c.rooms.Watch(connected, roomName(r))
	for err == nil {
		var now room
		err = c.rooms.Do(ctx, roomName(r), func(_ context.Context, in *room) error {
			now = *in
			return nil
		})
		for ; err == nil && int(seen) < len(now.messages); seen++ { // outside the turn, because a client can be slow
			_, err = fmt.Fprint(socket, seen+1, " ", now.messages[seen])
		}
		if err == nil {
			select {
			case <-now.posted:
			case <-ctx.Done():
			}
		}
	}
}
