//go:build full

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

// sharingServer has the tables a, b and c, and the partition p0 of p.
func sharingServer(t *testing.T, kind database.Kind) *server {
	s := newServerOf(t, kind)
	s.source.regroupInterval = 10 * time.Millisecond
	s.exec(`CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); CREATE TABLE c (id int PRIMARY KEY);
		CREATE TABLE p (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE p0 PARTITION OF p DEFAULT`)
	return s
}

// follower reads one table of a changefeed in the background.
type follower struct {
	slot     string
	start    fsm.Position
	upstream *upstream
	stop     func()
	stall    sync.Mutex // a test holds it to stall the reader

	mu     sync.Mutex
	reader *testReader
	err    error
}

// newFeed creates a changefeed that is named after its first table, and follows that table.
func (s *server) newFeed(tables ...string) *follower {
	var setup Setup
	for _, name := range tables {
		setup.Tables = append(setup.Tables, dispatcher.TableName{Name: name})
	}
	at, err := CreateTrackedSlot(s.t.Context(), s.uri, SlotName("cluster", tables[0]), setup, nil)
	require.NoError(s.t, err)
	return s.follow(tables[0], tables[0], at.WithoutRows())
}

func (s *server) follow(feed, table string, start fsm.Position) *follower {
	spec := s.spec(table, start)
	spec.Changefeed, spec.Tracked = feed, &dispatcher.Tracked{}
	r, err := s.source.Open(s.t.Context(), spec)
	require.NoError(s.t, err)
	f := &follower{slot: SlotName("cluster", feed), start: start, upstream: r.(*trackedReader).upstream, reader: &testReader{t: s.t}}
	ctx, cancel := context.WithCancel(s.t.Context())
	var reading sync.WaitGroup
	reading.Go(func() {
		for f.err == nil {
			f.record(r.Next(ctx))
		}
	})
	f.stop = sync.OnceFunc(func() {
		cancel()
		reading.Wait()
		require.NoError(s.t, r.Close())
		f.reader.inOrder()
	})
	s.t.Cleanup(f.stop)
	return f
}

func (f *follower) record(tx dispatcher.Transaction, err error) {
	f.stall.Lock()
	defer f.stall.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	if err == nil {
		f.reader.seen = append(f.reader.seen, tx)
	}
}

func (f *follower) await(check func(*assert.CollectT)) {
	f.reader.t.Helper()
	require.EventuallyWithT(f.reader.t, func(c *assert.CollectT) {
		f.mu.Lock()
		defer f.mu.Unlock()
		check(c)
	}, 20*time.Second, 5*time.Millisecond)
}

func (f *follower) awaitLines(want ...string) {
	f.reader.t.Helper()
	f.await(func(c *assert.CollectT) {
		require.NoError(c, f.err)
		require.Equal(c, want, f.reader.lines())
	})
}

// session returns the shared session of the changefeed's only stream, or nil.
func (f *follower) session() *sharedSession {
	u := f.upstream
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.streams) != 1 || u.streams[0].member == nil {
		return nil
	}
	return u.streams[0].member.shared
}

// awaitSharing returns the session once it serves exactly the followers' changefeeds.
func (s *server) awaitSharing(followers ...*follower) (shared *sharedSession) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		_, err := s.db.ExecContext(s.t.Context(), "SELECT pg_logical_emit_message(true, 'flush', '')")
		shared = followers[0].session()
		return err == nil && shared != nil && len(shared.members) == len(followers) &&
			!slices.ContainsFunc(followers, func(f *follower) bool { return f.session() != shared })
	}, 20*time.Second, 10*time.Millisecond)
	return shared
}

func TestChangefeedsComeAndGoInASharedSession(t *testing.T) {
	s := sharingServer(t, database.Logical)
	a, b := s.newFeed("a"), s.newFeed("b", "a")
	trigger := s.follow("a", "", a.start)
	first := s.awaitSharing(a, b)
	require.Eventually(t, func() bool { return s.streams() == 1 }, 10*time.Second, 10*time.Millisecond)
	s.exec("INSERT INTO c VALUES (1); INSERT INTO b VALUES (1); INSERT INTO a VALUES (1)", "TRUNCATE b", "TRUNCATE a, b, c")
	ofA := []string{"upsert 1", "event TRUNCATE public.a", "upsert 2"}
	ofB := []string{"upsert 1", "event TRUNCATE public.b", "event TRUNCATE public.a, public.b", "upsert 3"}
	trigger.awaitLines(ofA[1])
	b.awaitLines(ofB[:3]...)
	require.Same(t, first, b.session())

	c := s.newFeed("c") // its publication does not exist in the WAL so far
	s.awaitSharing(a, b, c)
	s.exec("INSERT INTO a VALUES (2); INSERT INTO c VALUES (2)")
	rewound := s.follow("a", "a", a.start)
	rewound.awaitLines(ofA...)
	a.awaitLines(ofA...)

	for _, f := range []*follower{a, rewound, trigger} {
		f.stop()
	}
	require.NoError(t, DropSlot(t.Context(), s.uri, a.slot))
	s.exec("CREATE ROLE neighbor LOGIN REPLICATION IN ROLE pg_read_all_data")
	admin := s.uri
	s.uri = "postgres://neighbor" + admin[strings.IndexByte(admin, '@'):]
	otherUser := s.newFeed("p0")
	s.uri = admin
	s.exec("INSERT INTO b VALUES (3); INSERT INTO c VALUES (3); INSERT INTO p VALUES (3)")
	b.awaitLines(ofB...)
	c.awaitLines("upsert 2", "upsert 3")
	otherUser.awaitLines("upsert 3")
	s.awaitSharing(b, c)
	require.NotSame(t, b.upstream.sharing, otherUser.upstream.sharing)
	s.exec("DROP ROLE neighbor")
}

