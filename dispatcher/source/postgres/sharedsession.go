package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// pgoutput accepts several publications, so one decoding session can serve several changefeeds, which are its members. Each
// member keeps its own stream and decoder, and gets the messages that a session of its own would have sent. It must not get
// more. A TRUNCATE that also named another changefeed's table would become a different barrier than on other agents, and an
// old row from before a table was published could overwrite the newer one of its copy.
//
// pgoutput does not say which publication a message belongs to, so the session routes by table:
//
//   - It reads its members' publications, and starts at the end of the WAL. It never decodes a transaction that committed
//     before one of them existed or got its tables.
//   - After a table is added to a publication or removed, pgoutput describes the table again before its next row. At each such
//     Relation message, TRUNCATE and schema change, the session compares the publications with the catalog, and evicts the
//     members whose publication has changed.
//   - A change of a publication can be in the WAL before queries see it. So that this cannot cost a new table its rows, a
//     reader joins a member's stream only if its table was published when the session started.
//
// Sharing is only an optimization, and the answer to every problem is to stop it. The readers of an evicted member get
// errBehind, and continue on a private stream. If the session fails, for example because one publication was dropped, it
// evicts all members. The error then recurs on the private stream of the changefeed that it concerns, and only there.
//
// A shared session never waits for a reader. One that falls out of its changefeed's buffer opens a private stream.

// unsharePrefix marks the message with which the event triggers name a publication that has got publish_via_partition_root.
// With that option, pgoutput omits the TRUNCATE of a partition for the whole session, and sends nothing that would cause a
// comparison. The message needs no authentication, because it only ends the sharing.
const unsharePrefix = "weir_unshare"

// sharingTimeout bounds the start of a shared session, and each comparison with the catalog.
const sharingTimeout = 10 * time.Second

var errCannotShare = errors.New("the changefeeds cannot share a decoding session")

// sharedSession routes the output of one decoding session to the streams of several changefeeds.
type sharedSession struct {
	session      *decodingSession
	members      []*sessionMember // including those that were evicted
	publications []string
	byTable      map[uint32][]*sessionMember
	start        uint64        // the session has the transactions that commit after this position
	end          atomic.Uint64 // how far the server has read, which is at first before start
	stop         context.CancelFunc
	done         chan struct{} // closed when run has returned

	// Owned by the receiving goroutine.
	catalog publicationSample
	begin   []byte // the Begin message of the open transaction; empty between transactions
	xid     uint32
}

// sessionMember is one changefeed in a shared session.
type sessionMember struct {
	shared      *sharedSession
	upstream    *upstream
	stream      *stream
	publication *publicationState // when the session started
	evicted     atomic.Bool
}

// evict ends the member's stream. Any goroutine may call it, also repeatedly.
func (m *sessionMember) evict() {
	// The stream must end first. Once evicted is set the session omits rows, so a later commit must not reach the buffer.
	m.stream.finish(errBehind)
	m.evicted.Store(true)
	u := m.upstream
	u.mu.Lock()
	defer u.mu.Unlock()
	u.streams = slices.DeleteFunc(u.streams, func(s *stream) bool { return s == m.stream })
}

// isReady reports whether the server has read the WAL up to the session's start. Until then, readers would wait for it.
func (s *sharedSession) isReady() bool { return s.received() >= s.start }

// remaining returns the changefeeds that have not been evicted. A nil session has none.
func (s *sharedSession) remaining() (feeds []*upstream) {
	if s == nil {
		return nil
	}
	for _, m := range s.members {
		if !m.evicted.Load() {
			feeds = append(feeds, m.upstream)
		}
	}
	return feeds
}

// run receives until the context ends or the session breaks.
func (s *sharedSession) run(ctx context.Context) {
	defer close(s.done)
	_ = s.session.receive(ctx) // an error that matters recurs on a private stream
	closeConn(s.session.conn)
	for _, m := range s.members {
		m.evict()
	}
}

// close ends a session, which may be nil.
func (s *sharedSession) close() {
	if s != nil {
		s.stop()
		<-s.done
	}
}

// received implements sessionConsumer.
func (s *sharedSession) received() uint64 { return s.end.Load() }

// keepalive implements sessionConsumer.
func (s *sharedSession) keepalive(end uint64) {
	if len(s.begin) > 0 || end <= s.received() {
		return
	}
	wasReady := s.isReady()
	s.end.Store(end)
	for _, m := range s.members {
		m.stream.advanceEnd(end)
		if !wasReady && s.isReady() {
			m.upstream.wakeReaders()
		}
	}
}

// notice implements sessionConsumer.
func (s *sharedSession) notice(warning *pgproto3.NoticeResponse) error {
	for _, m := range s.members {
		if m.stream.notice(warning) != nil {
			m.evict()
		}
	}
	return nil
}

