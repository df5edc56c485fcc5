package bubble

import (
	"fmt"
	"strconv"
	"time"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/internal/testing/cluster"
)

// Each trouble puts its beginning and its end on the agenda, and records for the checker what it does.

type period = availability.Interval

func (a *app) trouble(during period, kind, detail string, begin, end func()) {
	a.site.trouble(during.From, a.name, kind, fmt.Sprintf("%s, until %.2fs", detail, during.To.Seconds()), begin)
	a.site.at(during.To, end)
}

// suffer gives the handlers a symptom for a while.
func (a *app) suffer(during period, kind, detail string, set func(s *symptoms, on bool)) {
	turn := func(on bool) func() { return func() { a.change(func() { set(&a.symptoms, on) }) } }
	a.trouble(during, kind, detail, turn(true), turn(false))
}

func (a *app) randomErrors(during period, rate float64) {
	a.suffer(during, "random errors", fmt.Sprintf(" in %.1f %% of the steps", 100*rate), func(s *symptoms, on bool) {
		s.errorRate = 0
		if on {
			s.errorRate = rate
		}
	})
}

func (a *app) databaseOutage(during period) {
	a.change(func() {
		for i := range a.records {
			a.records[i].Broken = append(a.records[i].Broken, during)
		}
	})
	a.suffer(during, "database outage", "", func(s *symptoms, on bool) { s.databaseDown = on })
}

// defect is like trouble, but outlasts its planned end until its containment has been checked for long enough. Elections and the loss
// of healthy workers both postpone that check, and nobody knows them in advance.
func (a *app) defect(planned availability.Defect, kind, detail string, begin, end func()) {
	s, index := a.site, len(a.defects)
	a.change(func() {
		a.defects = append(a.defects, availability.Defect{From: planned.From, To: forever, Shard: planned.Shard})
	})
	var endIfChecked func()
	endIfChecked = func() {
		run := a.record()
		run.Span.To = s.now()
		a.considerCoincidence(&run)
		missing := availability.MinContainment - availability.Containment(run)[index]
		if missing > 0 && s.now() < planned.To+longestProlongation {
			s.troublesEnd = max(s.troublesEnd, s.now()+missing+recoveryFrom(planned))
			s.at(s.now()+missing, endIfChecked)
			return
		}
		s.notef(a.name, "%sthe %s ends", troublePrefix, kind)
		a.change(func() { a.defects[index].To = s.now() })
		s.contained = append(s.contained, availability.MinContainment-missing)
		end()
	}
	s.trouble(planned.From, a.name, kind, detail, begin)
	s.at(planned.To, endIfChecked)
}

// longestProlongation ends a defect whose containment can never be checked. The checker then fails the run.
const longestProlongation = 5 * time.Minute

// recoveryFrom returns for how long the repair of a defect may go unnoticed.
func recoveryFrom(d availability.Defect) time.Duration {
	if d.Shard == "" {
		return 0
	}
	return availability.Recovery
}

func (a *app) poisonShard(during period, shard int, fuse time.Duration) {
	name := strconv.Itoa(shard)
	poison := func(name string) func() {
		return func() { a.change(func() { a.symptoms.poison, a.symptoms.fuse = name, fuse }) }
	}
	a.defect(availability.Defect{Interval: during, Shard: name}, "poison shard", fmt.Sprintf(" %d, after %v", shard, fuse), poison(name), poison(""))
}

func (a *app) stuckHandler(at time.Duration, shard int, deaf bool) {
	kind := "stuck handler"
	if deaf {
		kind = "stuck handler that ignores its context"
	}
	a.site.trouble(at, a.name, kind, fmt.Sprint(", shard ", shard), func() {
		a.change(func() { a.symptoms.stuck, a.symptoms.deaf = strconv.Itoa(shard), deaf })
	})
}

// extraWorkers adds workers for a while. With a release that crashes, they are a crash loop.
func (a *app) extraWorkers(during period, count int, r release) {
	var added []*slot
	detail := fmt.Sprintf(", %d workers", count)
	add := func() {
		for range count {
			added = append(added, a.grow(r))
		}
	}
	remove := func() {
		for _, sl := range added {
			a.retire(sl)
		}
	}
	switch {
	case r == release{}:
		a.trouble(during, "autoscaling", detail, add, remove)
	case a.fixedNames:
		a.defect(availability.Defect{Interval: during}, "crash loop with fixed names", detail, add, remove)
	default:
		a.defect(availability.Defect{Interval: during}, "crash loop with random names", detail, add, remove)
	}
}