func TestAStalledChangefeedLeavesTheOthersInTheirSession(t *testing.T) {
	s := sharingServer(t, database.Logical)
	s.source.cfg.KeepBytes = 16 << 10
	a, b := s.newFeed("a"), s.newFeed("b")
	shared := s.awaitSharing(a, b)
	var want []string
	func() {
		a.stall.Lock()
		defer a.stall.Unlock()
		for id := range 100 { // several times the buffer
			s.exec(fmt.Sprintf("INSERT INTO a VALUES (%d)", id))
			want = append(want, fmt.Sprint("upsert ", id))
		}
		s.exec("INSERT INTO b VALUES (1)")
		b.awaitLines("upsert 1")
	}()
	a.awaitLines(want...)
	require.Same(t, shared, s.awaitSharing(a, b))
}

// The other changefeed has published the table all along, so the session has rows that the first must not get.
func TestATableThatIsPublishedLaterHasOnlyItsLaterChanges(t *testing.T) {
	s := sharingServer(t, database.Logical)
	a, b := s.newFeed("a"), s.newFeed("b")
	trigger := s.follow("a", "", a.start)
	s.awaitSharing(a, b)
	now, err := Now(t.Context(), s.uri)
	require.NoError(t, err)
	s.exec("INSERT INTO b VALUES (1)")
	b.awaitLines("upsert 1")
	s.exec("ALTER PUBLICATION "+a.slot+" ADD TABLE b", "INSERT INTO b VALUES (2)", "TRUNCATE b")
	s.follow("a", "b", fsm.At(now.TS)).awaitLines("upsert 2", "event TRUNCATE public.b")
	trigger.awaitLines("event TRUNCATE public.b")
	b.awaitLines("upsert 1", "upsert 2", "event TRUNCATE public.b")
	s.awaitSharing(a, b)
}

func TestADamagedChangefeedDoesNotHarmItsSession(t *testing.T) {
	const killSession = "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()"
	cases := []struct{ name, damage, reason string }{
		{"dropped publication", "DROP PUBLICATION #", ReasonPublicationLost},
		{"only inserts", "ALTER PUBLICATION # SET (publish = 'insert')", ReasonPublicationLost},
		{"partition root", "ALTER PUBLICATION # ADD TABLE p; ALTER PUBLICATION # SET (publish_via_partition_root)", ""},
		{"row filter", "ALTER PUBLICATION # ADD TABLE p0 WHERE (id < 0)", ""},
		{"dropped anchor", "SELECT pg_drop_replication_slot('#'); " + killSession, ReasonSlotLost},
	}
	// Version 18 differs in that it only warns about a missing publication.
	for kind, cases := range map[database.Kind][]struct{ name, damage, reason string }{database.Logical: cases, database.Logical18: cases[:1]} {
		for _, c := range cases {
			t.Run(fmt.Sprint(int(kind), " ", c.name), func(t *testing.T) {
				s := sharingServer(t, kind)
				damaged, bystander := s.newFeed("a"), s.newFeed("p0")
				s.awaitSharing(damaged, bystander)
				s.exec(strings.ReplaceAll(c.damage, "#", damaged.slot), "TRUNCATE p0")
				bystander.awaitLines("event TRUNCATE public.p0")
				s.exec("INSERT INTO a VALUES (1); INSERT INTO p VALUES (1)")
				bystander.awaitLines("event TRUNCATE public.p0", "upsert 1")
				if c.reason == "" { // inspections report these
					damaged.awaitLines("upsert 1")
					return
				}
				damaged.await(func(c *assert.CollectT) { require.Error(c, damaged.err) })
				require.Equal(t, c.reason, stopOf(t, damaged.err).Reason)
			})
		}
	}
}
