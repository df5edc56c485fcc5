package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
)

// serverIdentity tells apart the primaries to which one URI can lead. It includes the start time, because two promoted standbys
// can choose the same timeline number.
type serverIdentity struct {
	system            string
	started, timeline uint64 // started is in Unix microseconds
}

// identify returns the identity of a session's server. It fails on a standby, and a primary cannot change its timeline without
// ending all sessions, so the session caches the result.
func identify(ctx context.Context, conn *pgconn.PgConn) (serverIdentity, error) {
	const key = "server identity"
	if known, ok := conn.CustomData()[key].(serverIdentity); ok {
		return known, nil
	}
	row, err := singleRow(querySimple(ctx, conn, "SELECT "+historyColumns+", (extract(epoch FROM pg_postmaster_start_time()) * 1e6)::bigint"))
	if err != nil {
		return serverIdentity{}, err
	}
	server := serverIdentity{system: row.at(0), started: row.number(2)}
	server.timeline, err = strconv.ParseUint(row.at(1), 10, 32)
	if err == nil {
		conn.CustomData()[key] = server
	}
	return server, err
}

var errOtherServer = errors.New("the server has restarted or failed over since the dispatcher started, so the dispatcher starts again")

// checkServer fails and closes the session if the location is bound to another server than the session has reached.
func (l *location) checkServer(ctx context.Context, conn *pgconn.PgConn) error {
	if l.server == (serverIdentity{}) {
		return nil
	}
	server, err := identify(ctx, conn)
	if err == nil && server != l.server {
		err = errOtherServer
	}
	if err != nil {
		closeConn(conn)
	}
	return err
}

// timeline is a timeline's number, and the position at which it forked from its parent.
type timeline struct{ number, began uint64 }

// timelineHistory is a server's timeline, and the position at which the server's WAL leaves each of its ancestors.
type timelineHistory struct {
	current timeline
	forks   map[timeline]uint64
}

// cachedHistory lets all dispatchers that start after a failover share one replication connection.
type cachedHistory struct {
	turn    semaphore // guards history
	history *timelineHistory
}

// historyOf returns the history of the server to which loc is bound.
func (s *Source) historyOf(ctx context.Context, loc *location) (_ *timelineHistory, err error) {
	s.mu.Lock()
	cached := s.histories[loc.server]
	if cached == nil {
		cached = &cachedHistory{turn: make(semaphore, 1)}
		s.histories[loc.server] = cached
	}
	s.mu.Unlock()
	if err := cached.turn.acquire(ctx); err != nil {
		return nil, err
	}
	defer cached.turn.release()
	if cached.history == nil {
		cached.history, err = loc.readHistory(ctx)
	}
	return cached.history, err
}

// readHistory uses the replication protocol, because reading the history file through SQL needs further privileges.
func (l *location) readHistory(ctx context.Context) (*timelineHistory, error) {
	const codeNoFile = "58P01" // undefined_file
	number := l.server.timeline
	if number == 1 {
		return parseHistory(number, "")
	}
	conn, err := l.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	defer closeConn(conn)
	row, err := singleRow(querySimple(ctx, conn, "TIMELINE_HISTORY "+strconv.FormatUint(number, 10)))
	if hasCode(err, codeNoFile) { // PostgreSQL too treats a timeline without a history file as having no ancestors
		return parseHistory(number, "")
	}
	if err != nil {
		return nil, l.translateError("read the timeline history", err)
	}
	return parseHistory(number, row.at(1))
}

// parseHistory parses the history file of a timeline. Each line has an ancestor's number, its end and a comment, oldest first.
func parseHistory(number uint64, file string) (*timelineHistory, error) {
	h := &timelineHistory{current: timeline{number: number}, forks: map[timeline]uint64{}}
	for line := range strings.Lines(file) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		ancestor := timeline{began: h.current.began}
		var end string
		_, scanErr := fmt.Sscan(line, &ancestor.number, &end)
		fork, err := pglogrepl.ParseLSN(end)
		if scanErr != nil || err != nil {
			return nil, fmt.Errorf("the history of timeline %d has the invalid line %q", number, line)
		}
		h.forks[ancestor] = uint64(fork)
		h.current.began = uint64(fork)
		// A recovery that stops before its target timeline begins leaves the earlier ancestors at that position too.
		for earlier, at := range h.forks {
			h.forks[earlier] = min(at, uint64(fork))
		}
	}
	return h, nil
}