// badRelease deploys a release to some of the workers, and rolls it back.
func (a *app) badRelease(during period, count int, r release) {
	kind, detail := "release that crashes", fmt.Sprintf(", on %d workers", count)
	if r.failing {
		kind = "release whose handlers fail"
	}
	var chosen []*slot
	deploy := func(r release) {
		for _, sl := range chosen {
			a.redeploy(sl, r)
		}
	}
	begin := func() {
		chosen = a.wanted()[:count]
		deploy(r)
	}
	rollBack := func() { deploy(release{}) }
	if count == a.workers { // without a healthy worker, there is nothing to contain
		a.trouble(during, kind, detail, begin, rollBack)
		return
	}
	a.defect(availability.Defect{Interval: during}, kind, detail, begin, rollBack)
}

// rollingDeploy replaces the workers one by one. With surge, each successor starts before its predecessor stops.
func (a *app) rollingDeploy(during period, surge bool) {
	a.trouble(during, "deploy", fmt.Sprint(", surge ", surge), func() {
		old := a.wanted()
		pause := during.Length() / time.Duration(len(old))
		for i, sl := range old {
			at := during.From + time.Duration(i)*pause
			if !surge {
				a.site.at(at, func() { a.redeploy(sl, release{}) })
				continue
			}
			a.site.at(at, func() { a.grow(release{}) })
			a.site.at(at+pause/2, func() { a.retire(sl) })
		}
	}, func() {})
}

// killWorkers kills the workers that choose returns, and keeps the supervisor from restarting them for a while.
func (a *app) killWorkers(during period, choose func() []*slot) {
	var chosen []*slot
	a.trouble(during, "workers killed", "", func() {
		chosen = choose()
		for _, sl := range chosen {
			a.takeDown(sl, "it is killed")
		}
	}, func() {
		for _, sl := range chosen {
			a.bringUp(sl)
		}
	})
}

func (a *app) takeDown(sl *slot, cause string) {
	sl.outages++
	sl.process.kill(cause, false)
}

func (a *app) bringUp(sl *slot) {
	sl.outages--
	a.supervise(sl)
}

// owners returns the workers that have a shard.
func (a *app) owners() (owners []*slot) {
	a.change(func() {
		for _, sl := range a.slots {
			if sl.process != nil && len(sl.process.held) > 0 {
				owners = append(owners, sl)
			}
		}
	})
	return owners
}

func (a *app) partitionWorker(during period) {
	reconnect := func() {}
	a.trouble(during, "worker partitioned", "", func() {
		if owners := a.owners(); len(owners) > 0 {
			a.site.notef(a.name, "%s is cut off", owners[0].process.id)
			reconnect = owners[0].process.cutOff()
		}
	}, func() { reconnect() })
}

func (s *site) noteOutage(during period) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outages = append(s.outages, during)
}

// crashServers takes servers down until the given time, and records an outage if that costs the leader or the quorum.
func (s *site) crashServers(until time.Duration, servers ...*cluster.Server) {
	leader := s.Leader()
	for _, server := range servers {
		server.Crash()
		s.at(until, server.Restart)
	}
	switch {
	case len(s.Running()) <= len(s.Servers)/2:
		s.noteOutage(period{From: s.now(), To: until})
	case leader == nil || !leader.Running():
		s.noteOutage(period{From: s.now(), To: s.now()})
	}
}

func (s *site) siteTrouble(during period, kind string, begin func()) {
	s.trouble(during.From, "", kind, fmt.Sprintf(", until %.2fs", during.To.Seconds()), begin)
}

func (s *site) killLeader(during period) {
	s.siteTrouble(during, "leader killed", func() { s.crashServers(during.To, s.AwaitLeader()) })
}

func (s *site) transferLeadership(at time.Duration) {
	s.trouble(at, "", "leadership transferred", "", func() {
		s.noteOutage(period{From: at, To: at})
		s.AwaitLeader().Node().StepDown("test")
	})
}

func (s *site) loseQuorum(during period) {
	s.siteTrouble(during, "quorum lost", func() { s.crashServers(during.To, s.Servers[:2]...) })
}

func (s *site) slowDisk(during period, write time.Duration) {
	s.trouble(during.From, "", "slow disks", fmt.Sprintf(", %v for each write, until %.2fs", write, during.To.Seconds()), func() {
		s.diskWrite.Store(int64(write))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.slowDisks = append(s.slowDisks, availability.SlowDisk{Interval: during, Write: write})
	})
	s.at(during.To, func() { s.diskWrite.Store(0) })
}

// loseZone cuts the power of a zone: its server, its agent if it has one, and its workers, whose connections just fall silent.
func (s *site) loseZone(during period, zone int) {
	s.siteTrouble(during, "zone lost", func() {
		s.crashServers(during.To, s.Servers[zone])
		if zone < siteAgents {
			agent := fmt.Sprintf("n%d", zone+1)
			s.named(agent).kill()
			s.at(during.To, func() { s.work(agent) })
		}
		for _, a := range s.apps {
			for _, sl := range a.wanted() {
				if a.hostOf(sl)%zones == zone {
					sl.process.cutOff()
					a.takeDown(sl, "its zone is lost")
					s.at(during.To, func() { a.bringUp(sl) })
				}
			}
		}
	})
}
