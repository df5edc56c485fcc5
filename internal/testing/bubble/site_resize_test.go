package bubble

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/shards"
)

// A resizable application has resizableKeys keys, and the checker takes each of those for a shard. All counts divide that number.
const resizableKeys = 12

var resizableCounts = []uint32{2, 3, 4, 6, 12}

// keysOf returns the indexes of the records that a shard stands for.
func (a *app) keysOf(name string, count int) (keys []int) {
	number, _ := strconv.Atoi(name)
	for key := number; key < a.shards; key += count {
		keys = append(keys, key)
	}
	return keys
}

func (p *process) warmUp(ctx context.Context, _ shards.Assignment) (any, error) {
	select {
	case <-time.After(p.app.warmUp):
		return true, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// requireSoleOwner is called under the site's mutex, when a handler starts. A partitioned worker's handlers are not told to end at once.
func (p *process) requireSoleOwner(h *holding) {
	for _, other := range p.app.processes {
		for _, held := range other.held {
			if slices.ContainsFunc(held.keys, func(key int) bool { return slices.Contains(h.keys, key) }) && held.shard.Check() == nil {
				p.app.site.t.Errorf("at %v: %s starts keys %v while %s owns %v", p.app.site.now(), p.id, h.keys, other.id, held.keys)
			}
		}
	}
}

func (a *app) workingKeys(ctx context.Context) (keys int, _ error) {
	for shard, err := range a.site.admin.Shards(ctx, &weirv1.ListShardsRequest{Group: a.name}) {
		if err != nil {
			return 0, err
		}
		if shard.GetWorking() {
			keys += len(a.keysOf(shard.GetName(), int(shard.GetCount())))
		}
	}
	return keys, nil
}

// resize does not wait for its request, which fails while there is no leader.
func (a *app) resize(at time.Duration, request *weirv1.ResizeGroupRequest) {
	request.Name = a.name
	a.site.trouble(at, a.name, "resize", fmt.Sprint(" to ", request.GetCount()), func() {
		a.site.goroutines.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), callLimit)
			defer cancel()
			_, _ = weirv1.NewGroupsClient(a.site.admin).ResizeGroup(ctx, request)
		})
	})
}

func (a *app) layout() (all []string) {
	view := a.site.AwaitLeader().View()
	group, _ := view.Group(a.name)
	for shard := range view.Shards(group.ID) {
		all = append(all, group.KeysOf(&shard.Table).String())
	}
	slices.Sort(all)
	return all
}

// In these worlds a group is resized again and again, while its application and the servers have the troubles of TestRandomWorlds.
func TestRandomResizes(t *testing.T) {
	first := testflag.Seed()
	for seed := first; seed < first+uint64(testflag.Runs(3)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onSite(t, seed, func(s *site) {
				troubles := appTroubles()
				troubles = slices.Concat(troubles[:1], troubles[2:6], troubles[7:]) // a poison shard and a stuck one are given by name
				trouble := troubles[seed%uint64(len(troubles))]
				prepare := trouble.prepare
				trouble.prepare = func(s *site, c *appConfig) {
					c.count, c.warmUp = 4, s.between(0, time.Second)
					if prepare != nil {
						prepare(s, c)
					}
				}
				end := s.launchRandom("main", resizableKeys, trouble)
				end, a := max(end, s.troubleServers(end)), s.apps[0]
				for at := 5 * time.Second; at < end; at += s.between(10*time.Second, 25*time.Second) + 8*a.stop {
					a.resize(at, &weirv1.ResizeGroupRequest{Count: resizableCounts[s.rand.IntN(len(resizableCounts))]})
				}
				s.troublesEnd = end
				s.runPastTroubles(aftermath)
				a.resize(s.now(), &weirv1.ResizeGroupRequest{Count: 3})
				s.runUntil(s.now() + aftermath)
				s.requireAvailable()
				require.Equal(s.t, []string{"0/3", "1/3", "2/3"}, a.layout())
			})
		})
	}
}

func TestWorld_PlannedChangesWaitForTheWarmUp(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		a := s.launch(appConfig{name: "warm", shards: resizableKeys, count: 4, workers: 3, warmUp: 3 * time.Second})
		a.began = 15 * time.Second
		a.rollingDeploy(period{From: 20 * time.Second, To: 50 * time.Second}, true)
		a.resize(24*time.Second, &weirv1.ResizeGroupRequest{Count: 12})
		a.resize(41*time.Second, &weirv1.ResizeGroupRequest{Count: 2})
		s.at(42*time.Second, func() {
			s.request(func(ctx context.Context) error {
				_, err := weirv1.NewNodesClient(s.admin).StartDrain(ctx, &weirv1.StartDrainRequest{Name: "warm/" + a.slots[3].process.record.Name})
				return err
			})
		})
		a.resize(60*time.Second, &weirv1.ResizeGroupRequest{Count: 3})
		s.runUntil(75 * time.Second)
		require.Equal(s.t, []string{"0/3", "1/3", "2/3"}, a.layout())
		m := availability.Measure(a.record())
		require.Less(s.t, m.LongestGap, 250*time.Millisecond, s.timeline("warm", period{To: s.end}))
	})
}

func TestWorld_ShardsFollowTheirLoad(t *testing.T) {
	onSite(t, testflag.Seed(), func(s *site) {
		s.request(func(ctx context.Context) error {
			_, err := s.admin.SetPolicy(ctx, &weirv1.SetPolicyRequest{
				Policy: &weirv1.Policy{LoadWindowMs: new(uint32(10_000))}, UpdateFields: []string{"load_window_ms"},
			})
			return err
		})
		a := s.launch(appConfig{name: "auto", shards: 8, count: 2, workers: 2})
		a.change(func() { a.symptoms.hotKey = "5" })
		a.resize(5*time.Second, &weirv1.ResizeGroupRequest{AutoResize: &weirv1.AutoResize{MinCount: 2, MaxCount: 8, SplitLoad: 100, MergeLoad: 10}})
		s.runUntil(100 * time.Second)
		require.Equal(s.t, []string{"0/2", "1/8", "3/4", "5/8"}, a.layout())
		a.change(func() { a.symptoms.hotKey = "" })
		s.runUntil(200 * time.Second)
		require.Equal(s.t, []string{"0/2", "1/2"}, a.layout())
		s.requireAvailable()
	})
}

// resizable returns the group's application if that is resizable, and otherwise nil.
func (s *site) resizable(group string) *app {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.apps, func(a *app) bool { return a.name == group && a.count > 0 }); i >= 0 {
		return s.apps[i]
	}
	return nil
}
