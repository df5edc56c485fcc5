package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
)

// startSharedSession starts a session for those of the changefeeds that can share one, and offers its streams to their readers.
// It fails if they are fewer than atLeast, which must be positive. The session runs until ctx ends or it is closed.
func startSharedSession(ctx context.Context, feeds []*upstream, atLeast int) (*sharedSession, error) {
	starting, cancel := context.WithTimeout(ctx, sharingTimeout)
	defer cancel()
	loc := &feeds[0].loc
	conn, err := loc.connect(starting, true)
	if err != nil {
		return nil, err
	}
	s := &sharedSession{byTable: make(map[uint32][]*sessionMember), done: make(chan struct{})}
	s.session = &decodingSession{loc: loc, conn: conn, timers: feeds[0].cfg.Timers, consumer: s}
	err = s.admit(starting, feeds)
	if err == nil && len(s.members) < atLeast {
		err = errCannotShare
	}
	if err == nil {
		err = s.startDecoding(starting)
	}
	if err != nil {
		closeConn(conn)
		return nil, err
	}
	for _, m := range s.members {
		// start lies between two WAL records, so it is no transaction's ts. With it as the floor, the stream would not cover a
		// reader that is exactly there, as on an idle source.
		m.stream = m.upstream.newStream(s.session, s.start-1)
		m.stream.member = m
		m.upstream.mu.Lock()
		m.upstream.streams = append(m.upstream.streams, m.stream)
		m.upstream.mu.Unlock()
	}
	ctx, s.stop = context.WithCancel(ctx)
	go s.run(ctx)
	return s, nil
}

// admit makes members of the changefeeds whose publications are intact.
func (s *sharedSession) admit(ctx context.Context, feeds []*upstream) error {
	var installed installation
	err := s.session.loc.query(ctx, "look for the event triggers", func(conn *pgconn.PgConn) (err error) {
		installed, err = readInstallation(ctx, conn)
		return err
	})
	if err != nil {
		return err
	}
	names := make([]string, len(feeds))
	for i, u := range feeds {
		names[i] = u.anchor
	}
	var sample publicationSample
	if err := sample.refresh(ctx, s.session.conn, names); err != nil {
		return err
	}
	logsUnshare := installed.catalog && installed.recordsMessages // see unsharePrefix
	for _, u := range feeds {
		state := sample.byName[u.anchor]
		if state == nil || (state.hasPartitions && !logsUnshare) || slices.Contains(s.publications, u.anchor) {
			continue
		}
		if _, err := u.loc.checkPublication(ctx, s.session.conn, u.anchor); err != nil { // this may be another server
			continue
		}
		m := &sessionMember{shared: s, upstream: u, publication: state}
		s.members = append(s.members, m)
		s.publications = append(s.publications, u.anchor)
		for table := range state.tables {
			s.byTable[table] = append(s.byTable[table], m)
		}
	}
	return nil
}

// startDecoding starts at the end of the WAL, which is after the commits that admit has seen.
func (s *sharedSession) startDecoding(ctx context.Context) error {
	conn, first := s.session.conn, s.members[0].upstream
	// A running stream's slot is ahead of the anchor, so its copy has less WAL to read again.
	original := first.anchor
	if leading, _ := first.leadingStream(); leading != nil {
		original = leading.session.slot
	}
	temp, err := copySlot(ctx, conn, original, first.anchor, pgoutput)
	if err != nil {
		return err
	}
	row, err := singleRow(querySimple(ctx, conn, "SELECT pg_current_wal_insert_lsn()"))
	if err != nil {
		return err
	}
	end, err := pglogrepl.ParseLSN(row.at(0))
	if err != nil {
		return err
	}
	if err := allowRawText(ctx, conn); err != nil {
		return err
	}
	s.session.slot, s.start = temp.slot, max(uint64(end), temp.lsn)
	return s.session.start(ctx, s.start, pgoutputOptions(s.publications...))
}
