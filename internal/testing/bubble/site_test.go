package bubble

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/raftnode"
)

const (
	// zones is also the number of servers: each zone has one.
	zones      = 3
	siteAgents = 2
	siteFeed   = "feed"
	// troublePrefix marks the lines of the timeline that are always shown.
	troublePrefix = "TROUBLE "
	// forever ends an interval that is still open.
	forever = 1000 * time.Hour
	// In every world, the shards must work for minPlainShare of the time, whatever its troubles. A database outage alone can take over
	// half of a world. minOwedShare leaves out the times in which they could not work.
	minPlainShare = 0.25
	minOwedShare  = 0.65
	// balancedAfterCrashes is how much longer than others a group may take to be balanced, if it has lost several workers.
	balancedAfterCrashes = 3 * time.Minute
)

// site is a world of applications: one cluster with several shard groups and a changefeed. A test puts troubles on its agenda,
// runs it, and has package availability check what the workers have recorded.
type site struct {
	*testbed
	apps      []*app
	diskWrite atomic.Int64 // a time.Duration
	// goroutines counts the workers' processes and the samples in flight.
	goroutines sync.WaitGroup
	actions    map[string]int // troubles by kind
	planned    []string       // the kinds of troubles that were put on the agenda
	end        time.Duration  // of the checked time
	// troublesEnd is when the last trouble ends. It moves when a defect is prolonged.
	troublesEnd time.Duration
	// contained has, for each defect that has ended, the time for which its containment was checked.
	contained []time.Duration
	// allowsCoincidence is explained in site_coincidence_test.go.
	allowsCoincidence bool

	// mu guards what follows, and the records of the applications. Nobody blocks while holding it.
	mu        sync.Mutex
	agenda    []appointment // in the order of time
	woken     chan struct{}
	outages   []availability.Interval
	slowDisks []availability.SlowDisk
	notes     []note
}

type appointment struct {
	at time.Duration
	do func()
}

// onSite runs a test under fake time, in a site that has only the changefeed.
func onSite(t *testing.T, seed uint64, f func(*site)) {
	t.Helper()
	onSiteWith(t, seed, zones, siteAgents, func(s *site) {
		(&nemesis{testbed: s.testbed}).splitFeed(siteFeed, 1)
		f(s)
	})
}

// onSiteWith runs a test in an empty site.
func onSiteWith(t *testing.T, seed uint64, servers, agents int, f func(*site)) {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed) // ids of requests and sessions
	s := &site{actions: map[string]int{}}
	inBubble(t, seed, agents, func(c *testbed) {
		// The changefeed is a bystander. With the default timing, its rows and heartbeats would take most of the CPU time.
		timing := fence.DefaultTiming().WithLease(10 * time.Second)
		timing.Heartbeat = time.Second
		c.agents, c.world.every = &timing, time.Second
		c.servers = servers
		c.configure = func(config *raftnode.Config) {
			config.Faults.StoreLogs = s.storeLogs
			// As in a real server. Without an address, a server would announce itself again and again.
			config.RaftAdvertise, config.CommitIndexDelay = string(config.ID), 40*time.Millisecond
		}
	}, func(c *testbed) {
		s.testbed, s.woken = c, make(chan struct{}, 1)
		defer s.stopApps()
		f(s)
	})
}

func (s *site) storeLogs(uint64, uint64) error {
	time.Sleep(time.Duration(s.diskWrite.Load()))
	return nil
}

// at puts an action on the agenda. Any goroutine may call it; the action runs on the test's.
func (s *site) at(at time.Duration, do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := len(s.agenda)
	for i > 0 && s.agenda[i-1].at > at {
		i--
	}
	s.agenda = slices.Insert(s.agenda, i, appointment{at, do})
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// trouble is like at, and also counts and traces the action. group is empty for a trouble of the whole site.
func (s *site) trouble(at time.Duration, group, kind, detail string, do func()) {
	s.planned = append(s.planned, kind)
	s.at(at, func() {
		s.actions[kind]++
		s.notef(group, "%s%s%s", troublePrefix, kind, detail)
		do()
	})
}

// runUntil works through the agenda, and samples Weir's reports every second.
func (s *site) runUntil(end time.Duration) { s.run(func() time.Duration { return end }) }

// runPastTroubles runs until the given time has passed since the last trouble.
func (s *site) runPastTroubles(calm time.Duration) {
	s.run(func() time.Duration { return s.troublesEnd + calm })
}

func (s *site) run(end func() time.Duration) {
	samples := time.NewTicker(time.Second)
	defer samples.Stop()
	for s.now() < end() {
		do, next := s.due()
		if do != nil {
			do()
			continue
		}
		select {
		case <-time.After(min(next, end()) - s.now()):
		case <-s.woken:
		case <-samples.C:
			s.sample()
		}
	}
	s.end = end()
}

// due takes an action that is due from the agenda, or else returns the time of the next.
func (s *site) due() (do func(), next time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.agenda) == 0 {
		return nil, forever
	}
	first := s.agenda[0]
	if first.at > s.now() {
		return nil, first.at
	}
	s.agenda = s.agenda[1:]
	return first.do, first.at
}

