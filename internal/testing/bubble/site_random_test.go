package bubble

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/internal/testing/testflag"
)

const (
	// defectLength is the shortest time for which a defect lasts; see app.defect.
	defectLength = availability.Learning + availability.MinContainment
	// aftermath covers the longest excuse after a trouble, apart from a poison shard's.
	aftermath = 25 * time.Second
)

// In a seeded world, a group with several shards, a singleton and a changefeed share a cluster, in half of the worlds with a further
// group. The applications misbehave while the servers have troubles of their own. One world in four then stays calm until health
// must be ok again, and the groups balanced.
//
// With -runs=1 the test prints its world's result as JSON, for internal/testing/simulate.
func TestRandomWorlds(t *testing.T) {
	first, runs := testflag.Seed(), testflag.Runs(4)
	var worlds int
	var coincidences []uint64
	for seed := first; seed < first+uint64(runs); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			selected := false
			onSite(t, seed, func(s *site) {
				calm := s.planRandomWorld()
				selected = s.isSelected()
				if selected {
					worlds++
					s.runRandomWorld(calm, runs == 1)
				}
				if s.neededLongerBounds() {
					coincidences = append(coincidences, seed)
				}
			})
			if !selected {
				t.Skipf("-bubble.trouble selects the worlds with %q", *troubleFlag)
			}
		})
	}
	require.NoError(t, availability.CheckCoincidences(len(coincidences), worlds), "seeds %v", coincidences)
}

// isSelected reports whether all troubles of -bubble.trouble are planned.
func (s *site) isSelected() bool {
	missing := func(kind string) bool { return kind != "" && !slices.Contains(s.planned, kind) }
	return !slices.ContainsFunc(strings.Split(*troubleFlag, ","), missing)
}

func (s *site) runRandomWorld(calm, printsResult bool) {
	s.t.Helper()
	s.allowsCoincidence = true
	s.runPastTroubles(aftermath)
	if calm {
		s.actions["calm ending"]++
		s.runUntil(s.now() + availability.Settling)
		s.checkBalance()
	}
	s.checkChangefeed()
	s.conclude(s.violations(), printsResult)
}

// conclude prints the result even if the availability checker finds violations, so that the summary can name their kinds. It prints none
// after any other failure.
func (s *site) conclude(found []availability.Violation, printsResult bool) {
	s.t.Helper()
	if printsResult && !s.t.Failed() {
		data, err := json.Marshal(s.result(found))
		require.NoError(s.t, err)
		s.t.Logf("result: %s", data)
	}
	s.requireNone(found)
}

// planRandomWorld launches the applications and fills the agenda. It returns whether the world ends with a calm time.
func (s *site) planRandomWorld() (calm bool) {
	s.t.Helper()
	// Consecutive seeds take turns, so that a few worlds cover many troubles.
	troubles := appTroubles()
	end := s.launchRandom("main", 4+s.rand.IntN(7), troubles[s.seed%uint64(len(troubles))])
	end = max(end, s.launchRandom("single", 1, troubles[s.rand.IntN(len(troubles))]))
	if s.rand.IntN(2) == 0 {
		end = max(end, s.launchRandom("other", 2+s.rand.IntN(5), troubles[s.rand.IntN(len(troubles))]))
	}
	s.troublesEnd = max(end, s.troubleServers(end))
	return s.rand.IntN(4) == 0
}

// appTrouble is one way in which an application misbehaves.
type appTrouble struct {
	// prepare, if set, changes the application so that it can have the trouble.
	prepare func(*site, *appConfig)
	// schedule puts the trouble on the agenda, and returns its end.
	schedule func(a *app, from time.Duration) time.Duration
}

// launchRandom starts an application with one trouble, and sometimes kills a worker during it. It returns when both have ended.
func (s *site) launchRandom(name string, shards int, trouble appTrouble) time.Duration {
	config := appConfig{
		name: name, shards: shards, workers: 2 + s.rand.IntN(3), firstHost: s.rand.IntN(zones),
		lease: []time.Duration{4 * time.Second, 10 * time.Second, 10 * time.Second}[s.rand.IntN(3)],
	}
	switch s.rand.IntN(3) {
	case 0:
		config.fixedNames = true
	case 1:
		config.freshHosts = true
	}
	if s.rand.IntN(2) == 0 {
		config.progressDeadline = s.between(3*time.Second, 8*time.Second)
	}
	// This takes no random number, so that the other worlds of a seed stay the same.
	config.provesExit = []time.Duration{0, 150 * time.Millisecond, 0, restartDelay, 3 * time.Second}[(s.seed+uint64(len(s.apps)))%5]
	if trouble.prepare != nil {
		trouble.prepare(s, &config)
	}
	a := s.launch(config)
	from := s.between(5*time.Second, 20*time.Second)
	end := trouble.schedule(a, from)
	if s.rand.IntN(3) == 0 {
		during := s.draw(s.between(from, end), time.Second, 15*time.Second)
		a.killWorkers(during, func() []*slot {
			owners := a.owners()
			return owners[:min(1, len(owners))]
		})
		end = max(end, during.To)
	}
	return end
}

