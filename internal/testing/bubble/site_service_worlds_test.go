package bubble

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// faultLength lets a worker that does not serve lose its shards, and be tried again.
const faultLength = 70 * time.Second

// serviceCounts leave each shard several keys, because the errors of a single key move nothing.
var serviceCounts = []int{2, 3, 4, 6}

// In a seeded world of a service, its callers keep calling through one trouble. Most worlds have a second event during it.
//
// With -runs=1 the test prints its world's result as JSON, for internal/testing/simulate.
func TestRandomServices(t *testing.T) { runServices(t, testflag.Seed(), testflag.Runs(2)) }

func TestAShardLeavesAWorkerWhoseWarmUpHangs(t *testing.T) {
	runServices(t, 3178, 1) // its owner shuts down
	runServices(t, 3684, 1) // its owner is killed
	runServices(t, 7413, 1) // no other warm-up has timed out on that worker
}

func TestAShardServesItsFirstNestedCallDuringAMerge(t *testing.T) { runServices(t, 7209, 1) }

func TestAResizeLetsTheHandoverOfAnEarlierOneFinish(t *testing.T) { runServices(t, 6283, 1) }

func runServices(t *testing.T, first uint64, runs int) {
	for seed := first; seed < first+uint64(runs); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			servers := 1 // replication would take most of the CPU time, so only the worlds that lose a leader have it
			if seed%8 == 0 {
				servers = zones
			}
			selected := false
			onSiteWith(t, seed, servers, 0, func(s *site) {
				a := s.planRandomService()
				selected = s.isSelected()
				if !selected {
					return
				}
				calm := a.warmUp + 5*time.Second
				if s.rand.IntN(10) == 0 {
					s.actions["calm ending"]++
					calm += availability.Settling + a.lease
				}
				a.runCallers(calm)
				s.conclude(availability.CheckService(a.serviceRecord()), runs == 1)
			})
			if !selected {
				t.Skipf("-bubble.trouble selects the worlds with %q", *troubleFlag)
			}
		})
	}
}

// Each of these worlds made a service of release 0.4.0 fail its callers.
func TestServiceWorlds(t *testing.T) {
	streams := func(kind streamKind) traffic { return traffic{streams: []streamKind{kind, kind}} }
	for _, world := range []struct {
		name    string
		load    time.Duration
		traffic traffic
		trouble serviceTrouble
	}{
		{"idle socket", 0, streams(idleSocket), (*app).deployService},
		{"stalled download", 0, streams(stalledDownload), (*app).deployService},
		{"event stream", 0, streams(eventStream), (*app).deployService},
		{"wrong address", 0, traffic{}, badWorker("wrong address", release{address: "nowhere:80"})},
		{"copied address", 0, traffic{}, (*app).copyAddress},
		{"failing worker", 0, traffic{}, (*app).breakOwner},
		{"unloadable merge", 0, traffic{}, (*app).unloadableResize},
		{"nested calls", 0, traffic{nested: true, hot: true}, (*app).deployService},
		{"frozen owner", 0, traffic{}, (*app).freezeOwner},
		{"rolled back", 0, traffic{}, func(a *app, from time.Duration) time.Duration {
			return badWorker("warm-up that fails", release{load: loadFails})(a, from) + availability.Settling
		}},
		{"slow warm-up", 12 * time.Second, traffic{}, (*app).replaceAll},
	} {
		t.Run(world.name, func(t *testing.T) {
			onSiteWith(t, testflag.Seed(), 1, 0, func(s *site) {
				a := s.launchService(appConfig{count: 6, workers: 3, warmUp: world.load, traffic: &world.traffic})
				s.troublesEnd = world.trouble(a, a.began+2*time.Second)
				a.runCallers(5 * time.Second)
				s.requireNone(availability.CheckService(a.serviceRecord()))
			})
		})
	}
}

func (s *site) launchService(config appConfig) *app {
	s.t.Helper()
	s.Net.Listen(blackHole, blackHole)
	s.Net.Pause(blackHole)
	config.name, config.shards = "service", resizableKeys
	a := s.launch(config)
	a.began += a.warmUp + availability.Slack
	return a
}

func oneOf[T any](s *site, choices ...T) T { return choices[s.rand.IntN(len(choices))] }

func (s *site) planRandomService() *app {
	s.t.Helper()
	calls := &traffic{nested: s.rand.IntN(3) == 0, hot: s.rand.IntN(5) == 0}
	for range s.rand.IntN(4) {
		calls.streams = append(calls.streams, oneOf(s, idleSocket, stalledDownload, eventStream))
	}
	a := s.launchService(appConfig{
		count: oneOf(s, serviceCounts[1:]...), workers: 2 + s.rand.IntN(2), traffic: calls, fixedNames: s.rand.IntN(3) == 0,
		lease:  oneOf(s, 4*time.Second, 10*time.Second),
		warmUp: s.between(0, oneOf(s, time.Second, 3*time.Second, 12*time.Second)),
	})
	// Consecutive seeds take turns, so that a few worlds cover many troubles.
	troubles, from := serviceTroubles(), a.began+s.between(time.Second, 5*time.Second)
	end := troubles[s.seed%uint64(len(troubles))](a, from)
	s.troublesEnd = max(end, a.interfere(s.between(from, end)))
	return a
}

// serviceTrouble puts a trouble on the agenda, and returns its end.
type serviceTrouble func(a *app, from time.Duration) time.Duration