// between draws a duration.
func (s *site) between(least, most time.Duration) time.Duration {
	return least + time.Duration(s.rand.Int64N(int64(most-least)/int64(time.Millisecond)+1))*time.Millisecond
}

func (s *site) stopApps() {
	for _, a := range s.apps {
		for _, p := range a.processes {
			p.kill("the test has ended", false)
		}
	}
	s.goroutines.Wait()
}

// measures sums the measures of all groups, except for their imbalance.
func (s *site) measures() (sum availability.Measures) {
	for _, a := range s.apps {
		sum = sum.Plus(availability.Measure(a.record()))
	}
	return sum
}

// violations checks every group, and the share of the time in which the site's shards have worked.
func (s *site) violations() (all []availability.Violation) {
	for _, a := range s.apps {
		all = append(all, a.check()...)
	}
	if m := s.measures(); m.PlainShare() < minPlainShare || m.Share() < minOwedShare {
		all = append(all, availability.Violation{
			Kind: availability.LowShare, Group: s.apps[0].name, During: period{To: s.end}, Detail: fmt.Sprintf(
				"the shards of all groups worked %.1f %% of the time, and %.1f %% while they were healthy and had a quorum and a worker; "+
					"the minimums are %.0f and %.0f %%", 100*m.PlainShare(), 100*m.Share(), 100*minPlainShare, 100*minOwedShare),
		})
	}
	return all
}

// requireAvailable fails the test, with a timeline, if a group has violated a bound or the changefeed has suffered.
func (s *site) requireAvailable() {
	s.t.Helper()
	s.checkChangefeed()
	s.requireNone(s.violations())
}

func (s *site) requireNone(found []availability.Violation) {
	s.t.Helper()
	if len(found) > 0 {
		s.t.Fatal(s.explain(found))
	}
	if *timelineFlag {
		s.t.Log(s.timeline("", availability.Interval{To: s.end}))
	}
}

// checkChangefeed checks that the changefeed has caught up, without two owners of a span.
func (s *site) checkChangefeed() {
	s.t.Helper()
	assert.Empty(s.t, checkLedger(s.world.effects()).violations, "ledger, seed %d", s.seed)
	for feed := range s.AwaitLeader().View().Changefeeds() {
		lag := s.now() - time.Duration(feed.Watermark.TS)*s.world.every
		assert.Less(s.t, lag, 5*time.Second, "lag of the changefeed at the end, seed %d", s.seed)
	}
}

// checkBalance checks that the workers of each group differ by at most one shard. A group that has lost several workers may have
// reason to distrust their successors, so the site runs on for up to balancedAfterCrashes while such a group is unbalanced.
func (s *site) checkBalance() {
	s.t.Helper()
	const step = 10 * time.Second
	deadline := s.now() + balancedAfterCrashes
	for _, a := range s.apps {
		for !a.isBalanced() && a.deaths() > 1 && s.now() < deadline {
			s.runUntil(s.now() + step)
		}
		if !a.isBalanced() {
			s.t.Errorf("violation: unbalanced: the workers of group %s end with %v shards\n%s",
				a.name, a.holdings(), s.timeline(a.name, availability.Interval{From: s.end - 2*time.Minute, To: s.end}))
		}
	}
}

// request sends an administrator's request, which must succeed.
func (s *site) request(send func(context.Context) error) {
	s.t.Helper()
	require.NoError(s.t, send(s.t.Context()), "seed %d", s.seed)
}