// draw returns a period of random length.
func (s *site) draw(from, shortest, longest time.Duration) period {
	return period{From: from, To: from + s.between(shortest, longest)}
}

func appTroubles() []appTrouble {
	const second = time.Second
	lasting := func(shortest, longest time.Duration, f func(*app, *site, period)) func(*app, time.Duration) time.Duration {
		return func(a *app, from time.Duration) time.Duration {
			during := a.site.draw(from, shortest, longest)
			f(a, a.site, during)
			return during.To
		}
	}
	defect := func(f func(*app, *site, period)) func(*app, time.Duration) time.Duration {
		return lasting(defectLength, defectLength, f)
	}
	slowStops := func(s *site, c *appConfig) { c.stop = s.between(second, 8*second) }
	deploy := lasting(10*second, 40*second, func(a *app, s *site, p period) { a.rollingDeploy(p, s.rand.IntN(2) == 0) })
	scale := lasting(5*second, 45*second, func(a *app, s *site, p period) { a.extraWorkers(p, 1+s.rand.IntN(4), release{}) })
	return []appTrouble{
		{
			func(s *site, c *appConfig) { c.step = s.between(60*time.Millisecond, 250*time.Millisecond) },
			lasting(40*second, 70*second, func(a *app, s *site, p period) { a.randomErrors(p, 0.005+0.015*s.rand.Float64()) }),
		},
		{nil, func(a *app, from time.Duration) time.Duration {
			during := period{From: from, To: from + defectLength}
			a.poisonShard(during, a.site.rand.IntN(a.shards), a.site.between(0, 3*second))
			return during.To + availability.Recovery
		}},
		{nil, defect(func(a *app, s *site, p period) {
			a.extraWorkers(p, 1+s.rand.IntN(3), release{life: s.between(500*time.Millisecond, 5*second)})
		})},
		{nil, lasting(3*second, 60*second, func(a *app, _ *site, p period) { a.databaseOutage(p) })},
		{nil, defect(func(a *app, s *site, p period) {
			a.badRelease(p, 1+s.rand.IntN(a.workers-1), release{life: s.between(second, 15*second)})
		})},
		{nil, defect(func(a *app, s *site, p period) { a.badRelease(p, 1+s.rand.IntN(a.workers-1), release{failing: true}) })},
		{
			func(s *site, c *appConfig) { c.progressDeadline = s.between(3*second, 8*second) },
			lasting(10*second, 10*second, func(a *app, s *site, p period) { a.stuckHandler(p.From, s.rand.IntN(a.shards), s.rand.IntN(2) == 0) }),
		},
		{nil, deploy},
		{slowStops, deploy},
		{nil, scale},
		{slowStops, scale},
		{nil, lasting(second, 30*second, func(a *app, s *site, p period) {
			a.killWorkers(p, func() []*slot { return a.wanted()[:1+s.rand.IntN(a.workers)] })
		})},
		{nil, lasting(second, 25*second, func(a *app, _ *site, p period) { a.partitionWorker(p) })},
	}
}

// troubleServers schedules troubles of the servers and zones, one after the other, that begin before the given time. It returns when
// the last has ended.
func (s *site) troubleServers(before time.Duration) (end time.Duration) {
	const second = time.Second
	for at := s.between(5*second, 50*second); at < before; at = end + s.between(5*second, 60*second) {
		var during period
		switch s.rand.IntN(8) {
		case 0, 1:
			during = s.draw(at, second, 10*second)
			s.killLeader(during)
		case 2:
			during = period{From: at, To: at}
			s.transferLeadership(at)
		case 3:
			during = s.draw(at, second, 15*second)
			s.loseQuorum(during)
		case 4, 5:
			during = s.draw(at, 5*second, 20*second)
			s.slowDisk(during, s.between(20*time.Millisecond, 200*time.Millisecond))
		default:
			during = s.draw(at, 15*second, 30*second)
			s.loseZone(during, s.rand.IntN(zones))
		}
		end = during.To
	}
	return end
}

// worldResult summarizes one world.
type worldResult struct {
	// Fingerprint covers the whole timeline: it is equal for equal runs.
	Fingerprint uint64
	Actions     map[string]int
	// Measures sums those of the groups, and Reports counts the samples.
	Measures availability.Measures
	Reports  int
	Callers  availability.CallCounts
	// Contained has, for each defect, the time for which its containment was checked.
	Contained  []time.Duration
	Violations []availability.Kind
	// Coincidence means that a group has needed the longer bounds.
	Coincidence bool
}

func (s *site) result(found []availability.Violation) worldResult {
	h := fnv.New64a()
	_, _ = fmt.Fprint(h, s.timeline("", period{To: s.end}))
	r := worldResult{Fingerprint: h.Sum64(), Actions: s.actions, Measures: s.measures(), Contained: s.contained, Coincidence: s.neededLongerBounds()}
	for _, a := range s.apps {
		run := a.record()
		r.Callers = r.Callers.Plus(availability.CountCalls(a.serviceRecord()))
		r.Reports += len(run.Reports)
	}
	for _, v := range found {
		r.Violations = append(r.Violations, v.Kind)
	}
	return r
}
