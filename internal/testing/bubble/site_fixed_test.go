package bubble

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// Each of these worlds cost release 0.3.0 minutes of work, or its balance.

func seconds(from, to time.Duration) period {
	return period{From: from * time.Second, To: to * time.Second}
}

// measure measures a part of the application's run, and logs the result.
func (a *app) measure(during period) availability.Measures {
	run := a.record()
	run.Span = during
	m := availability.Measure(run)
	a.site.t.Logf("%s, %v: %v", a.name, during, m)
	return m
}

func TestWorld_SingletonFailsOverBesideCrashLoops(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		a := s.launch(appConfig{name: "single", shards: 1, workers: 2})
		a.extraWorkers(seconds(5, 90), 4, release{life: time.Second})
		a.killWorkers(seconds(75, 110), a.owners)
		s.runUntil(110 * time.Second)
		m := a.measure(seconds(5, 110))
		s.requireAvailable()
		require.Positive(s.t, m.Gaps, "the owner was not killed")
		require.LessOrEqual(s.t, m.LongestGap, a.lease+availability.Slack)
	})
}

func TestWorld_RareErrorsCostLittle(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		a := s.launch(appConfig{name: "flaky", shards: 12, workers: 3, step: 64 * time.Millisecond})
		a.randomErrors(seconds(5, 95), 0.02)
		s.runUntil(95 * time.Second)
		m := a.measure(seconds(5, 95))
		s.requireAvailable()
		require.Greater(s.t, m.Gaps, 200, "too few steps have failed")
		require.GreaterOrEqual(s.t, m.Share(), 0.95)
		require.LessOrEqual(s.t, m.Imbalance, 1.25)
	})
}

func TestWorld_PoisonShardIsIsolated(t *testing.T) {
	for _, fixedNames := range []bool{false, true} {
		t.Run(fmt.Sprint("fixed names ", fixedNames), func(t *testing.T) {
			onSite(t, testflag.Seed(), func(s *site) {
				a := s.launch(appConfig{name: "poisoned", shards: 32, workers: 3, fixedNames: fixedNames})
				a.poisonShard(seconds(10, 310), 7, time.Second)
				s.runUntil(310 * time.Second)
				m := a.measure(seconds(70, 310))
				s.requireAvailable()
				require.GreaterOrEqual(s.t, m.Share(), 0.99)
			})
		})
	}
}

// When every worker crashes, many shards look guilty. None of them may stay isolated after the rollback.
func TestWorld_RollbackEndsACrashLoopOfAllWorkers(t *testing.T) {
	for _, life := range []time.Duration{2 * time.Second, 15 * time.Second} {
		for _, workers := range []int{1, 3} {
			t.Run(fmt.Sprintf("%d workers that live for %v", workers, life), func(t *testing.T) {
				onSite(t, testflag.Seed(), func(s *site) {
					a := s.launch(appConfig{name: "doomed", shards: 9, workers: workers, lease: 4 * time.Second})
					a.badRelease(seconds(5, 125), workers, release{life: life})
					s.runUntil(220 * time.Second)
					s.requireAvailable()
					s.checkBalance()
				})
			})
		}
	}
}

// A handler that waits for a timeout before it fails looks like one that works, and passes a probe.
func TestWorld_WorkerWhoseHandlersTimeOutIsAvoided(t *testing.T) {
	for _, shards := range []int{1, 4, 24} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			onSite(t, testflag.Seed(), func(s *site) {
				a := s.launch(appConfig{name: "timeouts", shards: shards, workers: 3})
				a.badRelease(seconds(5, 200), 2, release{failing: true, timeout: 5 * time.Second})
				s.runUntil(200 * time.Second)
				require.GreaterOrEqual(s.t, a.measure(seconds(65, 200)).Share(), 0.9)
			})
		})
	}
}

func TestWorld_DeadWorkerIsReportedAfterAnElection(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		a := s.launch(appConfig{name: "lonely", shards: 8, workers: 1})
		a.killWorkers(seconds(10, 35), a.owners)
		s.transferLeadership(16 * time.Second)
		s.runUntil(45 * time.Second)
		s.requireAvailable()
	})
}

// The lease lapses for lack of a quorum, and is renewed afterwards. The handler has lost its shard, but never returns to say so.
func TestWorld_HandlerThatHangsAfterALapseIsReported(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		a := s.launch(appConfig{name: "lapsed", shards: 3, workers: 3, progressDeadline: 8 * time.Second, stopGrace: 20 * time.Second})
		s.loseQuorum(seconds(10, 23))
		a.stuckHandler(17*time.Second, 0, true)
		s.runUntil(60 * time.Second)
		s.requireAvailable()
	})
}

func TestWorld_BusyGroupDoesNotDelayBalancingOfOthers(t *testing.T) {
	for name, disturb := range map[string]func(*site){
		"slow drain": func(s *site) {
			s.launch(appConfig{name: "slow", shards: 40, workers: 2, fixedNames: true, stop: 5 * time.Minute, stopGrace: 10 * time.Minute})
			s.at(39*time.Second, func() {
				s.request(func(ctx context.Context) error {
					_, err := s.admin.StartDrain(ctx, "slow/w0")
					return err
				})
			})
		},
		"many shards": func(s *site) {
			large := s.launch(appConfig{name: "large", shards: 2000, workers: 1, step: time.Minute})
			s.at(35*time.Second, func() { large.grow(release{}) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, testflag.Seed(), func(s *site) {
				disturb(s)
				a := s.launch(appConfig{name: "small", shards: 8, workers: 1})
				s.at(40*time.Second, func() { a.grow(release{}) })
				s.runUntil(60 * time.Second)
				require.Empty(s.t, availability.Check(a.record()))
				require.Equal(s.t, []int{4, 4}, a.holdings(), "20 s after the second worker has started")
			})
		})
	}
}

func TestWorld_SingletonsSpreadOverHosts(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		for i := range 12 {
			s.launch(appConfig{name: fmt.Sprint("job", i), shards: 1, workers: 3, fixedNames: true})
		}
		s.runUntil(45 * time.Second)
		s.requireAvailable()
		byHost := make([]int, 3)
		for _, a := range s.apps {
			byHost[slices.Index(a.holdings(), 1)]++
		}
		require.Equal(s.t, []int{4, 4, 4}, byHost)
	})
}

// With proofs of exit, a shard can kill one worker after another within moments, and a late proof makes its runs look longer.
func TestWorld_PoisonShardIsIsolatedWithProofsOfExit(t *testing.T) {
	for _, provesExit := range []time.Duration{150 * time.Millisecond, 6 * time.Second} {
		t.Run(fmt.Sprint("after ", provesExit), func(t *testing.T) {
			onSite(t, testflag.Seed(), func(s *site) {
				a := s.launch(appConfig{name: "poisoned", shards: 32, workers: 3, provesExit: provesExit})
				a.poisonShard(seconds(10, 150), 7, 0)
				s.runUntil(150 * time.Second)
				s.requireAvailable()
				require.GreaterOrEqual(s.t, a.measure(seconds(70, 150)).Share(), 0.99)
				require.Less(s.t, len(a.processes), 20, "the shard's retries do not back off")
				require.Contains(s.t, a.evidence, "Suspect:true", "the crashes do not look prompt")
			})
		})
	}
}