// output implements sessionConsumer.
func (s *sharedSession) output(ctx context.Context, lsn uint64, data []byte) error {
	if len(data) < truncatedBytes {
		return errCannotShare
	}
	switch data[0] {
	case 'R':
		table := binary.BigEndian.Uint32(data[1:])
		if err := s.checkPublications(ctx, table); err != nil {
			return err
		}
		s.send(ctx, lsn, data, s.byTable[table]...)
	case 'I', 'U', 'D':
		s.send(ctx, lsn, data, s.byTable[binary.BigEndian.Uint32(data[1:])]...)
	case 'M':
		return s.routeMessage(ctx, lsn, data)
	default:
		return s.routeParsed(ctx, lsn, data)
	}
	return nil
}

// send passes a message to members. A member gets a transaction's Begin only with its first other message, so that its buffer
// does not fill with the transactions of other changefeeds.
func (s *sharedSession) send(ctx context.Context, lsn uint64, data []byte, to ...*sessionMember) {
	for _, m := range to {
		if m.evicted.Load() {
			continue
		}
		var err error
		if !m.stream.decoder.inTransaction() {
			err = m.stream.output(ctx, lsn, s.begin)
		}
		if err != nil || m.stream.output(ctx, lsn, data) != nil {
			m.evict()
		}
	}
}

func (s *sharedSession) routeParsed(ctx context.Context, lsn uint64, data []byte) error {
	parsed, err := pglogrepl.Parse(data)
	switch p := parsed.(type) {
	case *pglogrepl.BeginMessage:
		s.begin, s.xid = append(s.begin[:0], data...), p.Xid
	case *pglogrepl.CommitMessage:
		for _, m := range s.members {
			if m.stream.decoder.inTransaction() {
				s.send(ctx, lsn, data, m)
			}
		}
		s.begin = s.begin[:0]
		s.keepalive(uint64(p.TransactionEndLSN))
	case *pglogrepl.TruncateMessage:
		return s.routeTruncate(ctx, lsn, p)
	}
	return err
}

// routeTruncate gives each member a Truncate message that has only its own tables.
func (s *sharedSession) routeTruncate(ctx context.Context, lsn uint64, truncate *pglogrepl.TruncateMessage) error {
	if err := s.checkPublications(ctx, truncate.RelationIDs...); err != nil {
		return err
	}
	for _, m := range s.members {
		own := slices.DeleteFunc(slices.Clone(truncate.RelationIDs), func(table uint32) bool { return !m.publication.tables[table] })
		if len(own) == 0 {
			continue
		}
		data := append(binary.BigEndian.AppendUint32([]byte{'T'}, uint32(len(own))), truncate.Option)
		for _, table := range own {
			data = binary.BigEndian.AppendUint32(data, table)
		}
		s.send(ctx, lsn, data, m)
	}
	return nil
}

// routeMessage passes a logical decoding message to all members, because those do not depend on publications.
func (s *sharedSession) routeMessage(ctx context.Context, lsn uint64, data []byte) error {
	if len(s.begin) == 0 || len(data) == truncatedBytes { // Weir's messages are transactional and small
		return nil
	}
	var m pglogrepl.LogicalDecodingMessage
	if err := m.Decode(data[1:]); err != nil {
		return err
	}
	if m.Prefix == unsharePrefix && slices.Contains(s.publications, string(m.Content)) {
		return errCannotShare
	}
	if m.Prefix == messagePrefix {
		if err := s.checkPublications(ctx); err != nil {
			return err
		}
	}
	s.send(ctx, lsn, data, s.members...)
	return nil
}

// checkPublications evicts the members whose publication may have changed before the end of the open transaction. It fails
// if none of the publications has one of the tables now, because any of them may then have had that table for a moment.
func (s *sharedSession) checkPublications(ctx context.Context, tables ...uint32) error {
	if !s.catalog.snapshot.sees(s.xid) {
		if err := s.refreshCatalog(ctx); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(tables, func(table uint32) bool { return !s.catalog.publishes(table) }) {
		return errCannotShare
	}
	return nil
}

func (s *sharedSession) refreshCatalog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sharingTimeout)
	defer cancel()
	loc := s.session.loc
	if err := loc.awaitVisible(ctx, s.xid); err != nil {
		return err
	}
	err := loc.query(ctx, "read the publications", func(conn *pgconn.PgConn) error { return s.catalog.refresh(ctx, conn, s.publications) })
	if err != nil {
		return err
	}
	for _, m := range s.members {
		now := s.catalog.byName[m.upstream.anchor]
		if now == nil { // even after an eviction, the server still applies the publication to the session
			return errCannotShare
		}
		if now.version != m.publication.version || now.hasPartitions != m.publication.hasPartitions {
			m.evict()
		}
	}
	return nil
}