func serviceTroubles() []serviceTrouble {
	return []serviceTrouble{
		(*app).deployService, (*app).replaceAll, (*app).resizeService, (*app).unloadableResize, (*app).splitHotKey,
		(*app).freezeOwner, (*app).killOwner, (*app).breakOwner,
		badWorker("release that returns 500", release{failing: true}),
		func(a *app, from time.Duration) time.Duration {
			wrong := func(address string) serviceTrouble { return badWorker("wrong address", release{address: address}) }
			return oneOf(a.site, wrong("nowhere:80"), wrong(blackHole), (*app).copyAddress)(a, from)
		},
		func(a *app, from time.Duration) time.Duration {
			fault := oneOf(a.site, loadFails, loadHangs, loadCrashes)
			return badWorker("warm-up that "+string(fault), release{load: fault})(a, from)
		},
	}
}

// interfere may add an everyday event to a trouble.
func (a *app) interfere(at time.Duration) (end time.Duration) {
	s := a.site
	during := s.draw(at, time.Second, 10*time.Second)
	if len(s.Servers) > 1 {
		s.killLeader(during)
		return during.To
	}
	switch s.rand.IntN(6) {
	case 1:
		a.resize(at, &weirv1.ResizeGroupRequest{Count: uint32(oneOf(s, serviceCounts...))})
	case 2:
		a.extraWorkers(during, 1, release{})
	case 3:
		s.trouble(at, a.name, "restart", "", func() { oneOf(s, a.wanted()...).process.shutDown() })
	case 4:
		return a.killOwner(at)
	}
	return during.To
}

func (a *app) deployService(from time.Duration) time.Duration {
	during := period{From: from, To: from + time.Duration(a.workers)*(a.warmUp+4*time.Second)}
	a.rollingDeploy(during, a.site.rand.IntN(2) == 0)
	return during.To
}

// replaceAll starts a whole set of new workers, and then shuts all the old ones down.
func (a *app) replaceAll(from time.Duration) time.Duration {
	var old []*slot
	a.trouble(period{From: from, To: from + time.Second}, "all workers replaced", "", func() {
		old = a.wanted()
		for range old {
			a.grow(release{})
		}
	}, func() {
		for _, sl := range old {
			a.retire(sl)
		}
	})
	return from + a.warmUp + 10*time.Second
}

func (a *app) resizeService(at time.Duration) time.Duration {
	for range 3 {
		a.resize(at, &weirv1.ResizeGroupRequest{Count: uint32(oneOf(a.site, serviceCounts...))})
		at += a.site.between(time.Second, a.warmUp+6*time.Second)
	}
	return at
}

// unloadableResize merges the shards into two that no worker can load, and resizes back after the timeout of their warm-up.
func (a *app) unloadableResize(from time.Duration) time.Duration {
	a.site.trouble(from, a.name, "merged shards cannot load", "", func() { a.change(func() { a.symptoms.unloadableCount = 2 }) })
	a.resize(from, &weirv1.ResizeGroupRequest{Count: 2})
	a.resize(from+20*time.Second, &weirv1.ResizeGroupRequest{Count: uint32(a.count)})
	return from + 20*time.Second
}

func (a *app) splitHotKey(from time.Duration) time.Duration {
	s := a.site
	a.traffic.hot = true
	s.trouble(from, a.name, "hot key with automatic resizing", "", func() {
		s.request(func(ctx context.Context) error {
			_, err := s.admin.SetPolicy(ctx, &weirv1.SetPolicyRequest{
				Policy: &weirv1.Policy{LoadWindowMs: new(uint32(10_000))}, UpdateFields: []string{"load_window_ms"},
			})
			return err
		})
	})
	a.resize(from, &weirv1.ResizeGroupRequest{Count: 3})
	a.resize(from+a.warmUp+time.Second, &weirv1.ResizeGroupRequest{AutoResize: &weirv1.AutoResize{MinCount: 3, MaxCount: 6, SplitLoad: 4, MergeLoad: 1}})
	return from + a.warmUp + 25*time.Second
}

// freezeOwner lasts long enough for a call to show whether it ends with the failover.
func (a *app) freezeOwner(from time.Duration) time.Duration {
	during := period{From: from, To: from + a.lease + a.warmUp + 10*time.Second}
	a.partitionWorker(during)
	return during.To
}

func (a *app) killOwner(from time.Duration) time.Duration {
	during := a.site.draw(from, time.Second, a.lease)
	a.killWorkers(during, func() []*slot {
		owners := a.owners()
		return owners[:min(1, len(owners))]
	})
	return from + a.lease
}

// breakOwner makes a worker that has been serving fail every request, and repairs it without a restart.
func (a *app) breakOwner(from time.Duration) time.Duration {
	var broken *process
	a.trouble(period{From: from, To: from + faultLength}, "owner returns 500", "", func() {
		require.NotEmpty(a.site.t, a.owners())
		broken = a.owners()[0].process
		a.site.notef(a.name, "%s%s breaks", troublePrefix, broken.id)
		broken.beginFault()
	}, func() { a.change(broken.endFault) })
	return from + faultLength
}

func (a *app) copyAddress(from time.Duration) time.Duration {
	return badWorker("address of a peer", release{address: a.slots[0].process.address})(a, from)
}

// badWorker adds one worker of a bad release for a while.
func badWorker(kind string, r release) serviceTrouble {
	return func(a *app, from time.Duration) time.Duration {
		var added *slot
		during := period{From: from, To: from + faultLength}
		if !r.failing { // it is found sooner
			during.To = from + faultLength/2 + 2*a.warmUp
		}
		a.trouble(during, kind, " "+r.address, func() { added = a.grow(r) }, func() { a.retire(added) })
		return during.To
	}
}
