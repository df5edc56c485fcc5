package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/internal/libpq"
)

// A sharing group is the pgoutput changefeeds of a Source that connect to one database with the same user and connection
// options. Each begins on a private stream, which reads its backlog. Once per status interval, the group looks for changefeeds
// that have caught up, and starts a shared session for them (sharedsession.go).
//
// A session's publications are fixed, so the group replaces the session when a changefeed comes or goes. A new session first
// reads some WAL again. The old one keeps running meanwhile, so that the other changefeeds do not wait.
const (
	// Entering and leaving a session both make the server read WAL again. The number of status intervals between two attempts
	// of one changefeed therefore doubles from minShareDelay to maxShareDelay.
	minShareDelay, maxShareDelay = 4, 256
	// departureWait bounds how long the last reader of a changefeed waits for the session to be replaced.
	departureWait = 500 * time.Millisecond
)

// sharingGroup decides which changefeeds share a session.
type sharingGroup struct {
	source     *Source
	identity   string
	feeds      []*upstream        // guarded by Source.mu
	departures chan chan struct{} // requests to regroup at once; each is closed when that is done
	stop       context.CancelFunc
	done       chan struct{} // closed when run has returned

	// Owned by run.
	active, successor *sharedSession
	ticks             int
	lead              uint64                // the end of the most advanced stream at the previous tick
	delays            map[string]shareDelay // by anchor, so that a delay outlasts the restart of a failing changefeed
	retry             shareDelay            // after a session has failed to start
}

// shareDelay is an exponential backoff in status intervals.
type shareDelay struct{ length, until int }

func (d shareDelay) doubled(now int) shareDelay {
	length := min(max(2*d.length, minShareDelay), maxShareDelay)
	return shareDelay{length: length, until: now + length}
}

// enterGroup adds a changefeed to its sharing group. s.mu must be held.
func (s *Source) enterGroup(u *upstream) {
	if u.plugin != pgoutput {
		return
	}
	identity := libpq.Identity(u.loc.uri, u.loc.Database) + fmt.Sprint(u.loc.server)
	g := s.groups[identity]
	if g == nil {
		ctx, stop := context.WithCancel(context.Background())
		g = &sharingGroup{
			source: s, identity: identity, departures: make(chan chan struct{}), stop: stop, done: make(chan struct{}),
			delays: make(map[string]shareDelay),
		}
		s.groups[identity] = g
		go g.run(ctx)
	}
	g.feeds = append(g.feeds, u)
	u.sharing = g
}

// leaveGroup removes a changefeed that has no readers left.
func (s *Source) leaveGroup(u *upstream) {
	g := u.sharing
	if g == nil {
		return
	}
	s.mu.Lock()
	g.feeds = slices.DeleteFunc(g.feeds, func(other *upstream) bool { return other == u })
	last := len(g.feeds) == 0
	if last {
		delete(s.groups, g.identity)
	}
	s.mu.Unlock()
	if last {
		g.stop()
		<-g.done
	} else if shared, _ := u.leadingStream(); shared != nil { // private streams have ended with their readers
		g.awaitRegroup()
	}
}

// awaitRegroup delays the stop of a changefeed until a session without it has started. If the changefeed is being removed, its
// publication is dropped next, which breaks the old session. The other members then continue on the new one, instead of each
// opening a private stream.
func (g *sharingGroup) awaitRegroup() {
	ctx, cancel := context.WithTimeout(context.Background(), departureWait)
	defer cancel()
	regrouped := make(chan struct{})
	select {
	case g.departures <- regrouped:
	case <-g.done:
		return
	case <-ctx.Done():
	}
	select {
	case <-regrouped:
	case <-ctx.Done():
	}
}

func (g *sharingGroup) run(ctx context.Context) {
	defer close(g.done)
	ticker := g.source.cfg.Timers.NewTicker(g.source.regroupInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			g.active.close()
			g.successor.close()
			return
		case regrouped := <-g.departures:
			g.retire(g.currentFeeds())
			g.regroup(ctx, nil)
			close(regrouped)
		case <-ticker.C():
			g.ticks++
			maps.DeleteFunc(g.delays, func(_ string, d shareDelay) bool { return g.ticks > d.until+maxShareDelay })
			feeds := g.currentFeeds()
			g.retire(feeds)
			g.regroup(ctx, g.candidates(feeds))
		}
	}
}

func (g *sharingGroup) currentFeeds() []*upstream {
	g.source.mu.Lock()
	defer g.source.mu.Unlock()
	return slices.Clone(g.feeds)
}

// retire evicts the members that are not among feeds, and closes the sessions that are no longer needed.
func (g *sharingGroup) retire(feeds []*upstream) {
	g.active, g.successor = keepMembers(g.active, feeds), keepMembers(g.successor, feeds)
	// The old session must reach the start of the new one, so that a reader can continue there after its last line.
	if g.active == nil || (g.successor != nil && g.successor.isReady() && g.active.received() >= g.successor.start) {
		g.active.close()
		g.active, g.successor = g.successor, nil
	}
}

// keepMembers evicts all members but feeds. If none remains, it closes the session and returns nil.
func keepMembers(s *sharedSession, feeds []*upstream) *sharedSession {
	if s == nil {
		return nil
	}
	for _, m := range s.members {
		if !slices.Contains(feeds, m.upstream) {
			m.evict()
		}
	}
	if len(s.remaining()) == 0 {
		s.close()
		return nil
	}
	return s
}

// candidates returns the changefeeds that should enter the session: those at most one status interval behind the most advanced.
// For any other, the server would send rows that no reader can use yet.
func (g *sharingGroup) candidates(feeds []*upstream) (candidates []*upstream) {
	members, previous := slices.Concat(g.active.remaining(), g.successor.remaining()), g.lead
	g.lead = 0
	for _, u := range feeds {
		_, end := u.leadingStream()
		g.lead = max(g.lead, end)
		if previous != 0 && end >= previous && g.ticks >= g.delays[u.anchor].until && !slices.Contains(members, u) {
			candidates = append(candidates, u)
		}
	}
	return candidates
}

// regroup starts a successor if the newest session has lost a member, or if there are candidates.
func (g *sharingGroup) regroup(ctx context.Context, candidates []*upstream) {
	newest := g.active
	if g.successor != nil {
		newest, candidates = g.successor, nil // or a series of candidates could keep any successor from becoming ready
	}
	members := newest.remaining()
	atLeast := max(len(members)+1, 2)
	if len(members) > 0 && len(members) < len(newest.members) {
		atLeast = 1
	}
	if len(members)+len(candidates) < atLeast || g.ticks < g.retry.until {
		return
	}
	for _, u := range candidates {
		g.delays[u.anchor] = g.delays[u.anchor].doubled(g.ticks)
	}
	g.successor.close() // so that a group holds at most two slots
	var err error
	g.successor, err = startSharedSession(ctx, append(members, candidates...), atLeast)
	switch { // after a failure, for example for lack of a free slot, all readers stay on their streams
	case err == nil:
		g.retry = shareDelay{}
	case len(candidates) == 0:
		g.retry = g.retry.doubled(g.ticks)
	}
}
